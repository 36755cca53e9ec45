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

// watch hands the server to the watcher of silent servers. Unix sockets cannot become silent.
func (s *Server) watch() {
	if socketIn(s.addr) != "" {
		return
	}
	s.liveness = s.set.cfg.Watcher.Add(liveness.Config{
		Addr: s.Resolved, OwnerPort: s.ownerPort, Activity: s.activity, HasAlternative: s.hasAlternative, Changed: s.verdictChanged,
	})
}

// dial connects to addr, an address of the server, and has the socket watched.
func (s *Server) dial(ctx context.Context, addr string) (net.Conn, error) {
	if custom := s.set.cfg.Dial; custom != nil {
		return custom(ctx, addr)
	}
	c, err := s.dialRepeatedly(ctx, addr)
	if tcp, ok := c.(*net.TCPConn); ok && s.liveness != nil && (s.checkConnecting.Load() || s.Silent()) {
		if raw, err := tcp.SyscallConn(); err == nil {
			s.liveness.Reached(raw)
		}
	}
	return c, err
}

// Track has a socket watched that the caller connects to the server itself. The socket is reset if
// the server becomes silent.
func (s *Server) Track(socket liveness.RawSocket) { s.liveness.Track(socket) }

// suspicionLasts is how long checks are put off after Suspect. The kernel of a frozen machine passes
// them, and the watcher needs about a second for its verdict.
const suspicionLasts = 1200 * time.Millisecond

// Suspect takes the server out of the rotation because there is other evidence that its machine has
// failed, and has it probed. No connection is reset unless the probes confirm the failure.
func (s *Server) Suspect(why string) {
	if s.liveness == nil || !s.hasAlternative() {
		return
	}
	s.checkAfter.Store(int64(rawconn.Now().After(suspicionLasts)))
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

// Silent reports whether the server has stopped responding to packets, or is frozen.
func (s *Server) Silent() bool { return s.liveness.Verdict() != liveness.Alive }

func (s *Server) ownerPort() uint16 {
	if find := s.set.cfg.OwnerPort; find != nil {
		return find(s.Backend())
	}
	return 0
}

// activity implements liveness.Config.Activity. A check counts too, so that a server without
// traffic is found silent before a request has to wait for it.
func (s *Server) activity() (busy bool, responses int64) {
	for i := range s.Responses {
		responses += s.Responses[i].Load()
	}
	return s.active.Load() > 0 || s.checkConnecting.Load() && s.State() == health.Up, responses
}

// hasAlternative reports whether another server of the Set can take requests.
func (s *Server) hasAlternative() bool {
	list := s.set.list.Load()
	return slices.ContainsFunc(list.members, func(other *Server) bool {
		return other != s && other.State() == health.Up && !other.Draining() && other.Backend().Weight > 0
	})
}

// verdictChanged takes a silent server out of the rotation.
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
