package socket

import (
	"container/list"
	"sync"
)

// Limiter limits the number of open connections. A connection can be marked as replaceable,
// typically until it has authenticated. At the limit, a new connection displaces the one that has
// been replaceable for longest, so unauthenticated clients cannot lock others out. The zero value
// is ready to use. A Limiter is safe for concurrent use.
type Limiter struct {
	// Replaceable limits the number of replaceable connections; 0 means no separate limit. A
	// further replaceable connection displaces the oldest one. Set it before the first call of Add.
	Replaceable int

	mu          sync.Mutex
	open        int
	replaceable list.List // of *Slot, oldest first
}

// Slot represents one open connection in a Limiter.
type Slot struct {
	limiter *Limiter
	drop    func()

	// limiter.mu protects the remaining fields.
	element  *list.Element // in limiter.replaceable; nil if the connection is not replaceable
	released bool
}

// Add returns a slot for a new connection, or nil if limit connections are open and none can be
// displaced. If the new connection is displaced later, the Limiter calls drop, which must close the
// connection without blocking. displaced reports whether this call displaced another connection.
func (l *Limiter) Add(limit int, replaceable bool, drop func()) (slot *Slot, displaced bool) {
	l.mu.Lock()
	var oldest *Slot
	crowded := replaceable && l.Replaceable > 0 && l.replaceable.Len() >= l.Replaceable
	if first := l.replaceable.Front(); (l.open >= limit || crowded) && first != nil {
		oldest = first.Value.(*Slot)
		oldest.release()
	}
	if l.open < limit {
		l.open++
		slot = &Slot{limiter: l, drop: drop}
		slot.setReplaceable(replaceable)
	}
	l.mu.Unlock()
	if oldest != nil {
		oldest.drop()
	}
	return slot, oldest != nil
}

// SetReplaceable sets whether a new connection may displace this one. A connection that becomes
// replaceable again counts as the newest.
func (s *Slot) SetReplaceable(yes bool) {
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	s.setReplaceable(yes)
}

func (s *Slot) setReplaceable(yes bool) {
	switch {
	case s.released:
	case yes && s.element == nil:
		s.element = s.limiter.replaceable.PushBack(s)
	case !yes && s.element != nil:
		s.limiter.replaceable.Remove(s.element)
		s.element = nil
	}
}

// Release frees the slot after the connection has closed. Further calls have no effect.
func (s *Slot) Release() {
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	s.release()
}

func (s *Slot) release() {
	if !s.released {
		s.setReplaceable(false)
		s.released = true
		s.limiter.open--
	}
}
