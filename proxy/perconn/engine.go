package perconn

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/netip"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/socket"
	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// Engine serves clients. Make it with New; Serve may be called once.
type Engine struct {
	cfg exchange.Config
	log *slog.Logger

	cutoff     context.Context // ends when the grace time is over
	cutAll     context.CancelFunc
	stopping   context.Context // ends when the engine starts to stop
	startStop  context.CancelFunc
	tunnels    context.Context // ends with CloseTunnels
	endTunnels context.CancelFunc
	draining   atomic.Bool
	secure     secureStats
	waiting    atomic.Int64 // requests of HTTP/2 that wait for a slot of the Gate
	offload    Admit

	mu      sync.Mutex
	ended   bool // Serve accepts no more clients
	held    bool // see Hold
	clients map[*client]struct{}
	lanes   map[*lane]struct{}
	wg      sync.WaitGroup // one for each client
}

// Admit offers another engine the client at from, which has connected to on over TLS: conn, on the connection
// by. It speaks HTTP/1 or, with a lane, HTTP/2. Admit returns true if that engine has taken it over.
type Admit func(conn *tls.Conn, by *rawconn.Carrier, from netip.Addr, on *exchange.Listener, lane exchange.StreamSlots) bool

// New returns an Engine for cfg.
func New(cfg exchange.Config) *Engine {
	cfg = cfg.WithDefaults()
	e := &Engine{cfg: cfg, log: cfg.Logger, clients: make(map[*client]struct{}), lanes: make(map[*lane]struct{})}
	// Not derived from Serve's context: requests in flight may outlive it.
	e.cutoff, e.cutAll = context.WithCancel(context.Background())
	e.stopping, e.startStop = context.WithCancel(context.Background())
	e.tunnels, e.endTunnels = context.WithCancel(context.Background())
	return e
}

// CloseTunnels cuts all upgraded connections, now and from now on.
func (e *Engine) CloseTunnels() { e.endTunnels() }

// Serve accepts clients from ln, unless that is nil, and serves those of Adopt and Listen until
// ctx ends. Then it closes ln, lets requests in flight finish within the grace time, with
// Connection: close, and cuts the rest. Idle clients may send one more request within the
// parting time. It returns when the last goroutine has ended: nil, or the error that ended
// accepting early.
func (e *Engine) Serve(ctx context.Context, ln net.Listener) error {
	defer e.cutAll()
	accepting, end := context.WithCancel(ctx)
	var easing sync.WaitGroup
	easing.Go(func() { e.cfg.Gate.RunEvictions(accepting, e.makeRoom) })
	defer func() { end(); easing.Wait() }()
	var err error
	if ln != nil {
		err = e.Listen(ctx, ln, nil, nil)
	} else {
		<-ctx.Done()
	}
	e.drain()
	return err
}

// Offload sets a function that is offered each client over TLS after the handshake. Call Offload before Listen.
func (e *Engine) Offload(admit Admit) { e.offload = admit }

// Hold lets Adopt accept clients while Serve stops, and keeps Serve from returning, until
// release is called. Call Hold at most once, before Serve.
func (e *Engine) Hold() (release func()) {
	e.held = true
	e.wg.Add(1)
	return func() {
		e.mu.Lock()
		e.held = false
		e.ended = e.ended || e.draining.Load()
		e.mu.Unlock()
		e.wg.Done()
	}
}

// Listen accepts clients from ln until ctx ends, which closes ln; over TLS where
// secure is not nil. It returns nil, or the error that ended accepting early.
func (e *Engine) Listen(ctx context.Context, ln net.Listener, on *exchange.Listener, secure *tls.Config) error {
	stop := context.AfterFunc(ctx, func() { _ = ln.Close() })
	defer stop()
	defer ln.Close()
	return e.accept(ctx, ln, on, secure)
}

func (e *Engine) drain() {
	e.draining.Store(true)
	e.mu.Lock()
	e.ended = !e.held
	e.mu.Unlock()
	e.startStop()
	ended := make(chan struct{})
	go func() { e.wg.Wait(); close(ended) }()
	parting := time.NewTimer(exchange.Parting)
	defer parting.Stop()
	select {
	case <-ended:
		return
	case <-parting.C:
		e.each((*client).closeIdle)
	}
	grace := time.NewTimer(e.cfg.Timeouts.Grace)
	defer grace.Stop()
	select {
	case <-ended:
	case <-grace.C:
		e.cutAll()
		e.each((*client).cut)
		<-ended
	}
}

func (e *Engine) accept(ctx context.Context, ln net.Listener, on *exchange.Listener, secure *tls.Config) error {
	for e.cfg.Gate.Enter(ctx.Done()) {
		conn, err := socket.Accept(ctx, ln, e.log)
		if err != nil {
			e.cfg.Gate.Cancel()
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		e.cfg.Gate.Accepted()
		if !e.adopt(conn, nil, on, secure) {
			break
		}
	}
	return nil
}

// Adopt serves the client of conn, a connection to on from which early, all or a part of its first
// request, has been read. The connection has a slot of the Gate, which is freed at its end. Once Serve has
// started to stop, Adopt closes conn and returns false.
func (e *Engine) Adopt(conn net.Conn, early []byte, on *exchange.Listener) bool {
	return e.adopt(conn, early, on, nil)
}

func (e *Engine) adopt(conn net.Conn, early []byte, on *exchange.Listener, secure *tls.Config) bool {
	e.mu.Lock()
	if e.ended {
		e.mu.Unlock()
		_ = conn.Close()
		e.cfg.Gate.Leave()
		return false
	}
	c := newClient(e, conn, early, on)
	e.clients[c] = struct{}{}
	e.wg.Go(func() {
		rawconn.GrowStack()
		defer e.end(c)
		if c.handshake(secure) && (secure == nil || !c.offloaded()) {
			c.serve()
		}
	})
	e.mu.Unlock()
	return true
}

// end closes a client's connection. It recovers from a panic, a bug that must not end the
// requests of other clients.
func (e *Engine) end(c *client) {
	if r := recover(); r != nil {
		e.log.Error("panic while serving a client", "panic", r, "stack", string(debug.Stack()))
	}
	if c.left {
		return
	}
	_ = c.conn.Close()
	c.abandon()
	e.mu.Lock()
	delete(e.clients, c)
	e.mu.Unlock()
	e.cfg.Gate.Leave()
}

func (e *Engine) each(do func(*client)) {
	e.mu.Lock()
	all := make([]*client, 0, len(e.clients))
	for c := range e.clients {
		all = append(all, c)
	}
	e.mu.Unlock()
	for _, c := range all {
		do(c)
	}
}

// sameMachine is the address of clients that come over a Unix socket.
var sameMachine = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), 0)

// address returns the address and port of a, or an invalid one if it has none.
func address(a net.Addr) netip.AddrPort {
	var p netip.AddrPort
	switch a := a.(type) {
	case *net.TCPAddr:
		p = a.AddrPort()
	case *net.UDPAddr:
		p = a.AddrPort()
	case *net.UnixAddr:
		return sameMachine
	}
	return netip.AddrPortFrom(p.Addr().Unmap().WithZone(""), p.Port())
}
