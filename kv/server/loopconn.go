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
	key   uint64 // identifies the connection in the poller's events; see eventLoop.slots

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
	m := &loopConn{conn: c, loop: l, raw: raw}
	l.usedOnce.Do(func() { close(l.used) })
	l.conns.Add(1) // until the connection leaves the loop
	c.inLoop.Store(m)
	l.post(loopEvent{conn: m})
	return true
}

// join gives the connection a slot in the loop and registers it with the poller.
func (m *loopConn) join() {
	l := m.loop
	slot := len(l.slots)
	if n := len(l.freeSlots); n > 0 {
		slot, l.freeSlots = l.freeSlots[n-1], l.freeSlots[:n-1]
	} else {
		l.slots = append(l.slots, nil)
	}
	l.generation++
	m.key = uint64(slot) | uint64(l.generation)<<32
	l.slots[slot] = m
	m.state = loopServing
	if m.closing.Load() || l.poller.add(m.raw, m.key) != nil {
		m.leave(nil)
	}
}

// detach removes the connection from the loop.
func (m *loopConn) detach() {
	l := m.loop
	l.poller.remove(m.raw)
	slot := int(uint32(m.key))
	l.slots[slot] = nil
	l.freeSlots = append(l.freeSlots, slot)
	m.state = loopLeft
	m.conn.inLoop.Store(nil)
}

// leave hands the connection to a new goroutine. That goroutine calls first, unless it is nil, and
// then continues the current pass.
func (m *loopConn) leave(first func()) {
	m.detach()
	// Leaving for lack of load is not the connection's fault, so it does not delay the next join.
	if m.uncontended < maxUncontended {
		m.passesToJoin = min(2*m.passesToJoin, maxPassesToJoin)
	}
	m.joinScore = -max(m.passesToJoin, 1)
	go func() {
		defer m.loop.conns.Done()
		m.srv.runConn(m.conn, first)
	}()
}

// readAvailable reads for the RESP parser without blocking.
func (m *loopConn) readAvailable(p []byte) (int, error) {
	if !m.readable {
		return 0, errWouldBlock
	}
	n, err := m.loop.socketIO.do(m.raw, m.loop.socketIO.read, p)
	m.readable = n == len(p) || (m.hungUp && err != errWouldBlock)
	m.srv.stats.bytesIn.Add(int64(n))
	m.input.bytes += int64(n)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// serve dispatches the commands that have arrived, and submits their batch or writes their replies.
func (m *loopConn) serve() {
	if m.request != nil { // handleReplies calls serve again
		return
	}
	b := &m.batch
	for m.reader.Buffered() || len(b.cmds)+len(m.Out) == 0 {
		if !m.reader.Buffered() {
			err := m.reader.Fill()
			switch {
			case err == errWouldBlock && m.input.bytes <= maxLoopInput:
				return
			case err != nil:
				m.leave(nil) // the goroutine reads again and handles the error or the large command
				return
			}
			continue
		}
		args := m.reader.Peek()
		cmd := m.srv.table.lookup(spec.Find(args))
		if cmd == nil || !cmd.loopSafe || len(m.Out) > maxPassReplyBytes {
			m.leave(nil)
			return
		}
		// dispatch would run the batch, and so block, if it is full or if the first write follows reads.
		writeAfterReads := cmd.Writes() && !b.writes && len(b.cmds) > 0
		if b.full() || writeAfterReads {
			break
		}
		args, _ = m.reader.ReadCommand()
		m.dispatch(args)
		if m.quit {
			m.leave(nil)
			return
		}
	}
	if len(b.cmds) == 0 {
		m.writeReplies()
		return
	}
	m.submitBatch()
}

// submitBatch queues the batch for the store. If running the batch might block, the connection
// leaves the loop instead.
func (m *loopConn) submitBatch() {
	b := &m.batch
	paused, _ := m.srv.pause.remaining(b.writes)
	mayServeBlocked := b.writes && m.srv.blocking.BlockedPops() > 0 && b.mayAddElements()
	mayBeLarge := !b.writes && m.mayReadLarge()
	if paused > 0 || mayServeBlocked || mayBeLarge {
		m.leave(nil)
		return
	}
	req := m.spare
	if req == nil {
		req = m.newRequest()
	}
	b.replies.Reset()
	b.replies.ReadLimit = maxUnchargedReplies
	req.Cmds, req.Replies = b.cmds, b.replies
	req.Err = nil
	m.request, m.spare = req, nil
	m.start = time.Now()
	m.loop.requests = append(m.loop.requests, req)
	m.recordConcurrency(m.srv.running.Add(1) - 1)
}

func (m *loopConn) newRequest() *replica.Request {
	return &replica.Request{Done: func(q *replica.Request) { m.loop.post(loopEvent{m, q}) }}
}

// recordConcurrency records how many other clients are waiting for the store. It is called at the
// start and at the end of each request.
func (m *loopConn) recordConcurrency(others int64) {
	m.uncontended++
	if others >= minConcurrency {
		m.uncontended = 0
	}
}

// handleReplies continues the pass after the store has completed the request.
func (m *loopConn) handleReplies() {
	b, req := &m.batch, m.request
	took := time.Since(m.start)
	b.replies, req.Replies = req.Replies, engine.Replies{}
	m.request, m.spare = nil, req
	m.recordConcurrency(m.srv.running.Add(-1))
	if err := req.Err; err != nil {
		if p := (*replica.PanicError)(nil); errors.As(err, &p) {
			panic(p)
		}
		m.failBatch(resp.ErrorText(err))
	} else if b.replies.Len() != len(b.cmds) {
		m.failBatch(resp.ErrorText(errMissingReplies))
	}
	// Repeating reads with large replies may have to wait for replyMemory.
	if b.replies.Cut && b.writeEnd < len(b.cmds) {
		start := m.start
		m.leave(func() { m.finishBatch(start, took) })
		return
	}
	m.finishBatch(m.start, took)
	if m.reader.Buffered() && len(m.Out) <= maxPassReplyBytes {
		m.serve()
		return
	}
	m.writeReplies()
}

// writeReplies ends a pass by writing its replies. Output that cannot be written without blocking
// is left to a goroutine.
func (m *loopConn) writeReplies() {
	m.releaseCommands()
	m.lastActive = time.Now()
	m.updateInfo()
	out := m.Out
	hardLimit := m.srv.live.normalLimit.Load().Hard
	overLimit := hardLimit > 0 && int64(len(out)) > hardLimit
	if len(out) > maxReusedBuffer || overLimit || !m.output.tryBeginSend() {
		m.leave(nil)
		return
	}
	n, err := m.loop.socketIO.do(m.raw, m.loop.socketIO.write, out)
	m.srv.stats.bytesOut.Add(int64(n))
	if n < len(out) {
		m.Out = nil
		m.leave(func() {
			if err == nil || err == errWouldBlock {
				err = m.send(out[n:])
			}
			m.output.endSend()
			m.quit = err != nil
		})
		return
	}
	m.output.endSend()
	m.Out = out[:0]
	switch {
	case m.closing.Load(), m.srv.live.timeout.Load() > 0, m.uncontended >= maxUncontended && m.passesToJoin > 0:
		m.leave(nil)
	case m.readable || m.reader.Buffered():
		m.loop.backlog = append(m.loop.backlog, m)
	}
}

// mayAddElements reports whether a command of the batch may add elements that a blocked client is
// waiting for.
func (b *batch) mayAddElements() bool {
	return slices.ContainsFunc(b.calls, func(cmd *command) bool { return blocking.MayAddElements(cmd.Command) })
}

// mayReadLarge reports whether a batch of reads may have large replies. A follower could find that
// out only by reading its own data, which may block, so on a follower the result is always true.
func (m *loopConn) mayReadLarge() bool {
	return m.batch.largestReply > maxUnchargedReplies || !m.srv.cfg.Store.IsLeader()
}
