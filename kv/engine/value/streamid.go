package value

import (
	"cmp"
	"encoding/binary"
	"math"
	"strconv"
)

// StreamID identifies a stream entry by a time in milliseconds and a sequence number.
type StreamID struct{ MS, Seq uint64 }

// MaxStreamID is the greatest ID.
var MaxStreamID = StreamID{MS: math.MaxUint64, Seq: math.MaxUint64}

// Compare returns -1, 0 or 1 if id is less than, equal to or greater than other.
func (id StreamID) Compare(other StreamID) int {
	if id.MS != other.MS {
		return cmp.Compare(id.MS, other.MS)
	}
	return cmp.Compare(id.Seq, other.Seq)
}

// IsZero reports whether the ID is 0-0, which no entry has.
func (id StreamID) IsZero() bool { return id == StreamID{} }

// Next returns the ID after id. ok is false if id is MaxStreamID.
func (id StreamID) Next() (next StreamID, ok bool) {
	id.Seq++
	if id.Seq == 0 {
		id.MS++
	}
	return id, !id.IsZero()
}

// Previous returns the ID before id. ok is false if id is 0-0.
func (id StreamID) Previous() (previous StreamID, ok bool) {
	ok = !id.IsZero()
	id.Seq--
	if id.Seq == math.MaxUint64 {
		id.MS--
	}
	return id, ok
}

// AppendText appends the ID as Redis writes it.
func (id StreamID) AppendText(b []byte) []byte {
	b = append(strconv.AppendUint(b, id.MS, 10), '-')
	return strconv.AppendUint(b, id.Seq, 10)
}

// append appends the binary form of the ID: both numbers, big endian.
func (id StreamID) append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id.MS), id.Seq)
}

// streamIDSize is the size of an ID in binary form.
const streamIDSize = 16

// streamIDOf decodes the binary form of an ID.
func streamIDOf(b []byte) StreamID {
	return StreamID{MS: binary.BigEndian.Uint64(b), Seq: binary.BigEndian.Uint64(b[8:])}
}

// Count implements ranktree.Item. A consumer keeps its pending IDs in a tree.
func (id StreamID) Count() int { return 1 }

// Size implements ranktree.Item.
func (id StreamID) Size() int { return streamIDSize }

// id lets seekID search trees of IDs in the same way as trees of pending entries.
func (id StreamID) id() StreamID { return id }
