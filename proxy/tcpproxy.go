package proxy

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/socket"
	"pingd/proxy/exchange"
	"pingd/proxy/proxyproto"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// tcpProxyConfig configures a tcpProxy. Gate, TCPGate and Logger are required.
type tcpProxyConfig struct {
	// Set holds the backends for connections that match none of SNIRoutes. If it is nil, those
	// connections are reset.
	Set *upstream.Set
	// SNIRoutes select backends by the server name of a TLS connection.
	SNIRoutes []sniRoute
	// Gate limits the clients of all listeners together.
	Gate *exchange.Gate
	// TCPGate limits TCP clients alone, because they may stay idle for a long time.
	TCPGate *exchange.Gate
	// Announces, if not nil, reports whether connections from an address begin with a PROXY
	// protocol header.
	Announces func(netip.Addr) bool
	// Timeouts holds the timeouts. The TCP proxy uses Connect, Headers (for the PROXY header and
	// the ClientHello), Body (for writes), Tunnel (for idle connections) and Grace.
	Timeouts exchange.Timeouts
	// Retries is the number of further backends to try after a failed connection attempt.
	Retries int
	Logger  *slog.Logger
}

// tcpProxy forwards TCP connections, like HAProxy's "mode tcp". Health checks, weights, maxconn,
// queueing and draining work as they do for HTTP. If a backend cannot be reached, another is tried,
// but nothing is retried once data has been sent. Create a tcpProxy with newTCPProxy.
type tcpProxy struct {
	cfg tcpProxyConfig
	log *slog.Logger

	wg      sync.WaitGroup
	mu      sync.Mutex            // protects the fields below
	conns   map[net.Conn]struct{} // open client and backend connections
	aborted bool                  // abortAll has been called
}

// newTCPProxy returns a tcpProxy for one listener.
func newTCPProxy(cfg tcpProxyConfig) *tcpProxy {
	return &tcpProxy{cfg: cfg, log: cfg.Logger, conns: map[net.Conn]struct{}{}}
}

// Serve serves the clients of ln until ctx is done, and closes ln. It then gives open connections
// the grace period to finish. It returns nil, or the error that made accepting impossible.
func (s *tcpProxy) Serve(ctx context.Context, ln net.Listener) error {
	connCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	stopClosing := context.AfterFunc(ctx, func() { _ = ln.Close() })
	defer stopClosing()
	err := s.acceptLoop(ctx, connCtx, ln)
	_ = ln.Close()
	ended := make(chan struct{})
	go func() { s.wg.Wait(); close(ended) }()
	grace := time.NewTimer(s.cfg.Timeouts.Grace)
	defer grace.Stop()
	select {
	case <-ended:
	case <-grace.C:
		stop()
		s.abortAll()
		<-ended
	}
	return err
}

// acceptLoop accepts clients until ctx is done. Their connections use connCtx, which lasts through
// the grace period. A slot in both gates is reserved before each Accept, so that excess clients
// wait in the listener's backlog.
func (s *tcpProxy) acceptLoop(ctx, connCtx context.Context, ln net.Listener) error {
	for s.acquireSlot(ctx.Done()) {
		conn, err := socket.Accept(ctx, ln, s.log)
		if err != nil {
			s.cfg.Gate.Cancel()
			s.cfg.TCPGate.Cancel()
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		s.cfg.Gate.Accepted()
		s.wg.Go(func() {
			defer s.cfg.TCPGate.Cancel()
			defer s.cfg.Gate.Leave()
			s.forward(connCtx, conn)
		})
	}
	return nil
}

// acquireSlot waits for a slot in both gates. It returns false if done is closed first.
func (s *tcpProxy) acquireSlot(done <-chan struct{}) bool {
	if !s.cfg.TCPGate.Enter(done) {
		return false
	}
	if !s.cfg.Gate.Enter(done) {
		s.cfg.TCPGate.Cancel()
		return false
	}
	return true
}

// track registers conn for abortAll.
func (s *tcpProxy) track(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns[conn] = struct{}{}
	if s.aborted {
		_ = conn.Close()
	}
}

// untrack closes conn and unregisters it.
func (s *tcpProxy) untrack(conn net.Conn) {
	_ = conn.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, conn)
}

// abortAll resets all open connections. Connections that are tracked later are closed at once.
func (s *tcpProxy) abortAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.aborted = true
	for c := range s.conns {
		resetConnections(c)
	}
}

// forward relays one client connection to a backend.
func (s *tcpProxy) forward(ctx context.Context, conn net.Conn) {
	s.track(conn)
	defer s.untrack(conn)
	client := conn
	if s.cfg.Announces != nil && s.cfg.Announces(tcpAddress(conn.RemoteAddr()).Addr()) {
		p, err := proxyproto.Accept(conn, time.Now().Add(s.cfg.Timeouts.Headers))
		if err != nil {
			s.log.Debug("refused a connection", "from", conn.RemoteAddr(), "err", err)
			return
		}
		client = p
	}
	set, peeked := s.cfg.Set, []byte(nil)
	if len(s.cfg.SNIRoutes) > 0 {
		var name string
		name, peeked = peekServerName(client, time.Now().Add(s.cfg.Timeouts.Headers))
		if i := slices.IndexFunc(s.cfg.SNIRoutes, func(r sniRoute) bool { return r.matches(name) }); i >= 0 {
			set = s.cfg.SNIRoutes[i].set
		}
	}
	if set == nil {
		resetOnClose(conn)
		return
	}
	backendConn := s.connect(ctx, set, tcpAddress(client.RemoteAddr()), tcpAddress(client.LocalAddr()))
	if backendConn == nil {
		resetOnClose(conn)
		return
	}
	backend := backendConn.Server
	defer set.Release(backend)
	s.track(backendConn.Conn.Conn)
	defer s.untrack(backendConn.Conn.Conn)
	if backend.Backend().CloseOnDown {
		stop := backend.AfterDown(func() { resetConnections(conn, backendConn.Conn.Conn) })
		defer stop()
	}
	backend.Requests.Add(1)
	if len(peeked) > 0 && backendConn.Conn.Write(peeked, s.cfg.Timeouts.Body) != nil {
		resetOnClose(conn)
		return
	}
	in, out := rawconn.Tunnel(rawconn.New(client), backendConn.Conn, s.cfg.Timeouts.Tunnel, s.cfg.Timeouts.Body)
	backend.BytesIn.Add(in + int64(len(peeked)))
	backend.BytesOut.Add(out)
}

// connect connects to a backend of set and takes one of its slots. It returns nil if no backend can
// be reached.
func (s *tcpProxy) connect(ctx context.Context, set *upstream.Set, src, dst netip.AddrPort) *upstream.Conn {
	want := upstream.Want{Key: xxhash.Sum64String(src.Addr().String())}
	began := rawconn.Now()
	for tries := 1; ; tries++ {
		backend, err := set.Acquire(ctx, &want)
		if err != nil {
			s.log.Debug("no backend for a connection", "from", src, "err", err)
			return nil
		}
		conn, err := backend.Dial(ctx, s.cfg.Timeouts.Connect, src, dst)
		if err == nil {
			return conn
		}
		set.Release(backend)
		// Keep trying beyond the retry limit while the service waits for a backend to return
		// (Config.Hold).
		exhausted := tries > s.cfg.Retries && rawconn.Now().Sub(began) >= set.Hold()
		if ctx.Err() != nil || exhausted {
			return nil
		}
		if want.Tried.Has(backend) { // there is no other backend, and this one is probably starting
			select {
			case <-time.After(s.cfg.Timeouts.RetryPause(rand.Int64N)):
			case <-ctx.Done():
				return nil
			}
		}
		want.Tried.Add(backend)
		backend.Retries.Add(1)
	}
}

// resetOnClose makes Close send a TCP reset, so that the peer does not mistake the failure for a
// normal end.
func resetOnClose(conn net.Conn) {
	if t, ok := conn.(*net.TCPConn); ok {
		_ = t.SetLinger(0)
	}
}

// resetConnections closes connections with a TCP reset.
func resetConnections(conns ...net.Conn) {
	for _, conn := range conns {
		resetOnClose(conn)
		_ = conn.Close()
	}
}

// tcpAddress converts a to a netip.AddrPort. It returns the zero value if a is not a TCP address.
func tcpAddress(a net.Addr) netip.AddrPort {
	t, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	p := t.AddrPort()
	return netip.AddrPortFrom(p.Addr().Unmap().WithZone(""), p.Port())
}
