package perconn

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// client is one client connection, or one stream of an HTTP/2 or HTTP/3 connection. The fields
// above mu belong to the client's goroutine.
type client struct {
	engine *Engine
	conn   *rawconn.Conn   // replaced under mu, before the first request
	cutoff context.Context // ends when the grace period of a shutdown is over

	ip            []byte         // the client's address as text
	from          netip.AddrPort // invalid if unknown
	trusted       bool           // the client is a trusted proxy
	listener      *exchange.Listener
	secure        bool       // the client uses TLS
	isStream      bool       // conn is a stream of HTTP/2 or HTTP/3
	first         bool       // no request has been served yet
	offloaded     bool       // an event loop has taken over the connection
	early         []byte     // input that was read before this engine got the client
	buf           lazyBuffer // read buffer
	*requestState            // nil while idle

	// mu guards the fields below.
	mu              sync.Mutex
	betweenRequests bool           // the goroutine is in waitForRequest
	waitingFor      waitReason     // what the proxy is waiting for the client to do
	roundsWaited    int            // eviction rounds during which the proxy has been waiting
	backend         *upstream.Conn // the backend connection of the current request
	cancelled       atomic.Bool    // the client has cancelled the request
	cancelWait      func()         // cancels the wait for a slot or a connection; may be nil
}

// newClient returns the client for conn, which was accepted on the listener on. early holds the
// bytes that have already been read from conn.
func newClient(e *Engine, conn net.Conn, early []byte, on *exchange.Listener) *client {
	c := &client{engine: e, conn: rawconn.New(conn), cutoff: e.cutoff, listener: on, first: true, secure: isSecure(conn), early: early}
	c.setAddr(conn.RemoteAddr())
	return c
}

// setAddr sets the address that the client connects from.
func (c *client) setAddr(a net.Addr) {
	c.from = addrPort(a)
	if c.from.IsValid() {
		c.ip = c.from.Addr().AppendTo(nil)
		c.trusted = c.engine.cfg.Trusts(c.from.Addr())
	}
}

// serve serves requests until the connection ends.
func (c *client) serve() {
	if c.speaksHTTP2() {
		c.serveHTTP2(nil)
		return
	}
	p := c.early
	c.early = nil
	for {
		if len(p) == 0 {
			p = c.waitForRequest()
			if len(p) == 0 {
				return
			}
		}
		if !c.serveRequests(p) || c.isStream {
			return
		}
		p, c.first = nil, false
	}
}

// waitForRequest waits for the first bytes of a request without holding a buffer. It returns nil if
// the connection should be closed.
func (c *client) waitForRequest() []byte {
	c.mu.Lock()
	c.betweenRequests = true
	c.mu.Unlock()
	draining := c.engine.draining.Load() && !c.isStream
	if draining && !c.first {
		return nil
	}
	wait := c.engine.cfg.Timeouts.KeepAlive
	if c.first {
		wait = min(wait, c.engine.cfg.Timeouts.Headers)
	}
	if draining { // the connection was accepted just before the shutdown; its request is on the way
		wait = min(wait, exchange.ShutdownIdleGrace)
	}
	deadline := rawconn.Now().After(wait)
	for {
		n, err := c.conn.ReadLeased(&c.buf, deadline)
		if err != nil && !errors.Is(err, rawconn.ErrInterrupted) {
			return nil
		}
		c.mu.Lock()
		c.betweenRequests = false
		c.mu.Unlock()
		// A shutdown or an eviction has interrupted the read. The connection is closed if it has
		// nothing to read (Quiet). A request that has already arrived is still served: Resume
		// undoes the interruption, and the next iteration reads the request.
		if err != nil && c.conn.Quiet() {
			return nil
		}
		c.conn.Resume()
		if err == nil {
			return c.buf.b[:n]
		}
		deadline = rawconn.Now().After(time.Second)
	}
}

// closeIdle ends the connection if it is between requests.
func (c *client) closeIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.betweenRequests {
		c.conn.Interrupt()
	}
}

// abort resets the client connection and closes the backend connection, so that neither side
// mistakes the interruption for a proper end. Any goroutine may call it.
func (c *client) abort() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conn.Abort()
	if c.backend != nil {
		_ = c.backend.Close()
	}
	if c.cancelWait != nil {
		c.cancelWait()
	}
}

// waitContext returns a context for waiting for a backend slot or connection. The context ends when
// the client cancels its request or the grace period is over. The caller must call done after the
// wait.
func (c *client) waitContext() (ctx context.Context, done func()) {
	if !c.isStream { // only HTTP/2 and HTTP/3 report a cancellation
		return c.cutoff, func() {}
	}
	ctx, cancel := context.WithCancel(c.cutoff)
	setCancel := func(cancel func()) {
		c.mu.Lock()
		c.cancelWait = cancel
		c.mu.Unlock()
	}
	setCancel(cancel)
	if c.cancelled.Load() {
		cancel()
	}
	return ctx, func() { setCancel(nil); cancel() }
}

// setBackend records the backend connection, so that abort can close it. If abort has already run,
// setBackend closes the connection itself.
func (c *client) setBackend(backend *upstream.Conn) {
	c.mu.Lock()
	c.backend = backend
	c.mu.Unlock()
	if backend != nil && (c.cutoff.Err() != nil || c.cancelled.Load()) {
		_ = backend.Close()
	}
}

// bufSize is the size of one read.
const bufSize = 32 << 10

var buffers = sync.Pool{New: func() any { return (*[bufSize]byte)(make([]byte, bufSize)) }}

// lazyBuffer is a read buffer that is taken from the pool only when there is something to read. It
// implements rawconn.Lease.
type lazyBuffer struct{ b *[bufSize]byte }

// Take returns the buffer, taking one from the pool if necessary.
func (l *lazyBuffer) Take() []byte {
	if l.b == nil {
		l.b = buffers.Get().(*[bufSize]byte)
	}
	return l.b[:]
}

// read reads from conn into the buffer.
func (l *lazyBuffer) read(conn *rawconn.Conn, deadline rawconn.Instant) (int, error) {
	if l.b == nil {
		return conn.ReadLeased(l, deadline)
	}
	return conn.Read(l.b[:], deadline)
}

// Return puts the buffer back into the pool.
func (l *lazyBuffer) Return() {
	if l.b != nil {
		buffers.Put(l.b)
		l.b = nil
	}
}
