package perconn

import (
	"net"
	"sync/atomic"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// loopLane is the lane of a connection that event loops serve.
type loopLane struct {
	*lane
	on     *exchange.Listener
	closed atomic.Bool
}

// lend returns the lane for a connection of HTTP/2 that is offered to the event loops, or nil if there are too
// many.
func (e *Engine) lend(on *exchange.Listener) *loopLane {
	if !e.cfg.HTTP2.TryTake() {
		return nil
	}
	l := &loopLane{lane: newLane(e), on: on}
	l.leave = func() {}
	l.free = func() {
		l.under.Add(-1)
		l.own <- struct{}{}
		if l.closed.Load() {
			l.end()
		}
	}
	e.addLane(l.lane)
	return l
}

// takeBack undoes lend: the loops do not serve the connection.
func (l *loopLane) takeBack() {
	l.e.removeLane(l.lane)
	l.e.cfg.HTTP2.Cancel()
}

// OnEvict implements exchange.Lane.
func (l *loopLane) OnEvict(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leave = do
}

// Serve implements exchange.Lane.
func (l *loopLane) Serve(stream net.Conn, free func()) {
	e := l.e
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ended {
		go func() {
			_ = stream.Close()
			if free != nil {
				free()
			}
		}()
		return
	}
	e.wg.Go(func() {
		rawconn.GrowStack()
		e.serveStream(stream, l.lane, l.on, free)
	})
}

// Close implements exchange.Lane.
func (l *loopLane) Close() {
	l.e.removeLane(l.lane)
	l.closed.Store(true)
	l.end()
}

// end gives back the connection's slot, unless a request still uses it.
func (l *loopLane) end() {
	select {
	case <-l.own:
		l.e.cfg.HTTP2.Cancel()
		l.e.cfg.Gate.Leave()
	default:
	}
}
