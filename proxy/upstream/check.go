package upstream

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/user"
	"strconv"
	"syscall"
	"time"

	"pingd/proxy/health"
	"pingd/proxy/liveness"
)

// Besides its periodic checks, a backend has a liveness watcher (package liveness), which notices
// within a second that the backend has stopped responding, and then resets all connections to it.
// Silent reports that verdict. Suspect tells the watcher that the backend may have been lost, and
// delays the next check so that the watcher's probes run first. Both are in silence.go.

// checkLoop runs the backend's health checks until ctx ends. The first check is immediate.
//
// Results are written in the notation of HAProxy: L4 is the TCP connection, L6 the TLS handshake
// and L7 the application, followed by OK, TOUT (timeout), CON (cannot connect) or RSP (invalid
// response).
func (s *Server) checkLoop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.checkNow:
		case <-timer.C:
		}
		s.awaitSuspicion(ctx)
		s.check(ctx)
		if ctx.Err() != nil {
			return
		}
		s.mu.Lock()
		next := s.machine.Next()
		s.mu.Unlock()
		if s.set.holdRemaining() > 0 { // requests are waiting for a backend to come back
			next = min(next, outageCheckInterval)
		}
		timer.Reset(jitter(next))
	}
}

// jitter varies d by up to 10 %, so that proxies that were started together do not check a backend
// at the same moment.
func jitter(d time.Duration) time.Duration {
	return d*9/10 + time.Duration(rand.Int64N(int64(d)/5+1))
}

// requestCheck starts the next check immediately.
func (s *Server) requestCheck() {
	select {
	case s.checkNow <- struct{}{}:
	default:
	}
}

// check runs one health check and applies its result.
func (s *Server) check(ctx context.Context) {
	if checks := s.set.cfg.Checks; checks != nil {
		select {
		case checks <- struct{}{}:
			defer func() { <-checks }()
		case <-ctx.Done():
			return
		}
	}
	s.mu.Lock()
	timeout := s.machine.Config().Timeout
	s.mu.Unlock()
	checkCtx, cancel := context.WithTimeout(ctx, timeout)
	result := s.probe(checkCtx)
	cancel()
	if ctx.Err() != nil {
		return // a canceled check says nothing about the backend
	}
	if !result.Passed {
		s.ChecksFailed.Add(1)
	}
	s.mu.Lock()
	s.lastResult = result.Text
	changed := s.machine.Check(result.Passed)
	s.mu.Unlock()
	if changed {
		s.updateState("check " + result.Text)
	}
	// This must come after the state has been updated, because a request gives up if it finds the
	// backend checked but not up.
	first := !s.checked.Swap(true)
	if first && !changed {
		s.set.wakeWaiting() // requests may be waiting for this result
	}
}

// probe performs the I/O of one check, which ends with ctx at the latest.
func (s *Server) probe(ctx context.Context) health.Result {
	if s.liveness.Verdict() == liveness.Frozen { // its kernel would still accept a connection
		return health.Result{Text: "L7TOUT " + liveness.Frozen.String()}
	}
	backend := s.Backend()
	// While the check waits for its connection, the liveness watcher counts the backend as busy, and
	// so watches it even if no request is waiting.
	s.checkConnecting.Store(true)
	s.liveness.Wake()
	conn, err := s.dialForCheck(ctx, backend)
	s.checkConnecting.Store(false)
	if err != nil {
		if errors.Is(err, syscall.ECONNRESET) && s.Silent() { // the liveness watcher has reset the socket
			err = os.ErrDeadlineExceeded
		}
		return health.Result{Text: connectResult(err)}
	}
	defer func() { _ = conn.Close() }()
	// Remember the IP address that the name resolved to, for event loops, which cannot resolve names.
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		port := a.AddrPort().Port()
		if backend.CheckPort > 0 {
			port = portOf(s.addr)
		}
		p := netip.AddrPortFrom(a.AddrPort().Addr().Unmap(), port)
		s.resolved.Store(&p)
	}
	probe, request := backend.Check.Begin(backend.Host())
	if deadline, ok := ctx.Deadline(); ok {
		_ = conn.SetDeadline(deadline)
	}
	if len(request) > 0 {
		_, err = conn.Write(request)
	}
	if probe == nil && err == nil {
		return health.Connected()
	}
	for buf := make([]byte, 4096); err == nil; {
		var n int
		n, err = conn.Read(buf)
		result, done := probe.Receive(buf[:n])
		if more := probe.Next(); len(more) > 0 && err == nil {
			_, err = conn.Write(more)
		}
		if done {
			// The check also shows whether the backend accepts pipelined requests; see Pipelines.
			s.pipelines.Store(result.Passed && probe.Pipelining() && backend.CheckPort == 0)
			return result
		}
	}
	if isTimeout(err) {
		return health.Result{Text: "L7TOUT"}
	}
	if probe == nil {
		return health.Result{Text: connectResult(err)}
	}
	return probe.End()
}

// dialForCheck connects to the backend for a check. Only HTTP checks use HTTP/2 or FastCGI.
func (s *Server) dialForCheck(ctx context.Context, b *Backend) (net.Conn, error) {
	if b.CheckPort > 0 {
		host, _, _ := net.SplitHostPort(s.addr)
		return s.dial(ctx, net.JoinHostPort(host, strconv.Itoa(b.CheckPort)))
	}
	if b.HTTP2 && b.Check.Kind == health.CheckHTTP {
		return s.h2Pool.Dial(ctx)
	}
	// The connection is the proxy's own, so it has no client address.
	c, err := s.connect(ctx, s.addr, b, netip.AddrPort{}, netip.AddrPort{})
	if err == nil && b.FastCGI && b.Check.Kind == health.CheckHTTP {
		exact := *b
		exact.Site.Exact = true // the check's path names a script, as php-fpm's ping.path requires
		return s.wrapFastCGI(c, &exact, netip.AddrPort{}, netip.AddrPort{}), nil
	}
	return c, err
}

// portOf returns the port in host:port.
func portOf(addr string) uint16 {
	_, port, _ := net.SplitHostPort(addr)
	n, _ := strconv.ParseUint(port, 10, 16) // checked by Parse
	return uint16(n)
}

// connectResult returns the check result for a failed connection, in the notation of HAProxy.
func connectResult(err error) string {
	var tlsErr tlsError
	switch {
	case errors.As(err, &tlsErr) && !isTimeout(err):
		return "L6RSP " + tlsErr.Error()
	case errors.Is(err, syscall.ECONNREFUSED):
		return "L4CON connection refused"
	case isTimeout(err):
		return "L4TOUT"
	}
	var dns *net.DNSError
	if errors.As(err, &dns) {
		return "L4CON name not found"
	}
	return "L4CON " + errnoText(err) + groupHint(err)
}

// groupHint returns advice on how to get access to a Unix socket if err is a permission error, and
// "" otherwise.
func groupHint(err error) string {
	var opErr *net.OpError
	if !errors.As(err, &opErr) || !errors.Is(err, os.ErrPermission) || opErr.Addr == nil || opErr.Addr.Network() != "unix" {
		return ""
	}
	info, err := os.Stat(opErr.Addr.String())
	if err != nil {
		return "" // the directory is not accessible either
	}
	owner, _ := info.Sys().(*syscall.Stat_t)
	if owner == nil || info.Mode()&0o020 == 0 { // the group may not write to the socket either
		return ""
	}
	group := strconv.Itoa(int(owner.Gid))
	if g, err := user.LookupGroupId(group); err == nil {
		group = g.Name
	}
	return ": pingd needs the group " + group + ", as a service with SupplementaryGroups=" + group
}

func errnoText(err error) string {
	var e syscall.Errno
	if errors.As(err, &e) {
		return e.Error()
	}
	return "cannot connect"
}

func isTimeout(err error) bool {
	var t net.Error
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) ||
		(errors.As(err, &t) && t.Timeout())
}
