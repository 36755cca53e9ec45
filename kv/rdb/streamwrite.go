package rdb

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
)

// entriesPerNode is the number of entries in a node of a stream, which is also Redis's default.
const entriesPerNode = 100

// streamWriter converts the parts of a stream to the RDB encoding. A part is a pair of byte
// strings: a has the kind of the part and its names, and b has its numbers (stream.go has the
// details). The methods append to dst whatever is complete. They buffer the current node and the
// current consumer group, because both are preceded by counts.
type streamWriter struct {
	newer   bool      // whether the stream is a NewerStream
	state   []uint64  // the numbers of the StreamState part, beginning with the number of entries
	first   [2]uint64 // ID of the first entry
	entries uint64    // number of entries added so far

	// The current node.
	node         []byte // the listpack, without its header
	nodeElements int
	base         [2]uint64 // the ID that the node's entries are relative to
	nodeEntries  uint64

	// The current consumer group.
	group         []byte // its encoded name and state, or nil
	pending       []byte
	pendingCount  uint64
	consumers     []streamConsumer
	consumerIndex map[string]int
	released      []releasedEntry

	limits    []uint64 // the numbers of the StreamLimits part
	producers []streamProducer
}

// releasedEntry is a pending entry that belongs to no consumer.
type releasedEntry struct {
	position uint64
	id       []byte
}

type streamProducer struct {
	name    string
	entries uint64
	encoded []byte // encoded idempotency IDs, each followed by its entry ID
}

type streamConsumer struct {
	header []byte // encoded name and times
	ids    []byte
}

// add adds the next part of the stream.
func (w *streamWriter) add(dst, a, b []byte) []byte {
	kind, a := a[0], a[1:]
	if kind == StreamEntry {
		return w.addEntry(dst, [2]uint64{binary.BigEndian.Uint64(a), binary.BigEndian.Uint64(a[8:])}, b)
	}
	var numbers []uint64
	for len(b) > 0 {
		n, size := binary.Uvarint(b)
		numbers, b = append(numbers, n), b[size:]
	}
	group, a := cutLengthPrefixed(a)
	switch kind {
	case StreamState: // the number of entries comes first, and gives the number of nodes
		w.state = numbers
		dst = appendLength(dst, (numbers[0]+entriesPerNode-1)/entriesPerNode)
		if numbers[0] == 0 {
			dst = w.appendMetadata(dst)
		}
	case StreamGroup: // the last delivered ID (two numbers), and the entries read plus 1
		dst = w.endGroup(dst)
		w.group = appendLength(appendLength(appendString(nil, group), numbers[0]), numbers[1])
		w.group = appendLength(w.group, numbers[2]-1)
		w.consumerIndex = map[string]int{}
	case StreamConsumer: // the time when it was last seen
		name, _ := cutLengthPrefixed(a)
		w.consumerIndex[string(name)] = len(w.consumers)
		head := binary.LittleEndian.AppendUint64(appendString(nil, name), numbers[0])
		if w.newer { // the active time, for which the seen time stands in
			head = binary.LittleEndian.AppendUint64(head, numbers[0])
		}
		w.consumers = append(w.consumers, streamConsumer{header: head})
	case StreamPending: // the ID (two numbers), the delivery time and the delivery count
		name, _ := cutLengthPrefixed(a)
		c := &w.consumers[w.consumerIndex[string(name)]]
		c.ids = appendID(c.ids, numbers[0], numbers[1])
		w.addPending(numbers, numbers[2])
	case StreamReleased: // the ID (two numbers), the position and the delivery count
		w.released = append(w.released, releasedEntry{position: numbers[2], id: appendID(nil, numbers[0], numbers[1])})
		w.addPending(numbers, 0)
	case StreamLimits:
		w.limits = numbers
	case StreamProduced:
		w.addIdempotencyID(string(group), a, numbers)
	}
	return dst
}

// addPending adds a pending entry to the current group. numbers is from a StreamPending or
// StreamReleased part, and at is the time of the last delivery.
func (w *streamWriter) addPending(numbers []uint64, at uint64) {
	w.pending = binary.LittleEndian.AppendUint64(appendID(w.pending, numbers[0], numbers[1]), at)
	w.pending = appendLength(w.pending, numbers[3])
	w.pendingCount++
}

// addIdempotencyID records the idempotency ID with which a producer added the entry id.
func (w *streamWriter) addIdempotencyID(producer string, rest []byte, id []uint64) {
	if n := len(w.producers); n == 0 || w.producers[n-1].name != producer {
		w.producers = append(w.producers, streamProducer{name: producer})
	}
	p := &w.producers[len(w.producers)-1]
	name, _ := cutLengthPrefixed(rest)
	p.encoded = appendLength(appendLength(appendString(p.encoded, name), id[0]), id[1])
	p.entries++
}

func cutLengthPrefixed(b []byte) (s, rest []byte) {
	n, size := binary.Uvarint(b)
	if size <= 0 {
		return nil, nil
	}
	return b[size : size+int(n)], b[size+int(n):]
}

func appendID(dst []byte, ms, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, ms), seq)
}

// addEntry adds an entry to the current node, and appends the node to dst once it is complete.
func (w *streamWriter) addEntry(dst []byte, id [2]uint64, fields []byte) []byte {
	if w.entries == 0 {
		w.first = id
	}
	if w.nodeEntries == 0 {
		w.base, w.node, w.nodeElements = id, w.node[:0], 0
	}
	w.addInt(0) // flags: the names of the fields follow
	w.addInt(int64(id[0] - w.base[0]))
	w.addInt(int64(id[1] - w.base[1]))
	begin := w.nodeElements
	n := int64(0)
	for rest := fields; len(rest) > 0; n++ {
		_, rest = cutLengthPrefixed(rest)
	}
	w.addInt(n / 2)
	for len(fields) > 0 {
		var s []byte
		s, fields = cutLengthPrefixed(fields)
		w.addString(s)
	}
	// the entry's listpack elements, including the flags and the two halves of the ID
	w.addInt(int64(w.nodeElements - begin + 3))
	w.entries++
	w.nodeEntries++
	if w.nodeEntries < entriesPerNode && w.entries < w.state[0] {
		return dst
	}
	dst = append(appendLength(dst, streamIDSize), appendID(nil, w.base[0], w.base[1])...)
	dst = w.appendNode(dst)
	w.nodeEntries = 0
	if w.entries == w.state[0] {
		return w.appendMetadata(dst)
	}
	return dst
}

// appendNode appends the current node as a listpack that begins with a master entry.
func (w *streamWriter) appendNode(dst []byte) []byte {
	entries, count := w.node, w.nodeElements
	w.node, w.nodeElements = nil, 0
	w.addInt(int64(w.nodeEntries))
	w.addInt(0) // deleted entries
	w.addInt(0) // field names that the entries share
	w.addInt(0) // end of the master entry
	head := w.node
	size := listpackHeaderSize + len(head) + len(entries) + 1 // the last byte is packedEnd
	dst = appendLength(dst, uint64(size))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(size))
	dst = binary.LittleEndian.AppendUint16(dst, uint16(min(count+w.nodeElements, math.MaxUint16)))
	dst = append(append(append(dst, head...), entries...), packedEnd)
	w.node = entries
	return dst
}

// appendMetadata appends the numbers that follow the entries of a stream.
func (w *streamWriter) appendMetadata(dst []byte) []byte {
	length, groups := w.state[0], w.state[1]
	lastID, maxDeletedID := w.state[2:4], w.state[4:6]
	entriesAdded := w.state[6]
	for _, n := range []uint64{length, lastID[0], lastID[1], w.first[0], w.first[1], maxDeletedID[0], maxDeletedID[1], entriesAdded, groups} {
		dst = appendLength(dst, n)
	}
	return dst
}

// endGroup appends the current consumer group, if there is one, and resets its state.
func (w *streamWriter) endGroup(dst []byte) []byte {
	if w.group == nil {
		return dst
	}
	dst = append(appendLength(append(dst, w.group...), w.pendingCount), w.pending...)
	dst = appendLength(dst, uint64(len(w.consumers)))
	for _, c := range w.consumers {
		dst = append(appendLength(append(dst, c.header...), uint64(len(c.ids)/streamIDSize)), c.ids...)
	}
	if w.newer {
		slices.SortFunc(w.released, func(a, b releasedEntry) int { return cmp.Compare(a.position, b.position) })
		dst = appendLength(dst, uint64(len(w.released)))
		for _, r := range w.released {
			dst = append(dst, r.id...)
		}
	}
	w.group = nil
	w.pending, w.pendingCount = w.pending[:0], 0
	w.consumers, w.released = nil, nil
	return dst
}

// end appends everything that is still buffered after the last part.
func (w *streamWriter) end(dst []byte) []byte {
	dst = w.endGroup(dst)
	if !w.newer {
		return dst
	}
	if w.limits == nil {
		w.limits = []uint64{100, 100} // the defaults of Redis
	}
	dst = appendLength(appendLength(dst, w.limits[0]), w.limits[1])
	dst = appendLength(dst, uint64(len(w.producers)))
	total := uint64(0)
	for _, p := range w.producers {
		dst = append(appendLength(appendString(dst, []byte(p.name)), p.entries), p.encoded...)
		total += p.entries
	}
	return appendLength(appendLength(dst, total), 0) // statistics: IDs ever added, and duplicates
}

// addInt adds an integer to the listpack. A number below 128 is a single byte. The prefixes 0xf1,
// 0xf3 and 0xf4 announce 2, 4 and 8 bytes.
func (w *streamWriter) addInt(n int64) {
	begin := len(w.node)
	switch {
	case n >= 0 && n < 1<<7:
		w.node = append(w.node, byte(n))
	case n == int64(int16(n)):
		w.node = binary.LittleEndian.AppendUint16(append(w.node, 0xf1), uint16(n))
	case n == int64(int32(n)):
		w.node = binary.LittleEndian.AppendUint32(append(w.node, 0xf3), uint32(n))
	default:
		w.node = binary.LittleEndian.AppendUint64(append(w.node, 0xf4), uint64(n))
	}
	w.addBackLength(len(w.node) - begin)
}

// addString adds a string to the listpack. The prefixes 0x80, 0xe0 and 0xf0 announce a length of 6,
// 12 and 32 bits.
func (w *streamWriter) addString(s []byte) {
	begin := len(w.node)
	switch n := len(s); {
	case n < 1<<6:
		w.node = append(w.node, 0x80|byte(n))
	case n < 1<<12:
		w.node = append(w.node, 0xe0|byte(n>>8), byte(n))
	default:
		w.node = binary.LittleEndian.AppendUint32(append(w.node, 0xf0), uint32(n))
	}
	w.node = append(w.node, s...)
	w.addBackLength(len(w.node) - begin)
}

// addBackLength ends a listpack element with its size. The size is read backwards, so it has seven
// bits in each byte, and the highest bit is set if more bytes precede it.
func (w *streamWriter) addBackLength(size int) {
	for shift := 7 * (backLengthSize(size) - 1); shift >= 0; shift -= 7 {
		b := byte(size>>shift) & 0x7f
		if shift < 7*(backLengthSize(size)-1) {
			b |= 0x80
		}
		w.node = append(w.node, b)
	}
	w.nodeElements++
}
