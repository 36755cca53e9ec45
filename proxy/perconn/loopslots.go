package perconn

import (
	"net"
	"sync/atomic"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// loopSlots implements exchange.StreamSlots for an HTTP/2 connection that an event loop serves.
//
// The connection holds one slot of Config.Gate and one of Config.HTTP2, and lends them to one
// request at a time. The channel connSlot holds a token while no request uses them. Once the
// connection is closed, whoever takes that token frees both slots.
type loopSlots struct {
	*streamSlots
	listener *exchange.Listener
	closed   atomic.Bool
}

// newLoopSlots returns the slots for an HTTP/2 connection that is about to be offered to the event
// loops. It returns nil if the limit of Config.HTTP2 has been reached.
func (e *Engine) newLoopSlots(on *exchange.Listener) *loopSlots {
	if !e.cfg.HTTP2.TryTake() {
		return nil
	}
	l := &loopSlots{streamSlots: newStreamSlots(e), listener: on}
	l.shutdown = func() {}
	l.freeConnSlot = func() {
		l.active.Add(-1)
		l.connSlot <- struct{}{}
		if l.closed.Load() {
			l.freeConnSlotIfUnused()
		}
	}
	e.registerSlots(l.streamSlots)
	return l
}

// discard undoes newLoopSlots after the event loops have declined the connection.
func (l *loopSlots) discard() {
	l.engine.unregisterSlots(l.streamSlots)
	l.engine.cfg.HTTP2.Cancel()
}

// OnEvict implements exchange.StreamSlots.
func (l *loopSlots) OnEvict(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shutdown = do
}

// Serve implements exchange.StreamSlots.
func (l *loopSlots) Serve(stream net.Conn, free func()) {
	e := l.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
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
		e.serveStream(stream, l.streamSlots, l.listener, free)
	})
}

// Close implements exchange.StreamSlots.
func (l *loopSlots) Close() {
	l.engine.unregisterSlots(l.streamSlots)
	l.closed.Store(true)
	l.freeConnSlotIfUnused()
}

// freeConnSlotIfUnused frees the slots of the closed connection, unless a request still uses them.
// That request calls it again when it ends.
func (l *loopSlots) freeConnSlotIfUnused() {
	select {
	case <-l.connSlot:
		l.engine.cfg.HTTP2.Cancel()
		l.engine.cfg.Gate.Leave()
	default:
	}
}
