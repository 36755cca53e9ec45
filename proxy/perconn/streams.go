package perconn

import (
	"context"
	"maps"
	"net"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/http1"
	"pingd/proxy/http2"
	"pingd/proxy/rawconn"
)

// serveHTTP2 serves an HTTP/2 connection from which early has already been read. Each stream
// becomes a separate client.
func (c *client) serveHTTP2(early []byte) {
	// At the limit, HTTP/2 is no longer offered in TLS handshakes. A client can still get here
	// without TLS, or if the limit was reached during its handshake.
	if !c.engine.cfg.HTTP2.TryTake() {
		wait, cancel := context.WithTimeout(c.engine.stopping, c.engine.cfg.Queue)
		entered := c.engine.cfg.HTTP2.Enter(wait.Done())
		cancel()
		if !entered {
			return
		}
	}
	defer c.engine.cfg.HTTP2.Cancel()
	timeouts := &c.engine.cfg.Timeouts
	slots, ctx := c.engine.openSlots()
	defer c.engine.closeSlots(slots)
	http2.Serve(ctx, c.conn.Conn, early, http2.ServerConfig{
		Handle: func(conn net.Conn) { c.engine.serveStream(conn, slots, c.listener, nil) }, FirstRequestTimeout: timeouts.Headers, IdleTimeout: timeouts.KeepAlive, WriteTimeout: timeouts.Body,
	})
}

// serveStream serves the request on an HTTP/2 or HTTP/3 stream. free frees the request's slot. If
// free is nil, the request has to get a slot first.
func (e *Engine) serveStream(conn net.Conn, slots *streamSlots, on *exchange.Listener, free func()) {
	if free == nil {
		free = slots.Take()
	}
	if free == nil {
		began := rawconn.Now()
		var refused *http1.Error
		free, refused = slots.waitForSlot(conn)
		if free == nil {
			e.refuseStream(conn, began, refused)
			return
		}
	}
	defer free()
	c := newClient(e, conn, nil, on)
	c.isStream = true
	slots.add(c)
	defer func() {
		slots.remove(c)
		if r := recover(); r != nil {
			e.log.Error("panic while serving a request", "panic", r, "stack", string(debug.Stack()))
		}
		_ = c.conn.Close()
		c.cleanUpAfterPanic()
	}()
	onGone(conn, func() { c.cancelled.Store(true); c.abort() })
	c.serve()
}

// onGone sets the function that is called once the client has canceled the request.
func onGone(conn net.Conn, do func()) {
	if s, ok := conn.(interface{ OnGone(func()) }); ok {
		s.OnGone(do)
	}
}

// streamSlots hands out slots of the Gate to the requests of one HTTP/2 or HTTP/3 connection. One
// request uses the slot of the connection, and each additional request takes its own. Only one
// request of the connection waits at the Gate at a time, so a client with many requests gets no
// advantage over other clients.
//
// The connection and each additional request also need a slot of cfg.HTTP2, a second gate that
// exists because they use much more memory than HTTP/1. A gate's Cancel frees a slot. Leave does
// the same for a slot that was counted with CountRequest.
type streamSlots struct {
	engine        *Engine
	connSlot      chan struct{} // capacity 1; holds a token while no request uses the connection's slot
	gateTurn      chan struct{} // capacity 1; filled by the request that is waiting at the Gate
	freeConnSlot  func()        // puts the token back into connSlot
	freeExtraSlot func()        // frees the slots of an additional request

	active     atomic.Int64 // requests that hold a slot
	idleRounds int          // consecutive eviction rounds that found no request

	// mu guards the fields below.
	mu       sync.Mutex
	shutdown func() // closes the connection once its requests have finished
	streams  map[*client]struct{}
}

func (slots *streamSlots) add(c *client) {
	slots.mu.Lock()
	slots.streams[c] = struct{}{}
	slots.mu.Unlock()
}

func (slots *streamSlots) remove(c *client) {
	slots.mu.Lock()
	delete(slots.streams, c)
	slots.mu.Unlock()
}

func (slots *streamSlots) each(do func(*client)) {
	slots.mu.Lock()
	all := slices.Collect(maps.Keys(slots.streams))
	slots.mu.Unlock()
	for _, c := range all {
		do(c)
	}
}

// openSlots returns the slots of a new connection, and a context that ends when the connection
// should shut down. The caller must call closeSlots.
func (e *Engine) openSlots() (*streamSlots, context.Context) {
	slots := newStreamSlots(e)
	ctx, shutdown := context.WithCancel(e.stopping)
	slots.shutdown = shutdown
	e.registerSlots(slots)
	return slots, ctx
}

func (e *Engine) closeSlots(slots *streamSlots) {
	slots.shutdown()
	e.unregisterSlots(slots)
}

func (e *Engine) registerSlots(slots *streamSlots) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.multiplexed[slots] = struct{}{}
}

func (e *Engine) unregisterSlots(slots *streamSlots) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.multiplexed, slots)
}

func newStreamSlots(e *Engine) *streamSlots {
	slots := &streamSlots{engine: e, connSlot: make(chan struct{}, 1), gateTurn: make(chan struct{}, 1), streams: map[*client]struct{}{}}
	slots.connSlot <- struct{}{}
	slots.freeConnSlot = func() { slots.active.Add(-1); slots.connSlot <- struct{}{} }
	slots.freeExtraSlot = func() { slots.active.Add(-1); e.cfg.Gate.Leave(); e.cfg.HTTP2.Cancel() }
	return slots
}

// Take takes a free slot for a request and returns the function that frees it. It returns nil if no
// slot is free.
func (slots *streamSlots) Take() (free func()) {
	select {
	case <-slots.connSlot:
		slots.active.Add(1)
		return slots.freeConnSlot
	default:
	}
	if cfg := &slots.engine.cfg; cfg.HTTP2.TryTake() {
		if cfg.Gate.TryTake() {
			cfg.Gate.CountRequest()
			slots.active.Add(1)
			return slots.freeExtraSlot
		}
		cfg.HTTP2.Cancel()
	}
	return nil
}

// waitForSlot waits for a slot and returns the function that frees it. If the request gets no slot,
// free is nil, and refused is the response to send, or nil if the client has canceled the request.
// Waiting requests use memory, so a request is refused at once if too many are waiting.
func (slots *streamSlots) waitForSlot(conn net.Conn) (free func(), refused *http1.Error) {
	defer func() {
		if free != nil {
			slots.active.Add(1)
		}
	}()
	gate, waiting := slots.engine.cfg.Gate, &slots.engine.waitingStreams
	defer waiting.Add(-1)
	if waiting.Add(1) > gate.Stats().Limit {
		return nil, exchange.ErrCrowded
	}
	gone := make(chan struct{})
	onGone(conn, func() { close(gone) })
	timeout := time.NewTimer(slots.engine.cfg.Queue)
	defer timeout.Stop()
	select {
	case <-slots.connSlot:
		return slots.freeConnSlot, nil
	case slots.gateTurn <- struct{}{}:
	case <-gone:
		return nil, nil
	case <-timeout.C:
		return nil, exchange.ErrCrowded
	}
	defer func() { <-slots.gateTurn }()
	// Take a slot of both limits in turn. The connection's own slot may become free in the meantime.
	for _, g := range []*exchange.Gate{slots.engine.cfg.HTTP2, gate} {
		turn := g.Queue()
		if turn == nil {
			continue
		}
		select {
		case <-turn:
			continue
		case <-slots.connSlot:
			free = slots.freeConnSlot
		case <-gone:
		case <-timeout.C:
			refused = exchange.ErrCrowded
		}
		g.LeaveQueue(turn)
		if g == gate { // the slot of the first limit has already been taken
			slots.engine.cfg.HTTP2.Cancel()
		}
		return free, refused
	}
	gate.CountRequest()
	return slots.freeExtraSlot, nil
}

// refuseStream responds to a request that got no slot and records it, without waiting for the
// client. refused is nil if the client has canceled the request.
func (e *Engine) refuseStream(conn net.Conn, began rawconn.Instant, refused *http1.Error) {
	defer func() { _ = conn.Close() }()
	now := rawconn.Now()
	record := exchange.Record{Start: began, Done: now, HTTP2: true, HTTP3: overHTTP3(conn), Secure: isSecure(conn), End: exchange.EndClientGone}
	if from := addrPort(conn.RemoteAddr()); from.IsValid() {
		record.Client = from.Addr().AppendTo(nil)
	}
	if refused != nil {
		record.Status, record.End = refused.Status, refused.Reason
		e.cfg.Gate.CountOwnResponse(record.Status)
		_ = conn.SetDeadline(time.Now())
		var buf lazyBuffer
		defer buf.Return()
		n, _ := conn.Read(buf.Take()) // the request headers have already arrived
		p := buf.b[:n]
		var req http1.Request
		req.Reset(e.cfg.Limits)
		if size, err := req.Parse(p); size > 0 && err == nil {
			record.Method, record.Target, record.Host = req.MethodBytes(p), req.Target(p), req.Host(p)
		}
		response := exchange.OwnResponse{
			Status: record.Status, Reason: record.End, Date: new(exchange.DateCache).At(now), Minor: 1,
			OmitBody: req.Method == http1.HEAD, Page: e.cfg.Pages.For(refused, nil),
		}
		_, _ = conn.Write(response.Append(nil))
	}
	if e.cfg.Record != nil {
		e.cfg.Record(&record)
	}
}
