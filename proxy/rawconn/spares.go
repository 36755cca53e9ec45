package rawconn

import "sync/atomic"

// Spares limits the number of idle backend connections, because they occupy descriptors that other
// requests may need. A nil *Spares has no limit. It is safe for concurrent use.
type Spares struct {
	limit int64
	kept  atomic.Int64
}

// NewSpares returns a Spares that allows limit idle connections.
func NewSpares(limit int) *Spares { return &Spares{limit: int64(limit)} }

// Keep reserves room for one idle connection. It returns false if the limit has been reached.
func (s *Spares) Keep() bool { return s.Reserve(1) }

// Reserve reserves room for n idle connections. It returns false, and reserves nothing, if that
// would exceed the limit.
func (s *Spares) Reserve(n int) bool {
	if s == nil {
		return true
	}
	if s.kept.Add(int64(n)) > s.limit {
		s.kept.Add(-int64(n))
		return false
	}
	return true
}

// Free releases the room of n connections that have been reused or closed.
func (s *Spares) Free(n int) {
	if s != nil {
		s.kept.Add(-int64(n))
	}
}
