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

// member is a connection that a loop serves. The turns of the loop own it, and its conn.
type member struct {
	*conn
	loop *loop
	raw  syscall.RawConn
	key  uint64 // 0: it has not joined yet

	ready bool // there may be input that was not read
	ended bool // the input has an end: read until it is seen
	left  bool

	alone   int              // passes in a row without others at the same time
	request *replica.Request // the commands under way, or nil
	spare   *replica.Request // for the next ones
	start   time.Time        // of request
}

const (
	// settledAfter is how many times in a row a client has to send nothing but ordinary commands
	// before a loop serves it. Each time that it leaves, it takes twice as many, up to mostSettled.
	settledAfter = 3
	mostSettled  = 4096
	// crowd is how many others have to wait for the store when a client joins a loop: for fewer it is
	// no faster than a goroutine. Who is served with fewer maxAlone times in a row leaves it.
	crowd    = 3
	maxAlone = 200
	// maxLoopInput is how many bytes of a command may arrive in a loop.
	maxLoopInput = 64 << 10
)

// ordinary reports whether a loop may run a command: it never waits for anything but the store.
func ordinary(cmd *command) bool {
	if cmd.isData() {
		return !cmd.Is(spec.Blocking|spec.TakesToken) && cmd.Group != spec.GroupScripting
	}
	return cmd.mode&atOnce != 0 && cmd.Is(spec.ApplicationTraffic) // PING and ECHO
}

// joinLoop gives the connection to a loop, if it has one and the client needs nothing that only a
// goroutine does. After that the caller must not use c.
func (c *conn) joinLoop() bool {
	s := c.srv
	if len(s.loops) == 0 || c.settled < 0 || c.limited || s.live.timeout.Load() > 0 ||
		!c.Authed || c.replaceable || c.forOperators || c.ReadOnly || c.Mode != session.ReplyOn ||
		c.multi.open || c.tracker.On() || c.monitoring.Load() || c.subs.Total() > 0 || c.output.hadMessages() || c.reader.Buffered() {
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
	m := &member{conn: c, loop: l, raw: raw}
	l.usedOnce.Do(func() { close(l.used) })
	l.conns.Add(1) // until it leaves
	c.member.Store(m)
	l.post(letter{to: m})
	return true
}

// join begins to serve the connection.
func (m *member) join() {
	l := m.loop
	at := len(l.places)
	if n := len(l.free); n > 0 {
		at, l.free = l.free[n-1], l.free[:n-1]
	} else {
		l.places = append(l.places, nil)
	}
	l.keys++
	m.key = uint64(at) | uint64(l.keys)<<32
	l.places[at] = m
	if m.closing.Load() || l.poller.add(m.raw, m.key) != nil {
		m.leave(nil)
	}
}

// forget removes the connection from the loop.
func (m *member) forget() {
	l := m.loop
	l.poller.remove(m.raw)
	at := int(uint32(m.key))
	l.places[at] = nil
	l.free = append(l.free, at)
	m.left = true
	m.conn.member.Store(nil)
}

// leave gives the connection to a goroutine, which calls first, unless it is nil, and goes on with
// what has been read.
func (m *member) leave(first func()) {
	m.forget()
	if m.alone < maxAlone {
		m.toSettle = min(2*m.toSettle, mostSettled)
	}
	m.settled = -max(m.toSettle, 1)
	go func() {
		defer m.loop.conns.Done()
		m.srv.goOn(m.conn, first)
	}()
}

// readNow reads for the parser what has arrived.
func (m *member) readNow(p []byte) (int, error) {
	if !m.ready {
		return 0, errLater
	}
	n, err := m.loop.io.do(m.raw, m.loop.io.read, p)
	m.ready = n == len(p) || m.ended && err != errLater
	m.srv.stats.bytesIn.Add(int64(n))
	m.input.bytes += int64(n)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// serve runs the commands that have arrived.
func (m *member) serve() {
	if m.request != nil { // after its replies
		return
	}
	b := &m.batch
	for m.reader.Buffered() || len(b.cmds)+len(m.Out) == 0 {
		if !m.reader.Buffered() {
			err := m.reader.Fill()
			switch {
			case err == errLater && m.input.bytes <= maxLoopInput:
				return
			case err != nil:
				m.leave(nil) // the goroutine finds the error again
				return
			}
			continue
		}
		args := m.reader.Peek()
		cmd := m.srv.table.of(spec.Find(args))
		if cmd == nil || !cmd.ordinary || len(m.Out) > maxPassOut {
			m.leave(nil)
			return
		}
		if b.full() || cmd.Writes() && !b.writes && len(b.cmds) > 0 {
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
		m.reply()
		return
	}
	m.run()
}

// run hands the batch to the store.
func (m *member) run() {
	b := &m.batch
	paused, _ := m.srv.pause.left(b.writes)
	if paused > 0 || b.writes && m.srv.blocking.BlockedPops() > 0 && b.supplies() || !b.writes && m.readsLong() {
		m.leave(nil)
		return
	}
	q := m.spare
	if q == nil {
		q = m.newRequest()
	}
	b.replies.Reset()
	b.replies.ReadLimit = smallReplies
	q.Cmds, q.Replies, q.Err = b.cmds, b.replies, nil
	m.request, m.spare, m.start = q, nil, time.Now()
	m.loop.starts = append(m.loop.starts, q)
	m.meet(m.srv.running.Add(1) - 1)
}

func (m *member) newRequest() *replica.Request {
	return &replica.Request{Done: func(q *replica.Request) { m.loop.post(letter{m, q}) }}
}

// meet notes how many others wait for the store, at the beginning and at the end of a request.
func (m *member) meet(others int64) {
	if m.alone++; others >= crowd {
		m.alone = 0
	}
}

// answered takes the replies of the store.
func (m *member) answered() {
	b, q, took := &m.batch, m.request, time.Since(m.start)
	b.replies, q.Replies = q.Replies, engine.Replies{}
	m.request, m.spare = nil, q
	m.meet(m.srv.running.Add(-1))
	if err := q.Err; err != nil {
		if p := (*replica.PanicError)(nil); errors.As(err, &p) {
			panic(p)
		}
		m.failBatch(resp.ErrorText(err))
	} else if b.replies.Len() != len(b.cmds) {
		m.failBatch(resp.ErrorText(errFewReplies))
	}
	if b.replies.Cut && b.last < len(b.cmds) {
		start := m.start
		m.leave(func() { m.finishBatch(start, took) })
		return
	}
	m.finishBatch(m.start, took)
	if m.reader.Buffered() && len(m.Out) <= maxPassOut {
		m.serve()
		return
	}
	m.reply()
}

// reply ends a pass: it writes the replies.
func (m *member) reply() {
	m.endCommands()
	m.lastActive = time.Now()
	m.updateInfo()
	out := m.Out
	hard := m.srv.live.normal.Load().Hard
	if len(out) > keptOut || hard > 0 && int64(len(out)) > hard || !m.output.begin() {
		m.leave(nil)
		return
	}
	n, err := m.loop.io.do(m.raw, m.loop.io.write, out)
	m.srv.stats.bytesOut.Add(int64(n))
	if n < len(out) {
		m.Out = nil
		m.leave(func() {
			if err == nil || err == errLater {
				err = m.send(out[n:])
			}
			m.output.end()
			m.quit = err != nil
		})
		return
	}
	m.output.end()
	m.Out = out[:0]
	switch {
	case m.closing.Load(), m.srv.live.timeout.Load() > 0, m.alone >= maxAlone && m.toSettle > 0:
		m.leave(nil)
	case m.ready || m.reader.Buffered():
		m.loop.again = append(m.loop.again, m)
	}
}

// supplies reports whether a command may add elements that a client waits for.
func (b *batch) supplies() bool {
	return slices.ContainsFunc(b.calls, func(cmd *command) bool { return blocking.MayAddElements(cmd.Command) })
}

// readsLong reports whether the replies of a batch of reads may be large. On a node that does not
// lead only the data tells, which a turn must not wait for.
func (m *member) readsLong() bool {
	return m.batch.largest > smallReplies || !m.srv.cfg.Store.IsLeader()
}
