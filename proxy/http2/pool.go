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
	// Dial makes a connection for HTTP/2 with prior knowledge.
	Dial func(context.Context) (net.Conn, error)
	// Idle is how long a connection without requests is kept (default 30s).
	Idle time.Duration
	// Stall is the time limit for each write (default 30s).
	Stall time.Duration
	// Spares limits the connections that are kept without requests (nil: no limit).
	Spares *rawconn.Spares
}

// Pool holds the connections to one server. Create it with NewPool. It is safe for
// concurrent use.
type Pool struct {
	cfg PoolConfig

	mu      sync.Mutex
	conns   []*serverConn
	dialing chan struct{} // closed when the connection attempt has ended
	closed  bool
	wg      sync.WaitGroup
}

// NewPool returns a Pool without connections.
func NewPool(cfg PoolConfig) *Pool {
	if cfg.Idle <= 0 {
		cfg.Idle = 30 * time.Second
	}
	if cfg.Stall <= 0 {
		cfg.Stall = 30 * time.Second
	}
	return &Pool{cfg: cfg}
}

// Dial returns a connection for one request: the caller speaks HTTP/1.1 on it, the server
// HTTP/2. It connects to the server only if no existing connection has a free stream.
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
				return c.stream(), nil
			}
		}
		wait := p.dialing
		if wait == nil {
			p.dialing = make(chan struct{})
			p.mu.Unlock()
			if err := p.grow(ctx); err != nil {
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

// grow adds a connection.
func (p *Pool) grow(ctx context.Context) error {
	c, err := p.connect(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.dialing)
	p.dialing = nil
	switch {
	case err != nil:
		return err
	case p.closed:
		c.end(net.ErrClosed)
		return net.ErrClosed
	}
	p.conns = append(p.conns, c)
	p.wg.Go(c.run)
	return nil
}

// connect makes a connection and waits for the server's settings, so that no request is
// lost on a server that does not speak HTTP/2.
func (p *Pool) connect(ctx context.Context) (*serverConn, error) {
	conn, err := p.cfg.Dial(ctx)
	if err != nil {
		return nil, err
	}
	c := &serverConn{connState: connState{conn: rawconn.New(conn), stall: p.cfg.Stall}, pool: p, busy: rawconn.Now()}
	c.m = newClientMachine((*responseEvents)(c))
	stop := context.AfterFunc(ctx, func() { c.conn.Interrupt() })
	c.flush()
	buf := readBuffers.Get().(*[readSize]byte)
	defer readBuffers.Put(buf)
	for err == nil && !c.m.HasSettings() {
		var n int
		if n, err = c.conn.Read(buf[:], 0); err == nil {
			err = c.take(buf[:n])
		}
	}
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		c.end(err)
		if errors.Is(err, rawconn.ErrInterrupted) {
			err = context.Cause(ctx)
		}
		return nil, fmt.Errorf("begin HTTP/2 with %s: %w", conn.RemoteAddr(), err)
	}
	return c, nil
}

// Retire closes each connection when its last request has ended, and makes no new ones.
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
			c.end(net.ErrClosed)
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
		c.end(net.ErrClosed)
	}
	p.wg.Wait()
}

// Conns returns the number of connections.
func (p *Pool) Conns() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.conns)
}

// serverConn is a connection to a server.
type serverConn struct {
	connState
	pool     *Pool
	reserved int             // streams in use
	spare    bool            // kept without requests: counts in Spares
	retired  bool            // gives out no more streams, and closes when reserved is 0
	lastRead atomic.Int64    // time of the last read
	busy     rawconn.Instant // when reserved became 0
}

// maxStreamsUsed bounds the streams of a connection, whatever the server allows: they are
// lost together, and they share one window.
const maxStreamsUsed = 100

// silenceLimit is the time without any data from the server after which a request that ends
// without a response also ends the connection: the server may have disappeared without
// closing it.
const silenceLimit = 250 * time.Millisecond

// maxHeads bounds the unread heads of a response.
const maxHeads = 256 << 10

// reserve reserves a stream, if the connection has a free one.
func (c *serverConn) reserve() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil || c.retired || !c.m.CanOpen() || uint32(c.reserved) >= min(c.m.Peer().Streams, maxStreamsUsed) {
		return false
	}
	c.reserved++
	c.free()
	return true
}

// free ends the keeping of a connection without requests. c.mu is held.
func (c *serverConn) free() {
	if c.spare {
		c.spare = false
		c.pool.cfg.Spares.Free(1)
	}
}

func (c *serverConn) stream() *stream {
	st := newStream(&c.connState, nil)
	st.client = true
	st.out.Begin(true, http1.GET)
	st.finished = func() {
		c.mu.Lock()
		if st.sentAt != 0 && rawconn.Instant(c.lastRead.Load()) < st.sentAt && rawconn.Now().Sub(st.sentAt) > silenceLimit {
			c.retired = true
		}
		if c.reserved--; c.reserved == 0 {
			c.busy = rawconn.Now()
			c.spare = c.err == nil && !c.retired && c.pool.cfg.Spares.Keep()
			c.retired = c.retired || !c.spare
		}
		over := c.reserved == 0 && c.retired
		c.mu.Unlock()
		if over {
			c.end(net.ErrClosed)
		}
	}
	return st
}

// run reads until the connection ends.
func (c *serverConn) run() {
	c.flush()
	buf := readBuffers.Get().(*[readSize]byte)
	defer readBuffers.Put(buf)
	for {
		n, err := c.conn.Read(buf[:], rawconn.Now().After(c.pool.cfg.Idle))
		if err == nil {
			c.lastRead.Store(int64(rawconn.Now()))
			err = c.take(buf[:n])
		} else if errors.Is(err, os.ErrDeadlineExceeded) && !c.expired() {
			continue
		}
		if err != nil {
			c.end(err)
			break
		}
	}
	c.mu.Lock()
	c.free()
	c.mu.Unlock()
	c.pool.mu.Lock()
	c.pool.conns = slices.DeleteFunc(c.pool.conns, func(x *serverConn) bool { return x == c })
	c.pool.mu.Unlock()
}

// expired reports whether the connection has been idle for too long. It then gives out no
// more streams.
func (c *serverConn) expired() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reserved > 0 || rawconn.Now().Sub(c.busy) < c.pool.cfg.Idle {
		return false
	}
	c.m.GoAway(true)
	return true
}

// responseEvents handles the events of a connection to a server. The connection's mu is
// held.
type responseEvents serverConn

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
	in, body, err := httpconv.AppendResponse(st.in, fields, end, st.head)
	if err != nil || tooLong {
		st.resetWith(codeProtocol)
		return
	}
	if len(in)-st.off > maxHeads { // interim responses are not bounded by a window
		st.resetWith(codeEnhanceYourCalm)
		return
	}
	st.in, st.body, st.ended = in, body, end
	st.wakeReader()
}

// Data implements handler.
func (r *responseEvents) Data(hs *streamState, p []byte, end bool) { r.addBody(hs, p, end) }

// Reset implements handler.
func (r *responseEvents) Reset(hs *streamState, _ errorCode) { streamReset(hs) }

// Window implements handler.
func (r *responseEvents) Window(hs *streamState) { r.window(hs) }

// GoAway ends the streams that the server will not answer.
func (r *responseEvents) GoAway(last uint32, _ errorCode) {
	for _, hs := range r.m.All() {
		if hs.ID > last {
			streamReset(hs)
		}
	}
	r.wakeWaiting() // streams that wait to open fail now
}
