package membership

import (
	"encoding/binary"
	"time"
)

// NodeState is what a node reports about itself. A later version may append fields to
// the encoding: earlier ones ignore them.
type NodeState struct {
	Term, Last, Commit, Applied uint64

	LowDisk    bool   // the node's disk is nearly full
	IsLeader   bool   // the node leads
	LeaseReads bool   // as leader, the node answers reads on a lease
	Yields     bool   // the node leaves the leadership to others that can lead
	Stops      bool   // the node is about to end
	Leader     string // the leader that the node follows, and its bus address; empty if there is none
	Addr       string

	Level       uint8 // the highest log format version that the node knows; 0: not reported, by 0.2 or earlier
	CommonLevel uint8 // of a leader: every member is known to have at least this Level; else 0

	Incarnation uint64        // of the node's process; 0: not reported, by an earlier version
	Clock       int64         // its wall clock in Unix milliseconds; 0: not reported
	Sync        time.Duration // how long a sync of its disk takes now; 0: not reported
	Memory      int64         // bytes that its process may use; 0: not reported
}

const (
	flagLowDisk    = 1
	flagIsLeader   = 2
	flagLeaseReads = 4
	flagYields     = 8
	flagStops      = 16
	maxText        = 512
)

// The levels take one byte each of the number that holds the flags.
const (
	levelShift       = 8
	commonLevelShift = 16
)

// Append appends the encoded state.
func (s *NodeState) Append(dst []byte) []byte {
	for _, v := range []uint64{s.Term, s.Last, s.Commit, s.Applied} {
		dst = binary.AppendUvarint(dst, v)
	}
	flags := uint64(s.Level)<<levelShift | uint64(s.CommonLevel)<<commonLevelShift
	if s.LowDisk {
		flags |= flagLowDisk
	}
	if s.IsLeader {
		flags |= flagIsLeader
	}
	if s.LeaseReads {
		flags |= flagLeaseReads
	}
	if s.Yields {
		flags |= flagYields
	}
	if s.Stops {
		flags |= flagStops
	}
	dst = binary.AppendUvarint(dst, flags)
	for _, t := range []string{s.Leader, s.Addr} {
		t = t[:min(len(t), maxText)]
		dst = append(binary.AppendUvarint(dst, uint64(len(t))), t...)
	}
	dst = binary.AppendUvarint(dst, s.Incarnation)
	dst = binary.AppendVarint(dst, s.Clock)
	dst = binary.AppendVarint(dst, int64(s.Sync))
	return binary.AppendVarint(dst, s.Memory)
}

// ParseNodeState decodes a state. The first version wrote only the four numbers.
func ParseNodeState(b []byte) (s NodeState, ok bool) {
	for _, v := range []*uint64{&s.Term, &s.Last, &s.Commit, &s.Applied} {
		n := 0
		if *v, n = binary.Uvarint(b); n <= 0 {
			return NodeState{}, false
		}
		b = b[n:]
	}
	flags, n := binary.Uvarint(b)
	if n <= 0 {
		return s, len(b) == 0
	}
	s.Level, s.CommonLevel = uint8(flags>>levelShift), uint8(flags>>commonLevelShift)
	s.LowDisk, s.IsLeader = flags&flagLowDisk != 0, flags&flagIsLeader != 0
	s.LeaseReads, s.Yields, s.Stops = flags&flagLeaseReads != 0, flags&flagYields != 0, flags&flagStops != 0
	b = b[n:]
	for _, t := range []*string{&s.Leader, &s.Addr} {
		size, n := binary.Uvarint(b)
		if n <= 0 || size > maxText || size > uint64(len(b)-n) {
			return NodeState{}, false
		}
		*t, b = string(b[n:n+int(size)]), b[n+int(size):]
	}
	// These are 0 if nothing is left.
	s.Incarnation, n = binary.Uvarint(b)
	for _, v := range []*int64{&s.Clock, (*int64)(&s.Sync), &s.Memory} {
		if n > 0 {
			b = b[n:]
			*v, n = binary.Varint(b)
		}
	}
	return s, true
}
