package resp

import (
	"bytes"
	"errors"
	"io"
	"math"
)

// Reader reads Redis commands from a connection: RESP arrays of bulk strings and inline
// commands (Redis protocol specification, "Sending commands to a Redis server"). It parses
// each byte once, also if a command arrives in many small pieces. Its memory grows with
// the bytes received, not with the lengths that a client announces. It is not safe for
// concurrent use.
type Reader struct {
	src    io.Reader
	limits Limits

	// buf[start:end] holds the command that is being parsed, and any bytes received after it. The
	// bytes before start belong to commands that have been returned.
	buf     []byte
	start   int
	pos     int // next byte to parse
	scanned int // the search for the end of a line resumes here
	end     int

	// The command that is being parsed.
	argsLeft    int    // arguments still missing; 0 before the array's header
	bulkLen     int    // announced length of the current argument; noBulk before its header
	spans       []span // arguments found so far, as offsets from start
	commandSize int    // total length of the arguments, including the current one
	discardLeft int    // bytes of the current argument that are still to be discarded
	discarding  bool   // the command was refused, so its remaining arguments are discarded

	args         [][]byte // the arguments of all commands parsed since Release
	readyArgs    int      // number of arguments at the end of args that form the next command
	nextRefused  bool     // the next command exceeds MaxLogged
	lastRefused  bool     // the command returned last exceeded MaxLogged
	bufferFilled bool     // the last read filled buf, which suggests a busy pipeline
	argsInUse    bool     // args points into buf, whose bytes must not be moved
	err          error    // a protocol error or ErrTooLarge; returned by all further calls
}

// span is the position of an argument in the buffer.
type span struct{ from, to int }

const (
	noBulk      = -1
	smallBuffer = 4 << 10  // size for an idle connection
	busyBuffer  = 16 << 10 // size after a read has filled the buffer (Redis PROTO_IOBUF_LEN)
	largeBuffer = 64 << 10 // larger buffers are freed by Release; also the unconditional growth step
	keptArgs    = 4096     // capacity of args kept by Release
)

// ErrTooLarge is returned for a command beyond Limits.MaxTotal. Redis closes
// such a connection without a reply (client-query-buffer-limit).
var ErrTooLarge = errors.New("resp: command exceeds the query buffer limit")

// NewReader returns a Reader on r. Fields of l that are zero take their defaults.
func NewReader(r io.Reader, l Limits) *Reader {
	return &Reader{src: r, limits: l.withDefaults(), bulkLen: noBulk}
}

// SetLimits replaces the limits for every header that has not been parsed yet.
func (r *Reader) SetLimits(l Limits) { r.limits = l.withDefaults() }

// ReadCommand blocks until a command is complete and returns its arguments, of which there is at
// least one. They stay valid until Release. Empty commands (*0, *-1, a blank line) are skipped.
//
// The error is a *ProtocolError with the text to reply before closing, ErrTooLarge, io.EOF between
// two commands, io.ErrUnexpectedEOF within a command, or an error of the underlying reader. The
// first two are final. After a read error such as a timeout, parsing continues where it stopped.
func (r *Reader) ReadCommand() ([][]byte, error) {
	for !r.Buffered() {
		if err := r.fill(); err != nil {
			return nil, err
		}
	}
	if r.readyArgs == 0 {
		return nil, r.err
	}
	n := len(r.args)
	args := r.args[n-r.readyArgs : n : n]
	r.readyArgs = 0
	r.lastRefused, r.nextRefused = r.nextRefused, false
	return args, nil
}

// Peek returns the next command if it is already buffered. It returns nil if there is none, or if
// ReadCommand would return an error or a refused command.
func (r *Reader) Peek() [][]byte {
	if !r.Buffered() || r.readyArgs == 0 || r.nextRefused {
		return nil
	}
	n := len(r.args)
	return r.args[n-r.readyArgs : n : n]
}

// Fill reads from the connection once. An event loop, which must not block, alternates between Fill
// and Buffered.
func (r *Reader) Fill() error { return r.fill() }

// Refused reports whether the command that ReadCommand returned last exceeds Limits.MaxLogged. In
// that case only its name was returned. Further calls discard its arguments as they arrive, because
// the client may not read the reply until it has sent them all.
func (r *Reader) Refused() bool { return r.lastRefused }

// Discards reports whether the next bytes belong to a refused command.
func (r *Reader) Discards() bool { return r.discarding }

// Buffered reports whether ReadCommand would return without reading, because a complete command or
// a protocol error is already in the buffer.
func (r *Reader) Buffered() bool {
	if r.readyArgs > 0 || r.err != nil {
		return true
	}
	done, err := r.parse()
	if err != nil {
		r.err = err
		return true
	}
	return done
}

// Release invalidates the arguments returned so far, so that their memory can be reused.
// A command that Buffered has found stays valid.
func (r *Reader) Release() {
	if r.readyArgs > 0 {
		// The next command already points into buf: release the older arguments only.
		n := copy(r.args, r.args[len(r.args)-r.readyArgs:])
		clear(r.args[n:])
		r.args = r.args[:n]
		return
	}
	r.argsInUse = false
	if cap(r.args) > keptArgs {
		r.args = nil
	} else {
		clear(r.args)
		r.args = r.args[:0]
	}
	if r.start == r.end {
		r.start, r.pos, r.scanned, r.end = 0, 0, 0, 0
	}
	if len(r.buf) > largeBuffer && r.end-r.start <= smallBuffer {
		r.moveTo(make([]byte, 2*smallBuffer))
	}
}

// fill reads once into buf, making room for it first.
func (r *Reader) fill() error {
	if r.end-r.start > r.limits.MaxTotal {
		r.err = ErrTooLarge
		return r.err
	}
	r.makeRoom()
	const maxEmptyReads = 100 // as in package bufio
	for range maxEmptyReads {
		n, err := r.src.Read(r.buf[r.end:])
		r.end += n
		switch {
		case n > 0:
			r.bufferFilled = r.end == len(r.buf)
			return nil // if err is permanent, the next Read returns it again
		case err == io.EOF && r.end > r.start:
			return io.ErrUnexpectedEOF
		case err != nil:
			return err
		}
	}
	return io.ErrNoProgress
}

// makeRoom ensures free space after end. It moves bytes only after at least as many have
// been consumed or received since the last move, so the total work is linear in the bytes
// received.
func (r *Reader) makeRoom() {
	used := r.end - r.start
	// The last read filled the small buffer, so switch to a larger one while nothing has to be
	// copied.
	if used == 0 && !r.argsInUse && len(r.buf) < busyBuffer && r.bufferFilled {
		r.bufferFilled = false
		r.moveTo(make([]byte, busyBuffer))
	}
	if len(r.buf)-r.end > 0 {
		return
	}
	// If at least half of the buffer has been consumed, reuse it. Otherwise allocate a new buffer.
	if !r.argsInUse && used <= len(r.buf)/2 && len(r.buf) > 0 {
		r.moveTo(r.buf)
		return
	}
	size := max(2*used, smallBuffer)
	if need := r.pos - r.start + r.bulkLen + len(crlf); r.bulkLen != noBulk && need > size {
		// Grow to the announced size, up to a bound.
		size = max(size, min(need, largeBuffer))
	}
	r.moveTo(make([]byte, size))
}

// moveTo puts the unconsumed bytes at the front of dst, which becomes the buffer.
func (r *Reader) moveTo(dst []byte) {
	copy(dst, r.buf[r.start:r.end])
	r.buf = dst
	r.pos -= r.start
	r.scanned -= r.start
	r.end -= r.start
	r.start = 0
	r.argsInUse = false
}

// parse advances over buffered bytes until one command is complete (true) or the
// bytes run out (false).
func (r *Reader) parse() (bool, error) {
	for r.pos < r.end {
		var done bool
		var err error
		switch {
		case r.argsLeft > 0:
			done, err = r.parseBulks()
		case r.buf[r.pos] == '*':
			done, err = r.parseArrayHeader()
		default:
			done, err = r.parseInline()
		}
		if err != nil || !done {
			return false, err
		}
		if r.readyArgs > 0 {
			return true, nil
		}
	}
	return false, nil
}

// readLine consumes the next line and returns it without its line ending. eol is '\r' for a line
// that ends with CRLF, and '\n' for an inline command. ok is false if the end of the line has not
// arrived yet. Each byte is searched only once.
func (r *Reader) readLine(eol byte, tooLong *ProtocolError) (line []byte, ok bool, err error) {
	from := max(r.scanned, r.pos)
	i := bytes.IndexByte(r.buf[from:r.end], eol)
	if i < 0 || (eol == '\r' && from+i+1 == r.end) {
		r.scanned = r.end
		if i >= 0 {
			r.scanned = from + i // the \n after this \r has not arrived
		}
		if r.end-r.pos > r.limits.MaxInline {
			return nil, false, tooLong
		}
		return nil, false, nil
	}
	line = r.buf[r.pos : from+i]
	r.pos = from + i + 1
	if eol == '\r' {
		r.pos++ // like Redis, without checking that it is \n
	}
	r.scanned = r.pos
	return line, true, nil
}

// parseArrayHeader parses the line "*N". Like the other parse methods below, it returns false if it
// needs more bytes.
func (r *Reader) parseArrayHeader() (bool, error) {
	line, ok, err := r.readLine('\r', errBigCount)
	if !ok {
		return false, err
	}
	n, ok := parseInt(line[1:])
	switch {
	case !ok || n > max(defaultMaxArgs, int64(r.limits.MaxArgs)):
		return false, errMultibulkLength
	case n > int64(r.limits.MaxArgs):
		return false, r.limits.lengthError(errMultibulkLength, errUnauthMultibulk)
	case n <= 0:
		r.start = r.pos
		return true, nil
	}
	r.argsLeft, r.bulkLen, r.commandSize = int(n), noBulk, 0
	return true, nil
}

// parseBulks parses the remaining arguments of a command.
func (r *Reader) parseBulks() (bool, error) {
	for r.argsLeft > 0 {
		if r.bulkLen == noBulk {
			if ok, err := r.parseBulkHeader(); !ok {
				return false, err
			}
			if r.refuseIfTooLarge() {
				return true, nil
			}
		}
		if r.discarding {
			if !r.discardArgument() {
				return false, nil
			}
			continue
		}
		if r.end-r.pos < r.bulkLen+len(crlf) {
			return false, nil
		}
		from := r.pos - r.start
		r.spans = append(r.spans, span{from: from, to: from + r.bulkLen})
		// Like Redis, do not check the two bytes after the string.
		r.pos += r.bulkLen + len(crlf)
		r.scanned = r.pos
		r.bulkLen = noBulk
		r.argsLeft--
	}
	if r.discarding {
		r.discarding = false
		return true, nil
	}
	r.finishCommand()
	return true, nil
}

// refuseIfTooLarge is called after the header of each argument. If the command now exceeds
// MaxLogged, it returns true, completes the command with only its name, and starts discarding the
// rest.
func (r *Reader) refuseIfTooLarge() bool {
	r.commandSize += r.bulkLen
	if r.discarding {
		r.discardLeft = r.bulkLen + len(crlf)
		return false
	}
	if r.limits.MaxLogged == 0 || r.commandSize <= r.limits.MaxLogged || len(r.spans) == 0 {
		return false
	}
	name := r.buf[r.start+r.spans[0].from : r.start+r.spans[0].to]
	if !r.limits.Logged(name) {
		r.commandSize = math.MinInt // so that Logged is not called again for this command
		return false
	}
	r.spans = r.spans[:1]
	r.finishCommand()
	r.nextRefused, r.discarding = true, true
	r.discardLeft = r.bulkLen + len(crlf)
	return true
}

// discardArgument discards the buffered bytes of the current argument, and reports whether it has
// reached the argument's end.
func (r *Reader) discardArgument() bool {
	n := min(r.discardLeft, r.end-r.pos)
	r.discardLeft -= n
	r.pos += n
	r.scanned, r.start = r.pos, r.pos
	if r.discardLeft > 0 {
		return false
	}
	r.bulkLen = noBulk
	r.argsLeft--
	return true
}

func (r *Reader) parseBulkHeader() (bool, error) {
	if r.pos == r.end {
		return false, nil
	}
	line, ok, err := r.readLine('\r', errBigBulkCount)
	if !ok {
		return false, err
	}
	if len(line) == 0 || line[0] != '$' {
		got := byte('\r')
		if len(line) > 0 {
			got = line[0]
		}
		return false, errExpectedBulk(got)
	}
	n, ok := parseInt(line[1:])
	switch {
	case !ok || n < 0 || n > max(defaultMaxBulk, int64(r.limits.MaxBulk)):
		return false, errBulkLength
	case n > int64(r.limits.MaxBulk):
		return false, r.limits.lengthError(errBulkLength, errUnauthBulk)
	}
	r.bulkLen = int(n)
	return true, nil
}

func (r *Reader) parseInline() (bool, error) {
	// A TLS handshake record begins with its type, 0x16, and the major version 3 (RFC 8446, section
	// 5.1).
	if r.end-r.pos > 1 && r.buf[r.pos] == 0x16 && r.buf[r.pos+1] == 3 {
		return false, ErrTLS
	}
	line, ok, err := r.readLine('\n', errBigInline)
	if !ok {
		return false, err
	}
	from := r.pos - 1 - len(line) - r.start // where the line began, as an offset from start
	if r.spans, err = splitInline(line, from, r.spans[:0]); err != nil {
		return false, err
	}
	r.finishCommand()
	return true, nil
}

// finishCommand turns the spans into the arguments of the next command.
func (r *Reader) finishCommand() {
	for _, s := range r.spans {
		from, to := r.start+s.from, r.start+s.to
		r.args = append(r.args, r.buf[from:to:to])
	}
	r.readyArgs = len(r.spans)
	r.argsInUse = r.argsInUse || r.readyArgs > 0
	if cap(r.spans) > keptArgs {
		r.spans = nil
	} else {
		r.spans = r.spans[:0]
	}
	r.start = r.pos
}
