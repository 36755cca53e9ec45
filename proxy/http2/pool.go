package http2

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pingd/proxy/http1"
	"pingd/proxy/httpconv"
	"pingd/proxy/rawconn"
)

// PoolConfig configures a Pool. Dial is required.
type PoolConfig struct {
	// Dial opens a connection on which HTTP/2 can begin at once.
	Dial func(context.Context) (net.Conn, error)
	// IdleTimeout is how long a connection without requests is kept (default 30s).
	IdleTimeout time.Duration
	// WriteTimeout is the timeout for each write (default 30s).
	WriteTimeout time.Duration
	// Spares limits the number of connections without requests (nil: no limit).
	Spares *rawconn.Spares
}

// Pool holds the connections to one backend. Create it with NewPool. It is safe for
// concurrent use.
type Pool struct {
	cfg PoolConfig

	mu      sync.Mutex
	conns   []*backendConn
	dialing chan struct{} // not nil during a connection attempt, and closed at its end
	closed  bool
	wg      sync.WaitGroup
}

// NewPool returns a Pool without connections.
func NewPool(cfg PoolConfig) *Pool {
	if cfg.IdleTimeout <= 0 {
		cfg.IdleTimeout = 30 * time.Second
	}
	if cfg.WriteTimeout <= 0 {
		cfg.WriteTimeout = 30 * time.Second
	}
	return &Pool{cfg: cfg}
}

// Dial returns a stream for one request. The caller writes the request and reads the response as
// HTTP/1.1 text. Dial opens a new connection only if no existing connection has a free stream.
func (p *Pool) Dial(ctx context.Context) (net.Conn, error) {
	for {
		p.mu.Lock()
		if p.closed {
			p.mu.Unlock()
			return nil, net.ErrClosed
		}
		for _, c := range p.conns {
			if c.reserve() {
				p.mu.Unlock()
				return c.newRequestStream(), nil
			}
		}
		wait := p.dialing
		if wait == nil {
			p.dialing = make(chan struct{})
			p.mu.Unlock()
			if err := p.addConn(ctx); err != nil {
				return nil, err
			}
			continue
		}
		p.mu.Unlock()
		select {
		case <-wait:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// addConn opens a connection and adds it to the pool. The caller must have set p.dialing.
func (p *Pool) addConn(ctx context.Context) error {
	c, err := p.connect(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.dialing)
	p.dialing = nil
	switch {
	case err != nil:
		return err
	case p.closed:
		c.flushAndClose(net.ErrClosed)
		return net.ErrClosed
	}
	p.conns = append(p.conns, c)
	p.wg.Go(c.run)
	return nil
}

// connect opens a connection and waits for the backend's settings, so that no request is lost on a
// backend that does not speak HTTP/2.
func (p *Pool) connect(ctx context.Context) (*backendConn, error) {
	conn, err := p.cfg.Dial(ctx)
	if err != nil {
		return nil, err
	}
	c := &backendConn{connState: connState{conn: rawconn.New(conn), writeTimeout: p.cfg.WriteTimeout}, pool: p, idleSince: rawconn.Now()}
	c.machine = newClientMachine((*responseEvents)(c))
	stop := context.AfterFunc(ctx, func() { c.conn.Interrupt() })
	c.flush()
	buf := readBuffers.Get().(*[readSize]byte)
	defer readBuffers.Put(buf)
	for err == nil && !c.machine.HasSettings() {
		var n int
		n, err = c.conn.Read(buf[:], 0 /* no deadline */)
		if err == nil {
			err = c.receive(buf[:n])
		}
	}
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		c.flushAndClose(err)
		if errors.Is(err, rawconn.ErrInterrupted) {
			err = context.Cause(ctx)
		}
		return nil, fmt.Errorf("begin HTTP/2 with %s: %w", conn.RemoteAddr(), err)
	}
	return c, nil
}

// Retire closes each connection when its last request has ended, and opens no new connections.
func (p *Pool) Retire() {
	p.mu.Lock()
	p.closed = true
	conns := slices.Clone(p.conns)
	p.mu.Unlock()
	for _, c := range conns {
		c.mu.Lock()
		c.retired = true
		unused := c.reserved == 0
		c.mu.Unlock()
		if unused {
			c.flushAndClose(net.ErrClosed)
		}
	}
}

// Close closes all connections and waits for their goroutines.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	conns := slices.Clone(p.conns)
	p.mu.Unlock()
	for _, c := range conns {
		c.flushAndClose(net.ErrClosed)
	}
	p.wg.Wait()
}

// Conns returns the number of connections.
func (p *Pool) Conns() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.conns)
}

// backendConn is a connection to a backend, on which this side is the HTTP/2 client.
type backendConn struct {
	connState
	pool        *Pool
	reserved    int             // streams in use
	countedIdle bool            // the connection has no requests and is counted in PoolConfig.Spares
	retired     bool            // gives out no more streams, and closes when reserved is 0
	lastRead    atomic.Int64    // a rawconn.Instant
	idleSince   rawconn.Instant // when reserved became 0
}

// maxStreamsUsed limits the streams on one connection, even if the backend allows more. The streams
// of a connection fail together and share one window.
const maxStreamsUsed = 100

// silenceLimit detects a backend that has disappeared without closing the connection. If a request
// ends after this time and nothing at all has arrived since it was sent, the connection is retired.
const silenceLimit = 250 * time.Millisecond

// maxUnreadHeaders limits the response headers that a stream buffers, including interim responses.
const maxUnreadHeaders = 256 << 10

// reserve reserves a stream, if the connection has a free one.
func (c *backendConn) reserve() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	usable := c.err == nil && !c.retired && c.machine.CanOpenEventually()
	if !usable || uint32(c.reserved) >= min(c.machine.Peer().Streams, maxStreamsUsed) {
		return false
	}
	c.reserved++
	c.uncountIdle()
	return true
}

// uncountIdle releases the connection's reservation in PoolConfig.Spares, if it has one. c.mu must
// be held.
func (c *backendConn) uncountIdle() {
	if c.countedIdle {
		c.countedIdle = false
		c.pool.cfg.Spares.Free(1)
	}
}

// newRequestStream returns the stream for a reservation that reserve has made.
func (c *backendConn) newRequestStream() *stream {
	st := newStream(&c.connState, nil)
	st.isClient = true
	st.out.Begin(true /* request */, http1.GET)
	st.finished = func() {
		c.mu.Lock()
		nothingReceived := st.sentAt != 0 && rawconn.Instant(c.lastRead.Load()) < st.sentAt
		if nothingReceived && rawconn.Now().Sub(st.sentAt) > silenceLimit {
			c.retired = true
		}
		c.reserved--
		if c.reserved == 0 {
			c.idleSince = rawconn.Now()
			c.countedIdle = c.err == nil && !c.retired && c.pool.cfg.Spares.Keep()
			c.retired = c.retired || !c.countedIdle
		}
		shouldClose := c.reserved == 0 && c.retired
		c.mu.Unlock()
		if shouldClose {
			c.flushAndClose(net.ErrClosed)
		}
	}
	return st
}

// run reads until the connection ends.
func (c *backendConn) run() {
	c.flush()
	buf := readBuffers.Get().(*[readSize]byte)
	defer readBuffers.Put(buf)
	for {
		n, err := c.conn.Read(buf[:], rawconn.Now().After(c.pool.cfg.IdleTimeout))
		if err == nil {
			c.lastRead.Store(int64(rawconn.Now()))
			err = c.receive(buf[:n])
		} else if errors.Is(err, os.ErrDeadlineExceeded) && !c.retireIfIdle() {
			continue
		}
		if err != nil {
			c.flushAndClose(err)
			break
		}
	}
	c.mu.Lock()
	c.uncountIdle()
	c.mu.Unlock()
	c.pool.mu.Lock()
	c.pool.conns = slices.DeleteFunc(c.pool.conns, func(x *backendConn) bool { return x == c })
	c.pool.mu.Unlock()
}

// retireIfIdle reports whether the connection has been idle for too long. If so, it queues GOAWAY,
// and the connection gives out no more streams.
func (c *backendConn) retireIfIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reserved > 0 || rawconn.Now().Sub(c.idleSince) < c.pool.cfg.IdleTimeout {
		return false
	}
	c.machine.GoAway(RefuseNewStreams)
	return true
}

// responseEvents is the handler of a backendConn. Its methods are called with the connection's mu
// held.
type responseEvents backendConn

// Headers handles a response, or trailers.
func (r *responseEvents) Headers(hs *streamState, fields []headerField, end, tooLong bool) {
	st, ok := hs.Owner.(*stream)
	if !ok || st.lost || st.closed {
		return
	}
	if len(fields) == 0 || !fields[0].IsPseudo() {
		st.addTrailers(fields, end)
		return
	}
	in, body, err := httpconv.AppendResponse(st.in, fields, end, st.isHEAD)
	if err != nil || tooLong {
		st.resetWith(codeProtocol)
		return
	}
	if len(in)-st.inOffset > maxUnreadHeaders { // flow control does not limit interim responses
		st.resetWith(codeEnhanceYourCalm)
		return
	}
	st.in, st.body, st.inputEnded = in, body, end
	st.wakeReader()
}

// Data implements handler.
func (r *responseEvents) Data(hs *streamState, p []byte, end bool) { r.addBody(hs, p, end) }

// Reset implements handler.
func (r *responseEvents) Reset(hs *streamState, _ errorCode) { streamReset(hs) }

// Window implements handler.
func (r *responseEvents) Window(hs *streamState) { r.windowOpened(hs) }

// GoAway ends the streams that the backend will not process.
func (r *responseEvents) GoAway(last uint32, _ errorCode) {
	for _, hs := range r.machine.OpenStreams() {
		if hs.ID > last {
			streamReset(hs)
		}
	}
	r.wakeBlockedWriters() // requests that are waiting to open a stream fail now
}
