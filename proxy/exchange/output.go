package exchange

// output holds the bytes to write to one side: buf, followed by tail.
//
// Most output is written completely by the first write, so it is not copied. Until that write, buf
// is in a buffer that all machines of a worker share, and tail points into the engine's read
// buffer. Only the bytes that the write leaves over are copied to the machine's private buffer.
type output struct {
	buf, tail []byte
	private   []byte // the machine's own buffer
	isPrivate bool   // buf is in private memory, not in the shared buffer
}

func (o *output) size() int { return len(o.buf) + len(o.tail) }

// prepare makes buf ready for appending. New bytes go after the unwritten output if there is any,
// and into the shared buffer otherwise.
func (o *output) prepare(shared []byte) {
	if o.size() == 0 {
		o.buf, o.tail, o.isPrivate = shared[:0], nil, false
		return
	}
	o.makePrivate()
}

// advance removes the first n bytes, which have been written, and saves the rest.
func (o *output) advance(n int) {
	if n < len(o.buf) {
		o.buf = o.buf[n:]
	} else {
		n -= len(o.buf)
		o.buf = o.buf[len(o.buf):]
		o.tail = o.tail[n:]
	}
	o.makePrivate()
}

// makePrivate copies the remaining output into the private buffer.
func (o *output) makePrivate() {
	switch {
	case o.size() == 0:
		o.clear()
	case !o.isPrivate:
		o.private = append(append(o.private[:0], o.buf...), o.tail...)
		o.buf, o.tail, o.isPrivate = o.private, nil, true
	case len(o.tail) > 0:
		o.buf = append(o.buf, o.tail...)
		o.tail = nil
	}
}

func (o *output) clear() { o.buf, o.tail, o.isPrivate = nil, nil, false }
