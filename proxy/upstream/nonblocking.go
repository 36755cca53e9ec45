package upstream

import "net/netip"

// The functions in this file are for event loops, which manage their own connections and must never
// block.

// Resolved returns the IP address and port to connect to. The result is invalid until a health
// check has resolved the backend's host name.
func (s *Server) Resolved() netip.AddrPort {
	if p := s.resolved.Load(); p != nil {
		return *p
	}
	return netip.AddrPort{}
}

// ReportConnect reports the outcome of a connection attempt as a passive health check. The
// goroutine of Set.Run applies it.
func (s *Server) ReportConnect(connected bool) {
	if connected && !s.connectFailed.Load() { // a success matters only after a failure
		return
	}
	if !connected {
		s.ConnectErrors.Add(1)
	}
	select {
	case s.set.connectReports <- connectReport{server: s, connected: connected}:
	default: // the channel is full, and one more report would change nothing
	}
}

// AddIdle adds n to the number of idle connections that event loops keep. The number is only used
// for View.
func (s *Server) AddIdle(n int) { s.loopIdle.Add(int64(n)) }

// Removed reports whether the backend has been removed. It then gets no new requests, and
// connections to it are not kept.
func (s *Server) Removed() bool { return s.removed.Load() }

// Pipelines reports whether the backend has asked for pipelined requests in its response to the
// last health check.
func (s *Server) Pipelines() bool { return s.pipelines.Load() }

// connectReport carries the outcome of a connection attempt to the goroutine of Set.Run.
type connectReport struct {
	server    *Server
	connected bool
}

func (report connectReport) apply() {
	if report.connected {
		report.server.noteConnected()
	} else {
		report.server.noteRefused()
	}
}

// HasQueue reports whether requests are queued. A new request must then join the queue instead of
// overtaking them.
func (s *Set) HasQueue() bool { return s.queueLen.Load() > 0 }

// OnChange registers changed, which is called after each change of the members, from any
// goroutine. It must not block. Call OnChange before Run.
func (s *Set) OnChange(changed func()) { s.onChange = append(s.onChange, changed) }

// MaxIdle returns the number of idle connections to keep for each backend.
func (s *Set) MaxIdle() int { return s.cfg.MaxIdle }

// parseLiteralAddr parses an IP address with a port. It returns nil for any other address.
func parseLiteralAddr(addr string) *netip.AddrPort {
	p, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil
	}
	return &p
}
