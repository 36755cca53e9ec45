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

// http2 serves an HTTP/2 connection from which early has been read. Each stream is a client of
// its own.
func (c *client) http2(early []byte) {
	if !c.e.cfg.HTTP2.TryTake() { // without TLS, or in the moment in which the limit was reached
		wait, cancel := context.WithTimeout(c.e.stopping, c.e.cfg.Queue)
		entered := c.e.cfg.HTTP2.Enter(wait.Done())
		cancel()
		if !entered {
			return
		}
	}
	defer c.e.cfg.HTTP2.Cancel()
	t := &c.e.cfg.Timeouts
	l, ctx := c.e.openLane()
	defer c.e.closeLane(l)
	http2.Serve(ctx, c.conn.Conn, early, http2.ServerConfig{
		Handle: func(conn net.Conn) { c.e.serveStream(conn, l, c.on, nil) }, First: t.Head, Idle: t.KeepAlive, Stall: t.Body,
	})
}

// serveStream serves the request of an HTTP/2 stream. leave gives back its slot; nil: it has none yet.
func (e *Engine) serveStream(conn net.Conn, l *lane, on *exchange.Listener, leave func()) {
	if leave == nil {
		leave = l.Take()
	}
	if leave == nil {
		began := rawconn.Now()
		var refused *http1.Error
		if leave, refused = l.await(conn); leave == nil {
			e.refuseStream(conn, began, refused)
			return
		}
	}
	defer leave()
	c := newClient(e, conn, nil, on)
	c.stream = true
	l.add(c)
	defer func() {
		l.remove(c)
		if r := recover(); r != nil {
			e.log.Error("panic while serving a request", "panic", r, "stack", string(debug.Stack()))
		}
		_ = c.conn.Close()
		c.abandon()
	}()
	onGone(conn, func() { c.cancelled.Store(true); c.cut() })
	c.serve()
}

// onGone sets the function that is called once the client has canceled the request.
func onGone(conn net.Conn, do func()) {
	if s, ok := conn.(interface{ OnGone(func()) }); ok {
		s.OnGone(do)
	}
}

// lane has the slots of the Gate for the requests of one connection of HTTP/2 or 3. One request uses the
// slot of the connection, each further one takes its own. At the Gate they wait one at a time, so
// that a client with many requests is served no sooner than others.
type lane struct {
	e    *Engine
	own  chan struct{} // capacity 1: the connection's slot, while no request uses it
	turn chan struct{} // capacity 1: held by the request that waits at the Gate
	free func()        // gives back own
	less func()        // gives back the slots of a further request

	under   atomic.Int64 // requests that have a slot
	dawdled int          // how often makeRoom has found it without a request

	mu      sync.Mutex
	leave   func() // ends the connection once its requests have ended
	streams map[*client]struct{}
}

func (l *lane) add(c *client) {
	l.mu.Lock()
	l.streams[c] = struct{}{}
	l.mu.Unlock()
}

func (l *lane) remove(c *client) {
	l.mu.Lock()
	delete(l.streams, c)
	l.mu.Unlock()
}

func (l *lane) each(do func(*client)) {
	l.mu.Lock()
	all := slices.Collect(maps.Keys(l.streams))
	l.mu.Unlock()
	for _, c := range all {
		do(c)
	}
}

// openLane returns the lane of a new connection, and the context with which it has to end. Close it with closeLane.
func (e *Engine) openLane() (*lane, context.Context) {
	l := newLane(e)
	ctx, leave := context.WithCancel(e.stopping)
	l.leave = leave
	e.addLane(l)
	return l, ctx
}

func (e *Engine) closeLane(l *lane) {
	l.leave()
	e.removeLane(l)
}

func (e *Engine) addLane(l *lane) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lanes[l] = struct{}{}
}

func (e *Engine) removeLane(l *lane) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.lanes, l)
}

func newLane(e *Engine) *lane {
	l := &lane{e: e, own: make(chan struct{}, 1), turn: make(chan struct{}, 1), streams: map[*client]struct{}{}}
	l.own <- struct{}{}
	l.free = func() { l.under.Add(-1); l.own <- struct{}{} }
	l.less = func() { l.under.Add(-1); e.cfg.Gate.Leave(); e.cfg.HTTP2.Cancel() }
	return l
}

// Take takes a free slot for a request and returns the function that gives it back, or nil if
// there is none.
func (l *lane) Take() (leave func()) {
	select {
	case <-l.own:
		l.under.Add(1)
		return l.free
	default:
	}
	if cfg := &l.e.cfg; cfg.HTTP2.TryTake() {
		if cfg.Gate.TryTake() {
			cfg.Gate.CountRequest()
			l.under.Add(1)
			return l.less
		}
		cfg.HTTP2.Cancel()
	}
	return nil
}

// await waits for a slot. If the request gets none it returns the reason, nil for a client that
// has canceled it. Requests that wait take memory, so that too many are refused at once.
func (l *lane) await(conn net.Conn) (leave func(), refused *http1.Error) {
	defer func() {
		if leave != nil {
			l.under.Add(1)
		}
	}()
	gate, waiting := l.e.cfg.Gate, &l.e.waiting
	defer waiting.Add(-1)
	if waiting.Add(1) > gate.Stats().Limit {
		return nil, exchange.ErrCrowded
	}
	gone := make(chan struct{})
	onGone(conn, func() { close(gone) })
	late := time.NewTimer(l.e.cfg.Queue)
	defer late.Stop()
	select {
	case <-l.own:
		return l.free, nil
	case l.turn <- struct{}{}:
	case <-gone:
		return nil, nil
	case <-late.C:
		return nil, exchange.ErrCrowded
	}
	defer func() { <-l.turn }()
	for _, g := range []*exchange.Gate{l.e.cfg.HTTP2, gate} {
		turn := g.Queue()
		if turn == nil {
			continue
		}
		select {
		case <-turn:
			continue
		case <-l.own:
			leave = l.free
		case <-gone:
		case <-late.C:
			refused = exchange.ErrCrowded
		}
		g.LeaveQueue(turn)
		if g == gate {
			l.e.cfg.HTTP2.Cancel()
		}
		return leave, refused
	}
	gate.CountRequest()
	return l.less, nil
}

// refuseStream answers a request that gets no slot, without waiting for the client; nil if the
// client has canceled it.
func (e *Engine) refuseStream(conn net.Conn, began rawconn.Instant, refused *http1.Error) {
	defer func() { _ = conn.Close() }()
	now := rawconn.Now()
	r := exchange.Record{Start: began, Done: now, HTTP2: true, HTTP3: overHTTP3(conn), Secure: isSecure(conn), End: exchange.EndClientGone}
	if from := address(conn.RemoteAddr()); from.IsValid() {
		r.Client = from.Addr().AppendTo(nil)
	}
	if refused != nil {
		r.Status, r.End = refused.Status, refused.Reason
		e.cfg.Gate.CountOwnResponse(r.Status)
		_ = conn.SetDeadline(time.Now())
		var head lease
		defer head.Return()
		n, _ := conn.Read(head.Take()) // it has come already
		p := head.b[:n]
		var req http1.Request
		req.Reset(e.cfg.Limits)
		if size, err := req.Parse(p); size > 0 && err == nil {
			r.Method, r.Target, r.Host = req.MethodBytes(p), req.Target(p), req.Host(p)
		}
		a := exchange.OwnResponse{Status: r.Status, Reason: r.End, Date: new(exchange.DateCache).At(now), Minor: 1, Head: req.Method == http1.HEAD, Page: e.cfg.Pages.For(refused, nil)}
		_, _ = conn.Write(a.Append(nil))
	}
	if e.cfg.Record != nil {
		e.cfg.Record(&r)
	}
}
