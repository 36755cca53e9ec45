package upstream

import (
	"context"
	"net"
	"slices"

	"pingd/proxy/health"
	"pingd/proxy/liveness"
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
	c, err := dial(ctx, addr, s.Track)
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

// verdictChanged takes a silent server out of the rotation. Only its checks bring it back.
func (s *Server) verdictChanged(verdict liveness.Verdict) {
	if verdict == liveness.Alive {
		s.requestCheck()
		return
	}
	if verdict == liveness.Unreachable && !s.hasAlternative() {
		return // its accept queue may only be full, and requests have nowhere else to go
	}
	s.mu.Lock()
	changed := s.machine.Silent()
	s.mu.Unlock()
	if changed {
		s.updateState(verdict.String())
	}
	if verdict != liveness.Unreachable {
		s.set.log.Warn("backend is lost", "backend", s.name, "addr", s.addr, "why", verdict.String(), "requests", s.active.Load())
	}
}
