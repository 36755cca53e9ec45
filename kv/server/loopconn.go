package server

import (
	"errors"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"pingd/kv/blocking"
	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
	"pingd/kv/resp/session"
	"pingd/kv/spec"
)

// loopConn is a connection while an event loop serves it. It and its conn may be used only during a
// turn of that loop. A connection that joins a loop again gets a new loopConn.
type loopConn struct {
	*conn
	loop  *eventLoop
	raw   syscall.RawConn
	state loopState
	// identifies the connection in the poller's events: a generation in the upper 32 bits, the
	// index in loop.slots in the lower 32
	key uint64

	readable bool // the socket may have input that has not been read
	hungUp   bool // the client has stopped sending, so read until EOF

	uncontended int              // consecutive checks that found fewer than minConcurrency other clients busy
	request     *replica.Request // the batch in flight, or nil
	spare       *replica.Request // reused for the next batch
	start       time.Time        // when request was submitted
}

// loopState is the stage of a connection's stay in an event loop. The stages follow each other in
// this order.
type loopState uint8

const (
	// loopJoining means that the goroutine has given the connection up, but the loop has not yet
	// registered it with the poller.
	loopJoining loopState = iota
	// loopServing means that the loop serves the connection.
	loopServing
	// loopLeft means that a goroutine owns the connection again. The loop ignores late events for it.
	loopLeft
)

const (
	// defaultPassesToJoin is how many passes with only loop-safe commands a connection needs before it
	// joins a loop. Each time it has to leave the loop, it needs twice as many, up to maxPassesToJoin.
	defaultPassesToJoin = 3
	maxPassesToJoin     = 4096
	// minConcurrency is how many other clients must be waiting for the store for a loop to be faster
	// than goroutines.
	minConcurrency = 3
	// maxUncontended is the value of loopConn.uncontended at which a connection leaves the loop.
	maxUncontended = 200
	// maxLoopInput is the size of an incomplete command beyond which its connection leaves the loop.
	maxLoopInput = 64 << 10
)

// isLoopSafe reports whether an event loop may run a command, which requires that the command never
// waits for anything but the store.
func isLoopSafe(cmd *command) bool {
	if cmd.isData() {
		return !cmd.Is(spec.Blocking|spec.TakesToken) && cmd.Group != spec.GroupScripting
	}
	return cmd.mode&repliesEarly != 0 && cmd.Is(spec.ApplicationTraffic) // PING and ECHO
}

// suitsLoop reports whether the connection is in a state that an event loop can handle.
func (c *conn) suitsLoop() bool {
	switch {
	case !c.Authed, c.loginPending, c.reserved:
		return false // not a regular client yet
	case c.hasIdleDeadline, c.srv.live.timeout.Load() > 0:
		return false // a loop has no timers
	case c.ReadOnly, c.Mode != session.ReplyOn, c.multi.isOpen():
		return false // its commands take a special path
	case c.tracker.On(), c.monitoring.Load(), c.subs.Total() > 0, c.output.hadMessages():
		return false // another goroutine writes to the socket too
	}
	return !c.reader.Buffered() // the poller would not report input that has already been read
}

// joinLoop hands the connection to an event loop if it qualifies. If it returns true, the caller
// must no longer use c.
func (c *conn) joinLoop() bool {
	s := c.srv
	// joinScore counts up to 0 with each pass that a loop could have served.
	if len(s.loops) == 0 || c.joinScore < 0 || !c.suitsLoop() {
		return false
	}
	switch c.nc.(type) {
	case *net.TCPConn, *net.UnixConn:
	default:
		return false
	}
	raw, err := c.nc.(syscall.Conn).SyscallConn()
	if err != nil {
		return false
	}
	l := s.loops[int(c.ID)%len(s.loops)]
	lc := &loopConn{conn: c, loop: l, raw: raw}
	l.usedOnce.Do(func() { close(l.used) })
	l.conns.Add(1) // until the connection leaves the loop
	c.inLoop.Store(lc)
	l.post(loopEvent{conn: lc})
	return true
}

// join gives the connection a slot in the loop and registers it with the poller.
func (lc *loopConn) join() {
	l := lc.loop
	slot := len(l.slots)
	if n := len(l.freeSlots); n > 0 {
		slot, l.freeSlots = l.freeSlots[n-1], l.freeSlots[:n-1]
	} else {
		l.slots = append(l.slots, nil)
	}
	l.generation++
	lc.key = uint64(slot) | uint64(l.generation)<<32
	l.slots[slot] = lc
	lc.state = loopServing
	if lc.closing.Load() || l.poller.add(lc.raw, lc.key) != nil {
		lc.leave(nil)
	}
}

// detach removes the connection from the loop.
func (lc *loopConn) detach() {
	l := lc.loop
	l.poller.remove(lc.raw)
	slot := int(uint32(lc.key))
	l.slots[slot] = nil
	l.freeSlots = append(l.freeSlots, slot)
	lc.state = loopLeft
	lc.conn.inLoop.Store(nil)
}

// leave hands the connection to a new goroutine. That goroutine calls first, unless it is nil, and
// then continues the current pass.
func (lc *loopConn) leave(first func()) {
	lc.detach()
	// Leaving for lack of load is not the connection's fault, so it does not delay the next join.
	if lc.uncontended < maxUncontended {
		lc.passesToJoin = min(2*lc.passesToJoin, maxPassesToJoin)
	}
	lc.joinScore = -max(lc.passesToJoin, 1)
	go func() {
		defer lc.loop.conns.Done()
		lc.srv.runConn(lc.conn, first)
	}()
}

// readAvailable reads for the RESP parser without blocking.
func (lc *loopConn) readAvailable(p []byte) (int, error) {
	if !lc.readable {
		return 0, errWouldBlock
	}
	n, err := lc.loop.socketIO.do(lc.raw, lc.loop.socketIO.read, p)
	// A short read has emptied the socket. After a hangup no further event comes, so reading
	// continues until EOF.
	lc.readable = n == len(p) || (lc.hungUp && err != errWouldBlock)
	lc.srv.stats.bytesIn.Add(int64(n))
	lc.input.bytes += int64(n)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// serve dispatches the commands that have arrived, and submits their batch or writes their replies.
func (lc *loopConn) serve() {
	if lc.request != nil { // handleReplies calls serve again
		return
	}
	b := &lc.batch
	// Dispatch all buffered commands, but read from the socket only while the pass is still empty.
	for lc.reader.Buffered() || len(b.cmds)+len(lc.Out) == 0 {
		if !lc.reader.Buffered() {
			err := lc.reader.Fill()
			switch {
			case err == errWouldBlock && lc.input.bytes <= maxLoopInput:
				return
			case err != nil:
				lc.leave(nil) // the goroutine reads again and handles the error or the large command
				return
			}
			continue
		}
		args := lc.reader.Peek()
		cmd := lc.srv.table.lookup(spec.Find(args))
		if cmd == nil || !cmd.loopSafe || len(lc.Out) > maxPassReplyBytes {
			lc.leave(nil)
			return
		}
		// dispatch would run the batch, and so block, if it is full or if the first write follows reads.
		writeAfterReads := cmd.Writes() && !b.writes && len(b.cmds) > 0
		if b.full() || writeAfterReads {
			break
		}
		args, _ = lc.reader.ReadCommand()
		lc.dispatch(args)
		if lc.quit {
			lc.leave(nil)
			return
		}
	}
	if len(b.cmds) == 0 {
		lc.writeReplies()
		return
	}
	lc.submitBatch()
}

// submitBatch queues the batch for the store. If running the batch might block, the connection
// leaves the loop instead.
func (lc *loopConn) submitBatch() {
	b := &lc.batch
	paused, _ := lc.srv.pause.remaining(b.writes)
	mayServeBlocked := b.writes && lc.srv.blocking.BlockedPops() > 0 && b.mayAddElements()
	mayBeLarge := !b.writes && lc.mayReadLarge()
	if paused > 0 || mayServeBlocked || mayBeLarge {
		lc.leave(nil)
		return
	}
	req := lc.spare
	if req == nil {
		req = lc.newRequest()
	}
	b.replies.Reset()
	b.replies.ReadLimit = maxUnchargedReplies
	req.Cmds, req.Replies = b.cmds, b.replies
	req.Err = nil
	lc.request, lc.spare = req, nil
	lc.start = time.Now()
	lc.loop.requests = append(lc.loop.requests, req)
	lc.recordConcurrency(lc.srv.running.Add(1) - 1)
}

func (lc *loopConn) newRequest() *replica.Request {
	return &replica.Request{Done: func(q *replica.Request) { lc.loop.post(loopEvent{conn: lc, request: q}) }}
}

// recordConcurrency records how many other clients are waiting for the store. It is called at the
// start and at the end of each request.
func (lc *loopConn) recordConcurrency(others int64) {
	lc.uncontended++
	if others >= minConcurrency {
		lc.uncontended = 0
	}
}

// handleReplies continues the pass after the store has completed the request.
func (lc *loopConn) handleReplies() {
	b, req := &lc.batch, lc.request
	took := time.Since(lc.start)
	b.replies, req.Replies = req.Replies, engine.Replies{}
	lc.request, lc.spare = nil, req
	lc.recordConcurrency(lc.srv.running.Add(-1))
	if err := req.Err; err != nil {
		if p := (*replica.PanicError)(nil); errors.As(err, &p) {
			panic(p)
		}
		lc.failBatch(resp.ErrorText(err))
	} else if b.replies.Len() != len(b.cmds) {
		lc.failBatch(resp.ErrorText(errMissingReplies))
	}
	// The store has stopped the reads after the last write, because their replies are too large
	// (Cut). Running them again may have to wait for memory, which a loop must not do.
	if b.replies.Cut && b.writeEnd < len(b.cmds) {
		start := lc.start
		lc.leave(func() { lc.finishBatch(start, took) })
		return
	}
	lc.finishBatch(lc.start, took)
	if lc.reader.Buffered() && len(lc.Out) <= maxPassReplyBytes {
		lc.serve()
		return
	}
	lc.writeReplies()
}

// writeReplies ends a pass by writing its replies. Output that cannot be written without blocking
// is left to a goroutine.
//
// Afterwards the connection also leaves the loop if it is closing, needs an idle timeout, or has
// been uncontended for too long. The last reason does not apply if passesToJoin is 0, with which
// tests keep connections in the loop.
func (lc *loopConn) writeReplies() {
	lc.releaseCommands()
	lc.lastActive = time.Now()
	lc.updateInfo()
	out := lc.Out
	hardLimit := lc.srv.live.normalLimit.Load().Hard
	overLimit := hardLimit > 0 && int64(len(out)) > hardLimit
	if len(out) > maxReusedBuffer || overLimit || !lc.output.tryBeginSend() {
		lc.leave(nil)
		return
	}
	n, err := lc.loop.socketIO.do(lc.raw, lc.loop.socketIO.write, out)
	lc.srv.stats.bytesOut.Add(int64(n))
	// The socket is full or broken. A goroutine sends the rest.
	if n < len(out) {
		lc.Out = nil
		lc.leave(func() {
			if err == nil || err == errWouldBlock {
				err = lc.send(out[n:])
			}
			lc.output.endSend()
			lc.quit = err != nil
		})
		return
	}
	lc.output.endSend()
	lc.Out = out[:0]
	lacksLoad := lc.uncontended >= maxUncontended && lc.passesToJoin > 0
	switch {
	case lc.closing.Load(), lc.srv.live.timeout.Load() > 0, lacksLoad:
		lc.leave(nil)
	case lc.readable || lc.reader.Buffered():
		lc.loop.backlog = append(lc.loop.backlog, lc)
	}
}

// mayAddElements reports whether a command of the batch may add elements that a blocked client is
// waiting for.
func (b *batch) mayAddElements() bool {
	return slices.ContainsFunc(b.calls, func(cmd *command) bool { return blocking.MayAddElements(cmd.Command) })
}

// mayReadLarge reports whether a batch of reads may have large replies. A follower could find that
// out only by reading its own data, which may block, so on a follower the result is always true.
func (lc *loopConn) mayReadLarge() bool {
	return lc.batch.largestReply > maxUnchargedReplies || !lc.srv.cfg.Store.IsLeader()
}
