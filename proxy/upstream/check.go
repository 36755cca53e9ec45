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

// checkLoop checks m until ctx ends. The first check is immediate.
func (m *Server) checkLoop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.checkNow:
		case <-timer.C:
		}
		m.awaitSuspicion(ctx)
		m.check(ctx)
		if ctx.Err() != nil {
			return
		}
		m.mu.Lock()
		next := m.machine.Next()
		m.mu.Unlock()
		if m.set.holdRemaining() > 0 {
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
func (m *Server) requestCheck() {
	select {
	case m.checkNow <- struct{}{}:
	default:
	}
}

// check runs one health check and applies its result.
func (m *Server) check(ctx context.Context) {
	if checks := m.set.cfg.Checks; checks != nil {
		select {
		case checks <- struct{}{}:
			defer func() { <-checks }()
		case <-ctx.Done():
			return
		}
	}
	m.mu.Lock()
	timeout := m.machine.Config().Timeout
	m.mu.Unlock()
	checkCtx, cancel := context.WithTimeout(ctx, timeout)
	result := m.probe(checkCtx)
	cancel()
	if ctx.Err() != nil {
		return // a canceled check says nothing about the backend
	}
	if !result.Passed {
		m.ChecksFailed.Add(1)
	}
	m.mu.Lock()
	m.lastResult = result.Text
	changed := m.machine.Check(result.Passed)
	m.mu.Unlock()
	if changed {
		m.updateState("check " + result.Text)
	}
	// This must come after the state has been updated, because a request gives up if it finds the
	// backend checked but not up.
	first := !m.checked.Swap(true)
	if first && !changed {
		m.set.wakeWaiting() // requests may be waiting for this result
	}
}

// probe performs the I/O of one check, which ends with ctx at the latest.
func (m *Server) probe(ctx context.Context) health.Result {
	if m.liveness.Verdict() == liveness.Frozen { // its kernel would still accept a connection
		return health.Result{Text: "L7TOUT " + liveness.Frozen.String()}
	}
	b := m.Backend()
	m.checkConnecting.Store(true)
	m.liveness.Wake()
	c, err := m.dialForCheck(ctx, b)
	m.checkConnecting.Store(false)
	if err != nil {
		if errors.Is(err, syscall.ECONNRESET) && m.Silent() { // the liveness watcher has reset the socket
			err = os.ErrDeadlineExceeded
		}
		return health.Result{Text: connectResult(err)}
	}
	defer func() { _ = c.Close() }()
	if a, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		port := a.AddrPort().Port()
		if b.CheckPort > 0 {
			port = portOf(m.addr)
		}
		p := netip.AddrPortFrom(a.AddrPort().Addr().Unmap(), port)
		m.resolved.Store(&p)
	}
	probe, request := b.Check.Begin(b.Host())
	if deadline, ok := ctx.Deadline(); ok {
		_ = c.SetDeadline(deadline)
	}
	if len(request) > 0 {
		_, err = c.Write(request)
	}
	if probe == nil && err == nil {
		return health.Connected()
	}
	for buf := make([]byte, 4096); err == nil; {
		var n int
		n, err = c.Read(buf)
		r, done := probe.Receive(buf[:n])
		if more := probe.Next(); len(more) > 0 && err == nil {
			_, err = c.Write(more)
		}
		if done {
			m.pipelines.Store(r.Passed && probe.Pipelining() && b.CheckPort == 0)
			return r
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
func (m *Server) dialForCheck(ctx context.Context, b *Backend) (net.Conn, error) {
	if b.CheckPort > 0 {
		host, _, _ := net.SplitHostPort(m.addr)
		return m.dial(ctx, net.JoinHostPort(host, strconv.Itoa(b.CheckPort)))
	}
	if b.HTTP2 && b.Check.Kind == health.CheckHTTP {
		return m.h2Pool.Dial(ctx)
	}
	// The connection is the proxy's own, so it has no client address.
	c, err := m.connect(ctx, m.addr, b, netip.AddrPort{}, netip.AddrPort{})
	if err == nil && b.FastCGI && b.Check.Kind == health.CheckHTTP {
		exact := *b
		exact.Site.Exact = true
		return m.wrapFastCGI(c, &exact, netip.AddrPort{}, netip.AddrPort{}), nil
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
	if owner == nil || info.Mode()&0o020 == 0 {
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
