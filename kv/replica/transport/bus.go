package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"pingd/kv/socket"
)

// Config configures a Bus. All fields but Listener and Self are optional.
type Config struct {
	Listener net.Listener
	Secrets  []string        // the first is used, all are accepted; none: without authentication
	Self     func() Identity // called for each handshake
	Logger   *slog.Logger

	// Dial opens a connection. It resolves host names each time. Default: TCP with socket.Redial.
	Dial func(ctx context.Context, addr string) (net.Conn, error)

	// Handler answers requests on Forward and Control connections.
	Handler Handler

	// Clear reports whether this node may exchange requests of Raft with another one. It
	// may take as long as a handshake. Default: it may.
	Clear func(ctx context.Context, peer string) bool

	// HandshakeTimeout bounds a handshake. Default 3 s.
	HandshakeTimeout time.Duration
}

// maxHandshakes bounds the connections in a handshake. A further one replaces the
// oldest, so that silent connections cannot lock nodes out: a node's handshake is
// short.
const maxHandshakes = 256

// Bus is a node's end of the cluster bus. Serve runs it. Its methods are safe for
// concurrent use.
type Bus struct {
	cfg  Config
	raft *raftStream

	handshakes socket.Limiter // connections in a handshake

	mu          sync.Mutex
	ctx         context.Context // that of Serve
	closed      bool
	lastWarning time.Time              // when an error was last logged as a warning
	raftFrom    time.Time              // from when on Raft connections are accepted; zero: not yet
	conns       map[net.Conn]*peerConn // the value is nil during the handshake

	wg sync.WaitGroup
}

// New returns a Bus on cfg.Listener. Serve starts it.
func New(cfg Config) *Bus {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Dial == nil {
		cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return socket.Redial(new(net.Dialer).DialContext)(ctx, "tcp", addr)
		}
	}
	if cfg.HandshakeTimeout <= 0 {
		cfg.HandshakeTimeout = 3 * time.Second
	}
	if len(cfg.Secrets) == 0 {
		cfg.Secrets = []string{""}
	}
	if cfg.Clear == nil {
		cfg.Clear = func(context.Context, string) bool { return true }
	}
	cfg.Listener = socket.Retry(cfg.Listener, cfg.Logger)
	return &Bus{cfg: cfg, conns: map[net.Conn]*peerConn{}}
}

// Serve accepts connections until ctx ends or the listener is closed, then closes all
// connections and waits for their goroutines.
func (b *Bus) Serve(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	b.mu.Lock()
	b.ctx = ctx
	b.mu.Unlock()
	stop := context.AfterFunc(ctx, b.Shut)
	defer b.wg.Wait()
	defer b.Shut()
	defer cancel()
	defer stop()
	for {
		c, err := b.cfg.Listener.Accept()
		if err != nil { // the listener is closed
			return
		}
		if b.track(c) {
			slot, _ := b.handshakes.Add(maxHandshakes, true, func() { _ = socket.BelowTLS(c).Close() })
			b.wg.Go(func() { b.serveConn(ctx, c, slot) })
		}
	}
}

// Shut closes the listener and all connections at once, which ends Serve.
func (b *Bus) Shut() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return
	}
	b.closed = true
	_ = b.cfg.Listener.Close()
	for c := range b.conns {
		_ = c.Close()
	}
	if b.raft != nil {
		b.raft.stop()
	}
}

// sendTimeout is how long sent data may remain unacknowledged before the connection
// fails. A follower cannot serve while its connection to the leader is dead and does
// not fail.
const sendTimeout = 5 * time.Second

// keepAlive ends an idle connection to a machine that is gone after as long as sendTimeout, and within 2 s
// after that machine has started again.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: time.Second, Count: 3}

// track lets Shut close c, or closes c if the bus is shut.
func (b *Bus) track(c net.Conn) bool {
	raw := socket.BelowTLS(c)
	setSendTimeout(raw, sendTimeout)
	setLinearRetransmits(raw)
	if tcp, ok := raw.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(keepAlive) // the connection works without it
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		_ = c.Close()
		return false
	}
	b.conns[c] = nil
	return true
}

// spawn runs f on a goroutine that Serve waits for, unless the bus is closed.
func (b *Bus) spawn(f func()) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.closed {
		b.wg.Go(f)
	}
	return !b.closed
}

func (b *Bus) closeConn(c net.Conn) {
	setSendTimeout(socket.BelowTLS(c), sendTimeout) // also bounds how long the kernel delivers requests after Close
	_ = c.Close()
	b.mu.Lock()
	delete(b.conns, c)
	b.mu.Unlock()
}

// serveConn does the handshake on c, then serves requests or passes c to Raft.
func (b *Bus) serveConn(ctx context.Context, c net.Conn, handshake *socket.Slot) {
	deadline := time.Now().Add(b.cfg.HandshakeTimeout)
	peer, p, err := acceptHandshake(c, b.cfg.Secrets, b.cfg.Self(), deadline, b.admit)
	handshake.Release()
	if err != nil {
		b.closeConn(c)
		level := slog.LevelDebug
		if (errors.Is(err, ErrSecret) || errors.Is(err, ErrTLS)) && b.mayWarn() {
			level = slog.LevelWarn
		}
		b.cfg.Logger.Log(ctx, level, "refused bus connection", "remote", c.RemoteAddr().String(), "peer", peer.Name, "err", err)
		return
	}
	b.notePeer(c, peerConn{name: peer.Name, purpose: p})
	if p.ofRaft() {
		if !b.cfg.Clear(ctx, peer.Name) || !b.passToRaft(c, p) {
			b.closeConn(c)
		}
		return
	}
	defer b.closeConn(c)
	serveRequests(ctx, c, peer, p, b.cfg.Handler)
}

// warnEvery limits warnings: a misconfigured node retries all the time.
const warnEvery = 10 * time.Second

func (b *Bus) mayWarn() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.lastWarning) < warnEvery {
		return false
	}
	b.lastWarning = time.Now()
	return true
}

// admit decides whether to accept a peer that has proved to know the secret.
func (b *Bus) admit(peer Identity, p Purpose) byte {
	self := b.cfg.Self()
	if p == Control {
		return statusOK
	}
	if self.Cluster != peer.Cluster || self.Cluster == "" {
		return statusCluster
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if p.ofRaft() && (b.raftFrom.IsZero() || time.Now().Before(b.raftFrom)) {
		return statusRefused
	}
	return statusOK
}

// Dial opens a connection for p to addr and returns the node's identity. Errors wrap
// ErrSecret, ErrCluster, ErrProto or ErrRefused, or come from the network.
func (b *Bus) Dial(ctx context.Context, addr string, p Purpose) (net.Conn, Identity, error) {
	for i, secret := range b.cfg.Secrets { // the other node may not know the first one yet
		c, peer, err := b.dial(ctx, addr, secret, p)
		if !errors.Is(err, ErrSecret) || i == len(b.cfg.Secrets)-1 {
			if p != Replication { // older nodes refuse it, and other causes show on Raft connections too
				b.warnPermanent(ctx, addr, err)
			}
			return c, peer, err
		}
	}
	return nil, Identity{}, ErrSecret // there is at least one secret
}

// dial is Dial with the secret that proves the hello.
func (b *Bus) dial(ctx context.Context, addr, secret string, p Purpose) (net.Conn, Identity, error) {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.HandshakeTimeout)
	defer cancel()
	c, err := b.cfg.Dial(ctx, addr)
	if err != nil {
		return nil, Identity{}, fmt.Errorf("dial %s: %w", addr, err)
	}
	if !b.track(c) {
		return nil, Identity{}, fmt.Errorf("dial %s: %w", addr, net.ErrClosed)
	}
	deadline, _ := ctx.Deadline()
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	peer, err := dialHandshake(c, secret, b.cfg.Secrets, b.cfg.Self(), p, deadline)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		b.closeConn(c)
		return nil, peer, fmt.Errorf("dial %s: %w", addr, err)
	}
	if p == Raft {
		// The send timeout would also end the connection while a follower is alive but does not read, as when its
		// disk stalls during a snapshot. Other requests have deadlines, and InstallSnapshot watches the follower.
		setSendTimeout(socket.BelowTLS(c), 0)
	}
	b.notePeer(c, peerConn{name: peer.Name, purpose: p, dialed: true})
	return &trackedConn{Conn: c, bus: b}, peer, nil
}

// warnPermanent logs a warning if the operator has to correct the cause of err.
func (b *Bus) warnPermanent(ctx context.Context, addr string, err error) {
	if isPermanent(err) && b.mayWarn() {
		b.cfg.Logger.WarnContext(ctx, "could not connect to a node", "addr", addr, "err", err)
	}
}

// isPermanent reports whether a retry cannot succeed before the configuration changes.
func isPermanent(err error) bool {
	if errors.Is(err, ErrSecret) || errors.Is(err, ErrCluster) || errors.Is(err, ErrProto) || errors.Is(err, ErrTLS) {
		return true
	}
	_, theirs := errors.AsType[*tls.CertificateVerificationError](err)
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	op, ok := errors.AsType[*net.OpError](err)
	return theirs || plain || ok && op.Op == "remote error" // an alert of TLS
}

// trackedConn is a connection that the bus drops once it is closed.
type trackedConn struct {
	net.Conn
	bus *Bus
}

// Close closes the connection.
func (t *trackedConn) Close() error {
	t.bus.closeConn(t.Conn)
	return nil
}
