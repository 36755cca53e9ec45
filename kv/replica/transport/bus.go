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
	Secrets  []string        // the first is sent and all are accepted; empty disables authentication
	Self     func() Identity // called for each handshake
	Logger   *slog.Logger

	// Dial opens a connection, and must resolve host names on every call. The default is TCP with
	// socket.Redial.
	Dial func(ctx context.Context, addr string) (net.Conn, error)

	// Handler handles the requests on Forward and Control connections.
	Handler Handler

	// ObtainClearance reports whether this node has clearance to exchange Raft requests with a peer. It may
	// take as long as a handshake. By default every peer is allowed.
	ObtainClearance func(ctx context.Context, peer string) bool

	// AppliesEarly reports whether this node, as a follower, should apply committed entries while it
	// stores the next ones. That lowers the delay of its data, and costs a little CPU. The default is no.
	AppliesEarly func() bool

	// HandshakeTimeout is the timeout for a handshake. The default is 3 s.
	HandshakeTimeout time.Duration
}

// maxHandshakes limits the connections that are in a handshake. A further connection evicts the
// oldest one. A real node completes its handshake quickly, so silent connections cannot lock it
// out.
const maxHandshakes = 256

// Bus is a node's end of the cluster bus. Serve runs it. Its methods are safe for
// concurrent use.
type Bus struct {
	cfg  Config
	raft *raftStream // receives the connections that carry Raft's requests

	handshakes socket.Limiter // connections in a handshake

	mu           sync.Mutex
	ctx          context.Context // the context of Serve
	closed       bool
	lastWarning  time.Time              // when an error was last logged as a warning
	acceptRaftAt time.Time              // when Raft connections begin to be accepted; zero before Network is called
	conns        map[net.Conn]*peerConn // the value is nil during the handshake

	wg sync.WaitGroup
}

// New returns a Bus on cfg.Listener. Serve starts it.
func New(cfg Config) *Bus {
	if cfg.AppliesEarly == nil {
		cfg.AppliesEarly = func() bool { return false }
	}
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
	if cfg.ObtainClearance == nil {
		cfg.ObtainClearance = func(context.Context, string) bool { return true }
	}
	cfg.Listener = socket.Retry(cfg.Listener, cfg.Logger)
	return &Bus{cfg: cfg, conns: map[net.Conn]*peerConn{}}
}

// Serve accepts connections until ctx is done or the listener is closed. It then closes all
// connections and waits for their goroutines.
func (b *Bus) Serve(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	b.mu.Lock()
	b.ctx = ctx
	b.mu.Unlock()
	stop := context.AfterFunc(ctx, b.Shutdown)
	defer b.wg.Wait()
	defer b.Shutdown()
	defer cancel()
	defer stop()
	for {
		c, err := b.cfg.Listener.Accept()
		if err != nil { // the listener is closed
			return
		}
		if b.track(c) {
			closeEvicted := func() { _ = socket.BelowTLS(c).Close() }
			slot, _ := b.handshakes.Add(maxHandshakes, true /* replaceable */, closeEvicted)
			b.wg.Go(func() { b.serveConn(ctx, c, slot) })
		}
	}
}

// Shutdown closes the listener and all connections at once, which makes Serve return.
func (b *Bus) Shutdown() {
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

// sendTimeout is how long sent data may remain unacknowledged before the connection fails. Without
// it, a follower could not serve for as long as a dead connection to the leader stays open.
const sendTimeout = 5 * time.Second

// keepAlive closes an idle connection to a dead machine after the same time as sendTimeout, or
// within 2 s after that machine has rebooted.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: time.Second, Count: 3}

// track sets the TCP options of c and registers it, so that Shutdown closes it. If the bus is
// already closed, it closes c and returns false.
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
	setSendTimeout(socket.BelowTLS(c), sendTimeout) // also limits how long the kernel keeps sending after Close
	_ = c.Close()
	b.mu.Lock()
	delete(b.conns, c)
	b.mu.Unlock()
}

// serveConn performs the handshake on c, and then serves its requests or passes it to Raft.
func (b *Bus) serveConn(ctx context.Context, c net.Conn, handshake *socket.Slot) {
	deadline := time.Now().Add(b.cfg.HandshakeTimeout)
	peer, p, err := acceptHandshake(c, b.cfg.Secrets, b.cfg.Self(), deadline, b.checkPeer)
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
	if p.carriesRaft() {
		if !b.cfg.ObtainClearance(ctx, peer.Name) || !b.passToRaft(c, p) {
			b.closeConn(c)
		}
		return
	}
	defer b.closeConn(c)
	serveRequests(ctx, c, peer, p, b.cfg.Handler)
}

// warningInterval limits warnings: a misconfigured node retries all the time.
const warningInterval = 10 * time.Second

func (b *Bus) mayWarn() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.lastWarning) < warningInterval {
		return false
	}
	b.lastWarning = time.Now()
	return true
}

// checkPeer returns the handshake status for a peer that has proved that it knows the secret.
func (b *Bus) checkPeer(peer Identity, p Purpose) byte {
	self := b.cfg.Self()
	if p == Control {
		return statusOK
	}
	if self.Cluster != peer.Cluster || self.Cluster == "" {
		return statusCluster
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if p.carriesRaft() && (b.acceptRaftAt.IsZero() || time.Now().Before(b.acceptRaftAt)) {
		return statusRefused
	}
	return statusOK
}

// Dial opens a connection with purpose p to addr, and returns the identity of the node there.
// Errors wrap ErrSecret, ErrCluster, ErrProto or ErrRefused, or come from the network.
func (b *Bus) Dial(ctx context.Context, addr string, p Purpose) (net.Conn, Identity, error) {
	for i, secret := range b.cfg.Secrets { // the other node may not know the first secret yet
		c, peer, err := b.dial(ctx, addr, secret, p)
		if !errors.Is(err, ErrSecret) || i == len(b.cfg.Secrets)-1 {
			if p != Replication { // older nodes refuse this purpose, and Raft connections report all other causes
				b.warnPermanent(ctx, addr, err)
			}
			return c, peer, err
		}
	}
	return nil, Identity{}, ErrSecret // there is at least one secret
}

// dial makes one attempt of Dial, in which the first proof uses the given secret.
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
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) }) // a past deadline interrupts the handshake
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
	_, badCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	op, ok := errors.AsType[*net.OpError](err)
	tlsAlert := ok && op.Op == "remote error"
	return badCertificate || notTLS || tlsAlert
}

// trackedConn is a connection that unregisters itself from the bus when it is closed.
type trackedConn struct {
	net.Conn
	bus *Bus
}

// Close closes the connection.
func (t *trackedConn) Close() error {
	t.bus.closeConn(t.Conn)
	return nil
}
