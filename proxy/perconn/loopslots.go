package perconn

import (
	"net"
	"sync/atomic"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// loopSlots implements exchange.StreamSlots for an HTTP/2 connection that an event loop serves.
type loopSlots struct {
	*streamSlots
	on     *exchange.Listener
	closed atomic.Bool
}

// newLoopSlots returns the slots for an HTTP/2 connection that is about to be offered to the event
// loops. It returns nil if the limit of Config.HTTP2 has been reached.
func (e *Engine) newLoopSlots(on *exchange.Listener) *loopSlots {
	if !e.cfg.HTTP2.TryTake() {
		return nil
	}
	l := &loopSlots{streamSlots: newStreamSlots(e), on: on}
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
	l.e.unregisterSlots(l.streamSlots)
	l.e.cfg.HTTP2.Cancel()
}

// OnEvict implements exchange.StreamSlots.
func (l *loopSlots) OnEvict(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shutdown = do
}

// Serve implements exchange.StreamSlots.
func (l *loopSlots) Serve(stream net.Conn, free func()) {
	e := l.e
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
		e.serveStream(stream, l.streamSlots, l.on, free)
	})
}

// Close implements exchange.StreamSlots.
func (l *loopSlots) Close() {
	l.e.unregisterSlots(l.streamSlots)
	l.closed.Store(true)
	l.freeConnSlotIfUnused()
}

// freeConnSlotIfUnused frees the slots of the closed connection, unless a request still uses them.
// That request calls it again when it ends.
func (l *loopSlots) freeConnSlotIfUnused() {
	select {
	case <-l.connSlot:
		l.e.cfg.HTTP2.Cancel()
		l.e.cfg.Gate.Leave()
	default:
	}
}
