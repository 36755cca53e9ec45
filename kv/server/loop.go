package server

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"

	"pingd/kv/replica"
)

// eventLoop serves many connections without a goroutine for each. It works in turns. In a turn it
// reads from all connections that have input, submits their batches to the store together, and
// writes the replies that have arrived. A turn must never block, so the loop hands a connection
// back to a goroutine, in whatever state it is, as soon as serving it might block. See
// conn.joinLoop and loopConn.leave.
//
// Two goroutines run the turns, one at a time: run waits for input, and serveMailbox waits for
// events such as replies from the store.
type eventLoop struct {
	srv     *Server
	ctx     context.Context // the context of commands
	conns   *sync.WaitGroup // counts all connections of the server
	poller  *poller
	stopped chan struct{}

	used     chan struct{} // closed when the first connection joins
	usedOnce sync.Once

	mu sync.Mutex // held during a turn; guards the fields below
	// The poller reports a connection by its key: the index in slots in the lower 32 bits, and a
	// generation in the upper 32 bits, so that a late event cannot reach the next user of the slot.
	slots      []*loopConn // nil for a free slot
	freeSlots  []int
	generation uint32             // of the latest key
	requests   []*replica.Request // to be submitted to the store at the end of this turn
	backlog    []*loopConn        // connections with unprocessed input, for the next turn
	socketIO   *nonblockingIO

	// mailbox holds the events that other goroutines have posted.
	mailbox struct {
		sync.Mutex
		list   []loopEvent
		spare  []loopEvent   // the previous list, kept for reuse
		turn   bool          // a turn is running and will check list before it ends
		signal chan struct{} // capacity 1; wakes serveMailbox when an event arrives between turns
	}
}

// loopEvent is a message from another goroutine to an event loop.
type loopEvent struct {
	conn    *loopConn
	request *replica.Request // a request that the store has completed; nil if the connection is joining or closing
}

// errWouldBlock means that a socket has no input, or no room for output, at the moment.
var errWouldBlock = errors.New("not ready")

// newEventLoops creates Config.loops event loops, by default one for every two CPUs. On systems
// without a poller it creates none.
func newEventLoops(ctx context.Context, s *Server, conns *sync.WaitGroup) []*eventLoop {
	n := s.cfg.loops
	if n == 0 {
		n = max(1, runtime.GOMAXPROCS(0)/2)
	}
	var list []*eventLoop
	for range n {
		l := &eventLoop{srv: s, ctx: ctx, conns: conns, stopped: make(chan struct{}), used: make(chan struct{}), socketIO: newNonblockingIO()}
		p, err := newPoller(&l.mu)
		if err != nil {
			if !errors.Is(err, errors.ErrUnsupported) {
				s.log.Warn("could not create an event loop, clients are served by goroutines", "err", err)
			}
			break
		}
		l.poller = p
		l.mailbox.signal = make(chan struct{}, 1)
		list = append(list, l)
	}
	return list
}

// run serves input until stop is called. It uses the poller only after the first connection has
// joined, because a goroutine that waits in the kernel would stop fake time in tests, whose
// simulated connections never join.
func (l *eventLoop) run() {
	select {
	case <-l.used:
	case <-l.stopped:
		return
	}
	var wg sync.WaitGroup
	wg.Go(l.serveMailbox)
	cancelAbandon := context.AfterFunc(l.ctx, l.abandonRequests)
	defer cancelAbandon()
	for {
		// On success, wait returns with l.mu locked.
		n, err := l.poller.wait()
		if err != nil {
			break
		}
		l.runTurn(n)
		l.mu.Unlock()
	}
	wg.Wait()
}

// serveMailbox runs a turn whenever events are posted between turns.
func (l *eventLoop) serveMailbox() {
	for {
		select {
		case <-l.mailbox.signal:
			l.mu.Lock()
			l.runTurn(0 /* events of the poller */)
			l.mu.Unlock()
		case <-l.stopped:
			return
		}
	}
}

// stop makes run return. All connections must have left the loop.
func (l *eventLoop) stop() {
	close(l.stopped)
	l.poller.close()
}

// runTurn serves the connections of the poller's first n events, the backlog and all posted events.
// The caller holds l.mu.
func (l *eventLoop) runTurn(n int) {
	l.mailbox.Lock()
	l.mailbox.turn = true
	l.mailbox.Unlock()
	backlog := l.backlog
	l.backlog = nil
	for i := range n {
		key, hungUp := l.poller.event(i)
		if lc := l.findConn(key); lc != nil {
			lc.readable = true
			lc.hungUp = lc.hungUp || hungUp
			l.runStep(lc, lc.serve)
		}
	}
	for _, lc := range backlog {
		l.runStep(lc, lc.serve)
	}
	for {
		if len(l.requests) > 0 {
			l.srv.cfg.Store.Start(l.ctx, l.requests)
			clear(l.requests)
			l.requests = l.requests[:0]
		}
		list := l.takeEvents()
		if len(list) == 0 {
			break
		}
		for _, event := range list {
			l.handleEvent(event)
		}
	}
	if len(l.backlog) > 0 { // the backlog waits for the next turn, so that other connections get theirs first
		l.wake()
	}
}

// post passes an event to the loop. It is safe for concurrent use.
func (l *eventLoop) post(event loopEvent) {
	l.mailbox.Lock()
	l.mailbox.list = append(l.mailbox.list, event)
	wake := !l.mailbox.turn && len(l.mailbox.list) == 1
	l.mailbox.Unlock()
	if wake {
		l.wake()
	}
}

func (l *eventLoop) wake() {
	select {
	case l.mailbox.signal <- struct{}{}:
	default:
	}
}

// takeEvents removes and returns the posted events. If there are none, the caller must end the
// turn.
func (l *eventLoop) takeEvents() []loopEvent {
	l.mailbox.Lock()
	defer l.mailbox.Unlock()
	list := l.mailbox.list
	clear(l.mailbox.spare)
	l.mailbox.list, l.mailbox.spare = l.mailbox.spare[:0], list
	l.mailbox.turn = len(list) > 0
	return list
}

// handleEvent handles a posted event: the store has completed a request, a connection is joining
// the loop, or a connection is closing.
func (l *eventLoop) handleEvent(event loopEvent) {
	lc := event.conn
	switch {
	case lc.state == loopLeft:
	case event.request != nil:
		if event.request == lc.request { // otherwise abandonRequests has replaced it
			l.runStep(lc, lc.handleReplies)
		}
	case lc.state == loopJoining:
		l.runStep(lc, lc.join)
	case lc.request == nil:
		lc.leave(nil) // the connection is closing; with a request in flight, writeReplies notices that
	}
}

// runStep calls do, unless the connection has left the loop. A panic closes only this connection.
func (l *eventLoop) runStep(lc *loopConn, do func()) {
	defer func() {
		if p := recover(); p != nil {
			l.srv.reportPanic(lc.conn, p)
			// Server.running counts the request in flight, whose replies will never be handled.
			if lc.request != nil {
				l.srv.running.Add(-1)
			}
			if lc.state == loopLeft { // a goroutine owns the connection now
				return
			}
			lc.detach()
			go func() {
				defer l.conns.Done()
				l.srv.closeConn(lc.conn)
			}()
		}
	}()
	if lc.state != loopLeft {
		do()
	}
}

// abandonRequests fails the requests in flight when the stopping server no longer waits for them.
func (l *eventLoop) abandonRequests() {
	l.mu.Lock()
	var busy []*loopConn
	for _, lc := range l.slots {
		if lc != nil && lc.request != nil {
			busy = append(busy, lc)
		}
	}
	for _, lc := range busy {
		b := &lc.batch
		b.cmds = slices.Clone(b.cmds) // the store may still be reading the original
		lc.request = lc.newRequest()
		lc.request.Err = replica.ErrCanceled
		if b.writes {
			lc.request.Err = replica.ErrUncertain
		}
		l.post(loopEvent{conn: lc, request: lc.request})
	}
	l.mu.Unlock()
}

// findConn returns the connection with a key, or nil if it has left the loop.
func (l *eventLoop) findConn(key uint64) *loopConn {
	if at := int(uint32(key)); at < len(l.slots) && l.slots[at] != nil && l.slots[at].key == key {
		return l.slots[at]
	}
	return nil
}
