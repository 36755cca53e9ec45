package upstream

import (
	"context"
	"slices"
	"time"

	"pingd/proxy/sticky"
)

// Tried lists the backends on which a request has failed. They are avoided while there are others.
// The zero value is an empty list.
type Tried struct {
	servers [4]*Server
	added   int
}

// Add adds server. The list keeps only the four most recent backends.
func (t *Tried) Add(server *Server) {
	t.servers[t.added%len(t.servers)] = server
	t.added++
}

// Has reports whether server is in the list.
func (t *Tried) Has(server *Server) bool {
	return t.added > 0 && slices.Contains(t.servers[:], server)
}

// ServerByMark returns the backend named by the value of a sticky cookie, or nil.
func (s *Set) ServerByMark(value []byte) *Server {
	if len(value) != sticky.Len {
		return nil
	}
	for _, server := range s.list.Load().members {
		for i := range server.stickyMarks {
			if string(server.stickyMarks[i][:]) == string(value) {
				return server
			}
		}
	}
	return nil
}

// Empty reports whether the Set has received its list of backends, and that list is empty.
func (s *Set) Empty() bool {
	list := s.list.Load()
	return list.known && len(list.members) == 0
}

// TryAcquire is like Acquire, but never waits. It returns nil if there is no free slot, or if other
// requests are waiting.
func (s *Set) TryAcquire(want *Want) *Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiters) > 0 {
		return nil
	}
	server, _ := s.picker.Pick(want)
	return server
}

// Acquire picks a backend for want and takes one of its slots. The caller must pass the backend to
// Release. Acquire waits if all slots are taken, if the first health checks are still running, or
// during Config.Hold. Otherwise it returns at once.
func (s *Set) Acquire(ctx context.Context, want *Want) (*Server, error) {
	if server := s.TryAcquire(want); server != nil {
		return server, nil
	}
	got := make(chan *Server, 1)
	w := &Waiter{Want: *want, Got: func(server *Server) { got <- server }}
	server, wait := s.Wait(w)
	if server != nil {
		want.Why = w.Want.Why
		return server, nil
	}
	if wait <= 0 { // w has not been queued
		return nil, ErrNoServer
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case server := <-got:
		want.Why = w.Want.Why
		if server == nil {
			return nil, ErrNoServer
		}
		return server, nil
	case <-timer.C:
	case <-ctx.Done():
	}
	if !s.Leave(w) {
		if server := <-got; server != nil { // granted at the last moment
			want.Why = w.Want.Why
			return server, nil
		}
	}
	return nil, ErrQueue
}

// Waiter is a queued request.
type Waiter struct {
	// Set is the Set in whose queue the request waits. Wait sets it.
	Set *Set
	// Want holds the requirements of the request.
	Want Want
	// Got is called once, with a backend in which the request now holds a slot, or with nil if no
	// backend is available any more. It is called with the Set's lock held, so it must not block or
	// call the Set.
	Got func(*Server)
}

// Wait is like Acquire, but does not block. If it returns no backend and a positive wait, w has
// been queued, and the caller must call Leave if Got has not been called within that time. Wait
// holds the Set's lock for only microseconds.
func (s *Set) Wait(w *Waiter) (server *Server, wait time.Duration) {
	w.Set = s
	s.mu.Lock()
	defer s.mu.Unlock()
	// Count the request before looking for a slot, so that a concurrent Release does not skip the
	// queue.
	s.queueLen.Add(1)
	s.serveWaiting() // earlier requests come first
	server, wait = s.pick(&w.Want)
	if server != nil || wait <= 0 {
		s.queueLen.Add(-1)
		return server, wait
	}
	s.waiters = append(s.waiters, w)
	return nil, wait
}

// Leave removes w from the queue. It returns false if w is no longer queued, in which case Got has
// been called.
func (s *Set) Leave(w *Waiter) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.waiters, w)
	if i < 0 {
		return false
	}
	s.waiters = slices.Delete(s.waiters, i, i+1)
	s.queueLen.Add(-1)
	return true
}

// Release frees a slot of server, which goes to the request that has waited longest.
func (s *Set) Release(server *Server) {
	left := server.active.Add(-1)
	// Avoid the lock unless requests are queued, or this was the last request of a removed backend.
	if s.queueLen.Load() == 0 && (left > 0 || !server.removed.Load()) {
		return
	}
	s.mu.Lock()
	if server.removed.Load() && server.active.Load() == 0 {
		s.leaving = slices.DeleteFunc(s.leaving, func(x *Server) bool { return x == server })
	}
	s.serveWaiting()
	s.mu.Unlock()
}

// serveWaiting assigns free slots to queued requests in order. A request that needs particular
// backends may be overtaken: it has a sticky cookie (Want.Prefer), or needs a backend that
// deduplicates requests (Want.Keyed). The caller must hold s.mu.
func (s *Set) serveWaiting() {
	for i := 0; i < len(s.waiters); {
		w := s.waiters[i]
		server, wait := s.pick(&w.Want)
		if server == nil && wait > 0 {
			if !w.Want.Keyed && w.Want.Prefer == nil {
				return // no backend has a free slot
			}
			i++
			continue
		}
		s.waiters = slices.Delete(s.waiters, i, i+1)
		s.queueLen.Add(-1)
		w.Got(server)
	}
}

// pick takes a slot, or returns how long the request should wait for one. The caller must hold
// s.mu.
func (s *Set) pick(want *Want) (server *Server, wait time.Duration) {
	// Read this before the states, which change without s.mu. If a check finishes in between, the
	// request is queued, and the check serves the queue as soon as s.mu is free.
	unchecked := s.hasUnchecked()
	server, full := s.picker.Pick(want)
	switch {
	case server != nil:
		return server, 0
	case full:
		return nil, s.cfg.Queue
	case !s.known: // the list of backends has not arrived yet
		return nil, time.Until(s.began.Add(s.cfg.Queue))
	case len(s.members) == 0:
		return nil, max(time.Until(s.began.Add(firstBackendWait)), s.holdRemaining())
	case unchecked:
		return nil, max(s.cfg.Queue, s.holdRemaining())
	}
	return nil, s.holdRemaining()
}

// firstBackendWait is how long after startup requests wait for a backend to register with an empty
// Set.
const firstBackendWait = time.Second

// hasUnchecked reports whether the first check of any member with a positive weight is still
// running. The caller must hold s.mu.
func (s *Set) hasUnchecked() bool {
	return slices.ContainsFunc(s.members, func(server *Server) bool {
		return !server.checked.Load() && server.weight() > 0
	})
}

// Settled reports whether the Set has members and their first checks have finished.
func (s *Set) Settled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.members) > 0 && !s.hasUnchecked()
}
