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

// tcpProxyConfig configures a tcpProxy. Set, Gate, Share and Logger are required.
type tcpProxyConfig struct {
	// Set holds the servers (nil: there are only those of Branches).
	Set *upstream.Set
	// Branches have the servers for TLS connections to some names.
	Branches []branch
	// Gate limits the clients of all listeners together.
	Gate *exchange.Gate
	// Share limits those of TCP alone, which may be idle for as long as they like .
	Share *exchange.Gate
	// Announces reports whether connections from an address begin with a PROXY protocol
	// header (nil: none does).
	Announces func(netip.Addr) bool
	// Timeouts: Connect, Head (for the PROXY header), Body (for writes), Tunnel (for idle
	// connections) and Grace.
	Timeouts exchange.Timeouts
	// Retries is the number of further servers to try.
	Retries int
	Logger  *slog.Logger
}

// tcpProxy forwards TCP connections (HAProxy keyword "mode tcp"), with the same servers,
// checks, weights, slots, queue and drain as for HTTP requests. If a server cannot be
// reached, another is tried; after the first byte there is no retry. Create it with
// newTCPProxy.
type tcpProxy struct {
	cfg tcpProxyConfig
	log *slog.Logger

	wg    sync.WaitGroup
	mu    sync.Mutex
	conns map[net.Conn]struct{} // client and server connections
	cut   bool
}

// newTCPProxy returns a tcpProxy for one listener.
func newTCPProxy(cfg tcpProxyConfig) *tcpProxy {
	return &tcpProxy{cfg: cfg, log: cfg.Logger, conns: map[net.Conn]struct{}{}}
}

// Serve serves the clients of ln until ctx ends and closes ln. Open connections have the
// grace time to end. It returns nil, or the error that made accepting impossible.
func (s *tcpProxy) Serve(ctx context.Context, ln net.Listener) error {
	hard, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	closing := context.AfterFunc(ctx, func() { _ = ln.Close() })
	defer closing()
	err := s.accept(ctx, hard, ln)
	_ = ln.Close()
	ended := make(chan struct{})
	go func() { s.wg.Wait(); close(ended) }()
	grace := time.NewTimer(s.cfg.Timeouts.Grace)
	defer grace.Stop()
	select {
	case <-ended:
	case <-grace.C:
		stop()
		s.cutAll()
		<-ended
	}
	return err
}

func (s *tcpProxy) accept(ctx, hard context.Context, ln net.Listener) error {
	for s.enter(ctx.Done()) {
		conn, err := socket.Accept(ctx, ln, s.log)
		if err != nil {
			s.cfg.Gate.Cancel()
			s.cfg.Share.Cancel()
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		s.cfg.Gate.Accepted()
		s.wg.Go(func() {
			defer s.cfg.Share.Cancel()
			defer s.cfg.Gate.Leave()
			s.serve(hard, conn)
		})
	}
	return nil
}

// enter waits for a slot.
func (s *tcpProxy) enter(done <-chan struct{}) bool {
	if !s.cfg.Share.Enter(done) {
		return false
	}
	if !s.cfg.Gate.Enter(done) {
		s.cfg.Share.Cancel()
		return false
	}
	return true
}

// track registers conn to be closed after the grace time; untrack closes and removes it.
func (s *tcpProxy) track(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns[conn] = struct{}{}
	if s.cut {
		_ = conn.Close()
	}
}

func (s *tcpProxy) untrack(conn net.Conn) {
	_ = conn.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, conn)
}

func (s *tcpProxy) cutAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cut = true
	for c := range s.conns {
		resetOnClose(c)
		_ = c.Close()
	}
}

// serve forwards one connection.
func (s *tcpProxy) serve(ctx context.Context, conn net.Conn) {
	s.track(conn)
	defer s.untrack(conn)
	client := conn
	if s.cfg.Announces != nil && s.cfg.Announces(tcpAddress(conn.RemoteAddr()).Addr()) {
		p, err := proxyproto.Accept(conn, time.Now().Add(s.cfg.Timeouts.Head))
		if err != nil {
			s.log.Debug("refused a connection", "from", conn.RemoteAddr(), "err", err)
			return
		}
		client = p
	}
	set, early := s.cfg.Set, []byte(nil)
	if len(s.cfg.Branches) > 0 {
		var name string
		name, early = nameInTLS(client, time.Now().Add(s.cfg.Timeouts.Head))
		if i := slices.IndexFunc(s.cfg.Branches, func(b branch) bool { return b.serves(name) }); i >= 0 {
			set = s.cfg.Branches[i].set
		}
	}
	if set == nil {
		resetOnClose(conn)
		return
	}
	up := s.connect(ctx, set, tcpAddress(client.RemoteAddr()), tcpAddress(client.LocalAddr()))
	if up == nil {
		resetOnClose(conn)
		return
	}
	srv := up.Server
	defer set.Release(srv)
	s.track(up.Conn.Conn)
	defer s.untrack(up.Conn.Conn)
	srv.Requests.Add(1)
	if len(early) > 0 && up.Conn.Write(early, s.cfg.Timeouts.Body) != nil {
		resetOnClose(conn)
		return
	}
	in, out := rawconn.Tunnel(rawconn.New(client), up.Conn, s.cfg.Timeouts.Tunnel, s.cfg.Timeouts.Body)
	srv.BytesIn.Add(in + int64(len(early)))
	srv.BytesOut.Add(out)
}

// connect connects to a server of set and takes one of its slots. It returns nil if none can be
// reached.
func (s *tcpProxy) connect(ctx context.Context, set *upstream.Set, src, dst netip.AddrPort) *upstream.Conn {
	want := upstream.Want{Key: xxhash.Sum64String(src.Addr().String())}
	began := rawconn.Now()
	for tries := 1; ; tries++ {
		srv, err := set.Acquire(ctx, &want)
		if err != nil {
			s.log.Debug("no server for a connection", "from", src, "err", err)
			return nil
		}
		up, err := srv.Dial(ctx, s.cfg.Timeouts.Connect, src, dst)
		if err == nil {
			return up
		}
		set.Release(srv)
		if ctx.Err() != nil || tries > s.cfg.Retries && rawconn.Now().Sub(began) >= set.Hold() {
			return nil
		}
		if want.Tried.Has(srv) { // there is no other server, and this one is probably starting
			select {
			case <-time.After(s.cfg.Timeouts.Pause(rand.Int64N)):
			case <-ctx.Done():
				return nil
			}
		}
		want.Tried.Add(srv)
		srv.Retries.Add(1)
	}
}

// resetOnClose makes Close reset the connection, so that the peer does not take it for a
// regular end.
func resetOnClose(conn net.Conn) {
	if t, ok := conn.(*net.TCPConn); ok {
		_ = t.SetLinger(0)
	}
}

// tcpAddress returns the address of a, invalid if it is not a TCP address.
func tcpAddress(a net.Addr) netip.AddrPort {
	t, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	p := t.AddrPort()
	return netip.AddrPortFrom(p.Addr().Unmap().WithZone(""), p.Port())
}
