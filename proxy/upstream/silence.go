package upstream

import (
	"context"
	"net"
	"slices"
	"time"

	"pingd/proxy/health"
	"pingd/proxy/liveness"
	"pingd/proxy/rawconn"
)

// This file connects a Server to package liveness. Its watcher detects within about a second that a
// backend has gone "silent": the machine no longer answers packets, or is frozen. Such a backend
// leaves the rotation, which means that it gets requests only if no other backend is up.

// startWatching registers the backend with the liveness watcher. A backend on a Unix socket cannot
// go silent.
func (s *Server) startWatching() {
	if unixSocketPath(s.addr) != "" {
		return
	}
	s.liveness = s.set.cfg.Watcher.Add(liveness.Config{
		Addr: s.Resolved, OwnerPort: s.ownerPort, Activity: s.activity, HasAlternative: s.hasAlternative, Changed: s.verdictChanged,
	})
}

// dial connects to addr, which is an address of the backend, and lets the liveness watcher track
// the socket.
func (s *Server) dial(ctx context.Context, addr string) (net.Conn, error) {
	if custom := s.set.cfg.Dial; custom != nil {
		return custom(ctx, addr)
	}
	c, err := s.dialRepeatedly(ctx, addr)
	// A new connection proves that the backend is reachable, and gives the round-trip time. Report
	// it during a health check, or while the backend counts as silent.
	if tcp, ok := c.(*net.TCPConn); ok && s.liveness != nil && (s.checkConnecting.Load() || s.Silent()) {
		if raw, err := tcp.SyscallConn(); err == nil {
			s.liveness.Reached(raw)
		}
	}
	return c, err
}

// Track lets the liveness watcher track a socket that the caller connects to the backend itself.
// The watcher resets the socket if the backend goes silent.
func (s *Server) Track(socket liveness.RawSocket) { s.liveness.Track(socket) }

// suspicionCheckDelay is how long health checks are postponed after Suspect. The kernel of a frozen
// machine would pass a TCP check, and the watcher needs about a second for its verdict.
const suspicionCheckDelay = 1200 * time.Millisecond

// Suspect takes the backend out of the rotation because there is other evidence that its machine has
// failed, and has it probed. No connection is reset unless the probes confirm the failure.
func (s *Server) Suspect(why string) {
	if s.liveness == nil || !s.hasAlternative() {
		return
	}
	s.checkAfter.Store(int64(rawconn.Now().After(suspicionCheckDelay)))
	s.liveness.Alert()
	s.leaveRotation(why)
	s.requestCheck()
}

// awaitSuspicion waits until checks may run after Suspect, or until ctx ends.
func (s *Server) awaitSuspicion(ctx context.Context) {
	until := rawconn.Instant(s.checkAfter.Swap(0))
	if until == 0 {
		return
	}
	timer := time.NewTimer(until.Sub(rawconn.Now()))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// leaveRotation changes the state from Up to Refusing. Only checks change it back.
func (s *Server) leaveRotation(why string) {
	s.mu.Lock()
	changed := s.machine.Silent()
	s.mu.Unlock()
	if changed {
		s.updateState(why)
	}
}

// Silent reports whether the backend has stopped responding to packets, or is frozen.
func (s *Server) Silent() bool { return s.liveness.Verdict() != liveness.Alive }

// ownerPort implements liveness.Config.OwnerPort: it returns a port of the pingd process that has
// registered the backend, or 0.
func (s *Server) ownerPort() uint16 {
	if find := s.set.cfg.OwnerPort; find != nil {
		return find(s.Backend())
	}
	return 0
}

// activity implements liveness.Config.Activity. A check counts as activity, so that an idle backend
// is found silent before a request has to wait for it.
func (s *Server) activity() (busy bool, responses int64) {
	for i := range s.Responses {
		responses += s.Responses[i].Load()
	}
	checking := s.checkConnecting.Load() && s.State() == health.Up
	return s.active.Load() > 0 || checking, responses
}

// hasAlternative reports whether another backend of the Set can take requests.
func (s *Server) hasAlternative() bool {
	list := s.set.list.Load()
	return slices.ContainsFunc(list.members, func(other *Server) bool {
		return other != s && other.State() == health.Up && !other.Draining() && other.Backend().Weight > 0
	})
}

// verdictChanged takes a silent backend out of the rotation.
func (s *Server) verdictChanged(verdict liveness.Verdict) {
	if verdict == liveness.Alive {
		s.requestCheck()
		return
	}
	if verdict == liveness.Unreachable && !s.hasAlternative() {
		return // its accept queue may only be full, and requests have nowhere else to go
	}
	s.leaveRotation(verdict.String())
	if verdict != liveness.Unreachable {
		s.set.log.Warn("backend is lost", "backend", s.name, "addr", s.addr, "why", verdict.String(), "requests", s.active.Load())
	}
}
