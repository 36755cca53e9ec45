package membership

import (
	"encoding/binary"
	"time"
)

// NodeState is what a node reports about itself to the probers of other nodes. Later versions may
// append fields to the encoding, which earlier versions ignore.
type NodeState struct {
	Term, Last, Commit, Applied uint64 // Raft's term, and the last, committed and applied log index

	LowDisk    bool   // the node's disk is nearly full
	IsLeader   bool   // the node is the leader and has applied an entry of its term
	LeaseReads bool   // as the leader, the node serves reads on a lease
	Yields     bool   // the node prefers that another node is the leader
	Stops      bool   // the node is about to exit
	Leader     string // name of the leader that the node follows; empty if there is none
	Addr       string // bus address of that leader

	Level       uint8 // highest log format version that the node supports; 0.2 and earlier report 0
	CommonLevel uint8 // set by a leader: a log format version that every member is known to support

	// The remaining fields are 0 if the node does not report them.
	Incarnation uint64        // identifies the node's process
	Clock       int64         // its wall clock in Unix milliseconds
	Sync        time.Duration // how long a sync of its disk currently takes
	Memory      int64         // bytes of memory that its process may use
}

// The boolean fields of NodeState are the low bits of one number.
const (
	flagLowDisk    = 1
	flagIsLeader   = 2
	flagLeaseReads = 4
	flagYields     = 8
	flagStops      = 16
)

// maxText is the maximum length of Leader and Addr in bytes.
const maxText = 512

// Level and CommonLevel take one byte each in the number that holds the flags.
const (
	levelShift       = 8
	commonLevelShift = 16
)

// Append appends the encoding of s to dst. Numbers are varints, and strings are prefixed with their
// length:
//
//	term | last | commit | applied | flags and levels | leader | addr | incarnation | clock | sync | memory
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

// ParseNodeState decodes the result of Append. It also accepts the oldest encoding, which has only
// the first four numbers.
func ParseNodeState(b []byte) (s NodeState, ok bool) {
	for _, v := range []*uint64{&s.Term, &s.Last, &s.Commit, &s.Applied} {
		var n int
		*v, n = binary.Uvarint(b)
		if n <= 0 {
			return NodeState{}, false
		}
		b = b[n:]
	}
	flags, n := binary.Uvarint(b)
	if n <= 0 {
		return s, len(b) == 0
	}
	s.Level, s.CommonLevel = uint8(flags>>levelShift), uint8(flags>>commonLevelShift)
	s.LowDisk = flags&flagLowDisk != 0
	s.IsLeader = flags&flagIsLeader != 0
	s.LeaseReads = flags&flagLeaseReads != 0
	s.Yields = flags&flagYields != 0
	s.Stops = flags&flagStops != 0
	b = b[n:]
	for _, t := range []*string{&s.Leader, &s.Addr} {
		size, n := binary.Uvarint(b)
		if n <= 0 || size > maxText || size > uint64(len(b)-n) {
			return NodeState{}, false
		}
		*t, b = string(b[n:n+int(size)]), b[n+int(size):]
	}
	// The remaining fields stay 0 if the input ends here.
	s.Incarnation, n = binary.Uvarint(b)
	for _, v := range []*int64{&s.Clock, (*int64)(&s.Sync), &s.Memory} {
		if n > 0 {
			b = b[n:]
			*v, n = binary.Varint(b)
		}
	}
	return s, true
}
