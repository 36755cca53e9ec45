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

// Engine serves clients. Create it with New. Serve may be called only once.
type Engine struct {
	cfg exchange.Config
	log *slog.Logger

	cutoff         context.Context // ends when the grace period of a shutdown is over
	startCutoff    context.CancelFunc
	stopping       context.Context // ends when the shutdown begins
	startStopping  context.CancelFunc
	tunnels        context.Context // ends with CloseTunnels
	endTunnels     context.CancelFunc
	draining       atomic.Bool // the shutdown has begun
	tlsStats       tlsCounters
	waitingStreams atomic.Int64 // HTTP/2 and HTTP/3 requests that are waiting for a slot of the Gate
	offload        Admit        // see Offload

	// mu guards the fields below.
	mu          sync.Mutex
	closed      bool // the engine accepts no more clients
	held        bool // see Hold
	clients     map[*client]struct{}
	multiplexed map[*streamSlots]struct{} // the HTTP/2 and HTTP/3 connections
	wg          sync.WaitGroup            // counts the goroutines of clients, and a Hold
}

// Admit offers a TLS client to the event loops after its handshake, and returns true if they have
// taken it over. See eventloop.Engine.Admit for the parameters.
type Admit func(conn *tls.Conn, carrier *rawconn.Carrier, from netip.Addr, on *exchange.Listener, slots exchange.StreamSlots) bool

// New returns an Engine for cfg.
func New(cfg exchange.Config) *Engine {
	cfg = cfg.WithDefaults()
	e := &Engine{cfg: cfg, log: cfg.Logger, clients: make(map[*client]struct{}), multiplexed: make(map[*streamSlots]struct{})}
	// These contexts are not derived from Serve's, because requests in progress may outlive it.
	e.cutoff, e.startCutoff = context.WithCancel(context.Background())
	e.stopping, e.startStopping = context.WithCancel(context.Background())
	e.tunnels, e.endTunnels = context.WithCancel(context.Background())
	return e
}

// CloseTunnels aborts all current and future upgraded connections.
func (e *Engine) CloseTunnels() { e.endTunnels() }

// Serve accepts clients from ln, which may be nil, and serves them together with the clients of
// Adopt and Listen. When ctx ends, it shuts down in these steps:
//
//  1. It closes ln. From now on responses carry Connection: close.
//  2. It gives idle clients exchange.ShutdownIdleGrace to send one more request, and then closes
//     their connections.
//  3. It gives requests in progress Timeouts.Grace to finish, and then aborts them.
//
// It returns when the last goroutine has exited. The error is nil unless accepting failed.
func (e *Engine) Serve(ctx context.Context, ln net.Listener) error {
	defer e.startCutoff()
	evicting, stopEvicting := context.WithCancel(ctx)
	var evictions sync.WaitGroup
	evictions.Go(func() { e.cfg.Gate.RunEvictions(evicting, e.runEvictionRound) })
	defer func() { stopEvicting(); evictions.Wait() }()
	var err error
	if ln != nil {
		err = e.Listen(ctx, ln, nil /* on */, nil /* secure */)
	} else {
		<-ctx.Done()
	}
	e.drain()
	return err
}

// Offload sets a function to which each TLS client is offered after its handshake. It must be
// called before Listen.
func (e *Engine) Offload(admit Admit) { e.offload = admit }

// Hold lets Adopt accept clients during the shutdown, and keeps Serve from returning, until release
// is called. The event loops need this, because their clients may switch engines until the loops
// exit. Call Hold at most once, before Serve.
func (e *Engine) Hold() (release func()) {
	e.held = true
	e.wg.Add(1)
	return func() {
		e.mu.Lock()
		e.held = false
		e.closed = e.closed || e.draining.Load()
		e.mu.Unlock()
		e.wg.Done()
	}
}

// Listen accepts clients from ln until ctx ends, and then closes ln. It uses TLS if secure is not
// nil. The error is nil unless accepting failed.
func (e *Engine) Listen(ctx context.Context, ln net.Listener, on *exchange.Listener, secure *tls.Config) error {
	stop := context.AfterFunc(ctx, func() { _ = ln.Close() })
	defer stop()
	defer ln.Close()
	return e.accept(ctx, ln, on, secure)
}

// drain performs the shutdown that Serve describes.
func (e *Engine) drain() {
	e.draining.Store(true)
	e.mu.Lock()
	e.closed = !e.held
	e.mu.Unlock()
	e.startStopping()
	ended := make(chan struct{})
	go func() { e.wg.Wait(); close(ended) }()
	idleGrace := time.NewTimer(exchange.ShutdownIdleGrace)
	defer idleGrace.Stop()
	select {
	case <-ended:
		return
	case <-idleGrace.C:
		e.eachClient((*client).closeIdle)
	}
	grace := time.NewTimer(e.cfg.Timeouts.Grace)
	defer grace.Stop()
	select {
	case <-ended:
	case <-grace.C:
		e.startCutoff()
		e.eachClient((*client).abort)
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

// Adopt serves conn, which was accepted on the listener on. early holds the bytes of a request that
// have already been read. The connection must hold a slot of the Gate, which is freed when the
// connection ends. If the engine no longer accepts clients, Adopt closes conn and returns false.
func (e *Engine) Adopt(conn net.Conn, early []byte, on *exchange.Listener) bool {
	return e.adopt(conn, early, on, nil)
}

// adopt is Adopt, with a TLS handshake first if secure is not nil.
func (e *Engine) adopt(conn net.Conn, early []byte, on *exchange.Listener, secure *tls.Config) bool {
	e.mu.Lock()
	if e.closed {
		e.mu.Unlock()
		_ = conn.Close()
		e.cfg.Gate.Leave()
		return false
	}
	c := newClient(e, conn, early, on)
	e.clients[c] = struct{}{}
	e.wg.Go(func() {
		rawconn.GrowStack()
		defer e.closeClient(c)
		if !c.handshake(secure) {
			return
		}
		if secure != nil && c.tryOffload() {
			return
		}
		c.serve()
	})
	e.mu.Unlock()
	return true
}

// closeClient closes a client's connection. It must be deferred: it also recovers from a panic, so
// that a bug in one request does not end the requests of other clients.
func (e *Engine) closeClient(c *client) {
	if r := recover(); r != nil {
		e.log.Error("panic while serving a client", "panic", r, "stack", string(debug.Stack()))
	}
	if c.offloaded {
		return
	}
	_ = c.conn.Close()
	c.cleanUpAfterPanic()
	e.mu.Lock()
	delete(e.clients, c)
	e.mu.Unlock()
	e.cfg.Gate.Leave()
}

func (e *Engine) eachClient(do func(*client)) {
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

// unixClientAddr is the address that stands for clients on a Unix socket.
var unixClientAddr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), 0)

// addrPort returns the address and port of a. The result is invalid if a has none.
func addrPort(a net.Addr) netip.AddrPort {
	var p netip.AddrPort
	switch a := a.(type) {
	case *net.TCPAddr:
		p = a.AddrPort()
	case *net.UDPAddr:
		p = a.AddrPort()
	case *net.UnixAddr:
		return unixClientAddr
	}
	return netip.AddrPortFrom(p.Addr().Unmap().WithZone(""), p.Port())
}
