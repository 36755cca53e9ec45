package rdb

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"
)

// A stream is passed to Visitor.Part(a, b) as a sequence of parts: first its state, then its
// entries, then each consumer group, followed by the group's consumers and their pending entries.
//
// The first byte of a is one of the constants below, and says which kind of part it is. The rest of
// a holds names, each preceded by its length, and b holds numbers. Lengths and numbers are encoded
// with binary.AppendUvarint. An entry ID is two numbers in b, but 16 big-endian bytes in a.
const (
	// StreamState: b has the numbers of entries and of groups, the last ID, the greatest deleted
	// ID, and the number of entries ever added.
	StreamState = 's'
	// StreamEntry: a has the ID. b has the names and values of the fields, each with its length.
	StreamEntry = 'e'
	// StreamGroup: a has the group. b has the last delivered ID, and the number of entries read
	// plus 1, or 0 if that number is unknown.
	StreamGroup = 'g'
	// StreamConsumer: a has the group and the consumer. b has the time when the consumer was last
	// seen, in Unix milliseconds.
	StreamConsumer = 'c'
	// StreamPending: a has the group and the consumer. b has the ID, the time of the last
	// delivery and the delivery count.
	StreamPending = 'p'

	// The remaining kinds occur only in a NewerStream, which is a stream as Redis writes it since
	// 8.6. The last two follow the groups.

	// StreamReleased is a pending entry that belongs to no consumer (XNACK). a has the group. b
	// has the ID, the entry's position among the released entries, and the delivery count.
	StreamReleased = 'r'
	// StreamLimits: b has the number of seconds for which idempotency IDs (XADD IDMP) are kept,
	// and how many are kept for each producer.
	StreamLimits = 'l'
	// StreamProduced: a has the producer and an idempotency ID. b has the ID of the entry.
	StreamProduced = 'n'
)

// streamIDSize is the size of an entry ID in bytes.
const streamIDSize = 16

// streamReader reads one stream.
type streamReader struct {
	*parser
	version      int    // the revision of the stream encoding, from 1 to 5
	partA, partB []byte // the arguments a and b of the part that is being built

	entries     uint64    // number of entries read so far
	first, last [2]uint64 // IDs (milliseconds and sequence number) of the first and the last entry read so far
}

// readStream reads a stream. version is the revision of the stream encoding, from 1 to 5.
func (p *parser) readStream(version int) error {
	r := streamReader{parser: p, version: version}
	nodes, err := p.readLength()
	for ; nodes > 0 && err == nil; nodes-- {
		err = r.readNode()
	}
	if err != nil {
		return err
	}
	var length, entriesAdded uint64
	var lastID, firstID, maxDeletedID [2]uint64
	if length, err = r.readLength(); err != nil {
		return err
	}
	if err := r.readLengths(lastID[:]); err != nil {
		return err
	}
	entriesAdded = length // the best estimate for version 1, which does not store it
	if version >= 2 {
		if err := r.readLengths(firstID[:]); err != nil {
			return err
		}
		if err := r.readLengths(maxDeletedID[:]); err != nil {
			return err
		}
		if entriesAdded, err = r.readLength(); err != nil {
			return err
		}
	}
	groups, err := p.readLength()
	if err != nil {
		return err
	}
	r.beginPart(StreamState)
	if err := r.emitPart(length, groups, lastID[0], lastID[1], maxDeletedID[0], maxDeletedID[1], entriesAdded); err != nil {
		return err
	}
	for ; groups > 0 && err == nil; groups-- {
		err = r.readGroup()
	}
	if version >= 4 && err == nil {
		err = r.readProducers()
	}
	return err
}

// readProducers reads the state of idempotent producers: two limits, the producers with their
// idempotency IDs, and two statistics, which are ignored.
func (r *streamReader) readProducers() error {
	numbers := make([]uint64, 3)
	if err := r.readLengths(numbers); err != nil {
		return err
	}
	seconds, idsPerProducer, producers := numbers[0], numbers[1], numbers[2]
	r.beginPart(StreamLimits)
	if err := r.emitPart(seconds, idsPerProducer); err != nil {
		return err
	}
	for range producers {
		producer, err := r.readString(nil)
		if err != nil {
			return err
		}
		ids, err := r.readLength()
		for ; ids > 0 && err == nil; ids-- {
			err = r.readIdempotencyID(producer)
		}
		if err != nil {
			return err
		}
	}
	return r.readLengths(numbers[:2]) // the two statistics
}

func (r *streamReader) readIdempotencyID(producer []byte) error {
	name, err := r.readString(nil)
	if err != nil {
		return err
	}
	id := make([]uint64, 2)
	if err := r.readLengths(id); err != nil {
		return err
	}
	r.beginPart(StreamProduced, producer, name)
	return r.emitPart(id...)
}

// readLengths fills numbers with length-encoded integers from the file.
func (r *streamReader) readLengths(numbers []uint64) (err error) {
	for i := range numbers {
		if numbers[i], err = r.readLength(); err != nil {
			return err
		}
	}
	return nil
}

// beginPart sets the first argument of the next part to its kind and the given names.
func (r *streamReader) beginPart(kind byte, names ...[]byte) {
	r.partA = append(r.partA[:0], kind)
	for _, name := range names {
		r.partA = append(binary.AppendUvarint(r.partA, uint64(len(name))), name...)
	}
}

// emitPart passes the part to the visitor, with numbers as its second argument.
func (r *streamReader) emitPart(numbers ...uint64) error {
	r.partB = r.partB[:0]
	for _, n := range numbers {
		r.partB = binary.AppendUvarint(r.partB, n)
	}
	return r.visitor.Part(r.partA, r.partB)
}

// readNode reads one node of a stream: a base ID and a listpack of entries, whose IDs are relative
// to the base ID. The listpack begins with what Redis calls the master entry, which lists the field
// names that most entries share. Each entry then consists of flags, its ID, its fields and the
// number of its listpack elements.
func (r *streamReader) readNode() (err error) {
	if r.parser.a, err = r.readString(r.parser.a[:0]); err != nil {
		return err
	}
	if r.parser.b, err = r.readString(r.parser.b[:0]); err != nil {
		return err
	}
	baseID, listpack := r.parser.a, r.parser.b // the parser's buffers are free while a stream is read
	var list [][]byte                          // The elements stay valid, because each is a slice of the listpack or a newly formatted number.
	ok, _ := eachInListpack(listpack, func(element []byte) error {
		list = append(list, element)
		return nil
	})
	if !ok || len(baseID) != streamIDSize {
		return r.formatError("malformed node of a stream")
	}
	cursor := listpackCursor{list: list}
	cursor.nextInt() // number of entries
	cursor.nextInt() // number of deleted entries
	names := cursor.take(cursor.nextInt())
	cursor.nextInt() // a zero ends the master entry
	base := [2]uint64{binary.BigEndian.Uint64(baseID), binary.BigEndian.Uint64(baseID[8:])}
	for len(cursor.list) > 0 && !cursor.malformed {
		if err := r.readEntry(&cursor, base, names); err != nil {
			return err
		}
	}
	if cursor.malformed {
		return r.formatError("malformed node of a stream")
	}
	return nil
}

// The flags of an entry.
const (
	streamDeleted   = 1
	streamSameNames = 2 // the entry has the field names of the master entry, and stores only values
)

// readEntry reads one entry of a node and passes it to the visitor, unless it is deleted. base and
// names are the node's base ID and the field names of its master entry.
func (r *streamReader) readEntry(cursor *listpackCursor, base [2]uint64, names [][]byte) error {
	flags, ms, seq := cursor.nextInt(), cursor.nextInt(), cursor.nextInt()
	r.partA = binary.BigEndian.AppendUint64(append(r.partA[:0], StreamEntry), base[0]+uint64(ms))
	r.partA = binary.BigEndian.AppendUint64(r.partA, base[1]+uint64(seq))
	r.partB = r.partB[:0]
	count := int64(len(names))
	if flags&streamSameNames == 0 {
		count = cursor.nextInt()
		if count > math.MaxInt/2 {
			cursor.malformed = true
		}
	}
	for i := range count {
		if cursor.malformed {
			return nil
		}
		if flags&streamSameNames == 0 {
			r.appendFieldString(cursor.next())
		} else {
			r.appendFieldString(names[i])
		}
		r.appendFieldString(cursor.next())
	}
	cursor.nextInt() // number of listpack elements
	if cursor.malformed || flags&streamDeleted != 0 {
		return nil
	}
	r.last = [2]uint64{base[0] + uint64(ms), base[1] + uint64(seq)}
	r.entries++
	if r.entries == 1 {
		r.first = r.last
	}
	return r.visitor.Part(r.partA, r.partB)
}

// estimateEntriesRead derives the number of entries that a group has read from its last delivered
// ID, because version 1 does not store that number. It returns the number plus 1, or 0 if the ID
// does not determine it.
func (r *streamReader) estimateEntriesRead(id [2]uint64) uint64 {
	read := uint64(0)
	switch {
	case compareID(id, r.first) < 0 || r.entries == 0:
		// The group has read nothing.
	case id == r.first:
		read = 1
	case id == r.last:
		read = r.entries
	default:
		return 0
	}
	return read + 1
}

func (r *streamReader) appendFieldString(s []byte) {
	r.partB = append(binary.AppendUvarint(r.partB, uint64(len(s))), s...)
}

// listpackCursor consumes the elements of a listpack. Reading past the end, or reading a
// non-integer as an integer, sets malformed.
type listpackCursor struct {
	list      [][]byte
	malformed bool
}

func (e *listpackCursor) take(n int64) [][]byte {
	if n < 0 || n > int64(len(e.list)) {
		e.list, e.malformed = nil, true
		return nil
	}
	taken := e.list[:n]
	e.list = e.list[n:]
	return taken
}

func (e *listpackCursor) next() []byte {
	if taken := e.take(1); taken != nil {
		return taken[0]
	}
	return nil
}

func (e *listpackCursor) nextInt() int64 {
	n, err := strconv.ParseInt(string(e.next()), 10, 64)
	e.malformed = e.malformed || err != nil
	return n
}

// pendingEntry is an entry that a group has delivered and that has not been acknowledged.
type pendingEntry struct {
	id          [2]uint64
	time, count uint64 // the time of the last delivery, and the number of deliveries
}

func compareID(a, b [2]uint64) int { return slices.Compare(a[:], b[:]) }

// readID reads an ID of 16 bytes.
func (r *streamReader) readID() (id [2]uint64, err error) {
	b, err := r.readFixed(streamIDSize)
	if err != nil {
		return id, err
	}
	return [2]uint64{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}, nil
}

// readGroup reads a consumer group with its pending entries and its consumers.
func (r *streamReader) readGroup() error {
	name, err := r.readString(nil)
	if err != nil {
		return err
	}
	numbers := make([]uint64, 2, 3) // last delivered ID
	if r.version >= 2 {
		numbers = numbers[:3] // and the number of entries read
	}
	if err := r.readLengths(numbers); err != nil {
		return err
	}
	read := r.estimateEntriesRead([2]uint64(numbers))
	if r.version >= 2 {
		read = numbers[2] + 1 // Redis stores -1 if the number is unknown
	}
	r.beginPart(StreamGroup, name)
	if err := r.emitPart(numbers[0], numbers[1], read); err != nil {
		return err
	}
	pending, err := r.readPendingEntries()
	if err != nil {
		return err
	}
	consumers, err := r.readLength()
	for ; consumers > 0 && err == nil; consumers-- {
		err = r.readConsumer(name, pending)
	}
	if r.version >= 5 && err == nil {
		err = r.readReleased(name, pending)
	}
	return err
}

// readReleased reads the IDs of the group's pending entries that belong to no consumer.
func (r *streamReader) readReleased(group []byte, pending []pendingEntry) error {
	n, err := r.readLength()
	for i := range n {
		if err != nil {
			break
		}
		var d pendingEntry
		if d, err = r.readPendingID(pending); err == nil {
			r.beginPart(StreamReleased, group)
			err = r.emitPart(d.id[0], d.id[1], i, d.count)
		}
	}
	return err
}

// readPendingID reads an ID and returns the entry with that ID in pending.
func (r *streamReader) readPendingID(pending []pendingEntry) (d pendingEntry, err error) {
	id, err := r.readID()
	if err != nil {
		return d, err
	}
	i, ok := slices.BinarySearchFunc(pending, id, func(d pendingEntry, id [2]uint64) int { return compareID(d.id, id) })
	if !ok {
		return d, r.formatError("a consumer's pending entry is not among those of its group")
	}
	return pending[i], nil
}

func (r *streamReader) readPendingEntries() (list []pendingEntry, err error) {
	n, err := r.readLength()
	for ; n > 0 && err == nil; n-- {
		var d pendingEntry
		if d.id, err = r.readID(); err != nil {
			break
		}
		if d.time, err = r.readUint64(); err != nil {
			break
		}
		if d.count, err = r.readLength(); err != nil {
			break
		}
		if len(list) > 0 && compareID(list[len(list)-1].id, d.id) >= 0 {
			err = r.formatError("pending entries of a stream are not in order")
		}
		list = append(list, d)
	}
	return list, err
}

func (r *streamReader) readConsumer(group []byte, pending []pendingEntry) error {
	name, err := r.readString(nil)
	if err != nil {
		return err
	}
	seen, err := r.readUint64()
	if err == nil && r.version >= 3 {
		_, err = r.readUint64() // the consumer's active time, which pingd does not keep
	}
	if err != nil {
		return err
	}
	r.beginPart(StreamConsumer, group, name)
	if err := r.emitPart(seen); err != nil {
		return err
	}
	n, err := r.readLength()
	for ; n > 0 && err == nil; n-- {
		var d pendingEntry
		if d, err = r.readPendingID(pending); err == nil {
			r.beginPart(StreamPending, group, name)
			err = r.emitPart(d.id[0], d.id[1], d.time, d.count)
		}
	}
	return err
}
