package server

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"

	"pingd/kv/replica"
)

// loop serves the clients that send ordinary commands, without a goroutine for each. In a turn it
// reads from all that have input, hands their commands to the store together, and writes the
// replies that have come. Everything that may wait is left to a goroutine, which gets the
// connection as it is, and may give it back: see member.leave and conn.joinLoop.
//
// Two goroutines take turns: one waits for input, the other one for replies.
type loop struct {
	srv     *Server
	ctx     context.Context // of commands
	conns   *sync.WaitGroup // all connections
	poller  *poller
	stopped chan struct{}

	used     chan struct{} // closed when the first connection joins
	usedOnce sync.Once

	mu     sync.Mutex // held during a turn
	places []*member  // by the lower half of their keys
	free   []int
	keys   uint32             // the upper half of the latest key
	starts []*replica.Request // for the store, at the end of this turn
	again  []*member          // have more input, for the next turn
	io     *transfer

	mail struct {
		sync.Mutex
		list   []letter
		spare  []letter
		turn   bool          // a turn is under way, which will look at list
		signal chan struct{} // of capacity 1: list has become ready between turns
	}
}

// letter is what other goroutines have for a loop.
type letter struct {
	to      *member
	request *replica.Request // has its replies; nil: the connection has come, or shall end
}

// errLater says that a connection has no input, or takes no output, at the moment.
var errLater = errors.New("not ready")

// newLoops returns as many loops as Config.loops demands, or one for two processors; none on systems
// without a poller.
func newLoops(ctx context.Context, s *Server, conns *sync.WaitGroup) []*loop {
	n := s.cfg.loops
	if n == 0 {
		n = max(1, runtime.GOMAXPROCS(0)/2)
	}
	var list []*loop
	for range n {
		l := &loop{srv: s, ctx: ctx, conns: conns, stopped: make(chan struct{}), used: make(chan struct{}), io: newTransfer()}
		p, err := newPoller(&l.mu)
		if err != nil {
			if !errors.Is(err, errors.ErrUnsupported) {
				s.log.Warn("could not make an event loop: each client has a goroutine", "err", err)
			}
			break
		}
		l.poller = p
		l.mail.signal = make(chan struct{}, 1)
		list = append(list, l)
	}
	return list
}

// run takes turns until stop. It uses the poller only after the first connection has joined: a goroutine
// that waits in the kernel would stop fake time in tests, whose simulated connections never join.
func (l *loop) run() {
	select {
	case <-l.used:
	case <-l.stopped:
		return
	}
	var wg sync.WaitGroup
	wg.Go(l.awaitReplies)
	ended := context.AfterFunc(l.ctx, l.abandon)
	defer ended()
	for {
		n, err := l.poller.wait()
		if err != nil {
			break
		}
		l.turn(n)
		l.mu.Unlock()
	}
	wg.Wait()
}

// awaitReplies takes turns when there are letters.
func (l *loop) awaitReplies() {
	for {
		select {
		case <-l.mail.signal:
			l.mu.Lock()
			l.turn(0)
			l.mu.Unlock()
		case <-l.stopped:
			return
		}
	}
}

// stop ends run. No connection may be left.
func (l *loop) stop() {
	close(l.stopped)
	l.poller.close()
}

// turn serves the connections of n events of the poller, and all letters. mu is held.
func (l *loop) turn(n int) {
	l.mail.Lock()
	l.mail.turn = true
	l.mail.Unlock()
	again := l.again
	l.again = nil
	for i := range n {
		key, ended := l.poller.event(i)
		if m := l.find(key); m != nil {
			m.ready, m.ended = true, m.ended || ended
			l.step(m, m.serve)
		}
	}
	for _, m := range again {
		l.step(m, m.serve)
	}
	for {
		if len(l.starts) > 0 {
			l.srv.cfg.Store.Start(l.ctx, l.starts)
			clear(l.starts)
			l.starts = l.starts[:0]
		}
		list := l.letters()
		if len(list) == 0 {
			break
		}
		for _, x := range list {
			l.open(x)
		}
	}
	if len(l.again) > 0 { // others first
		l.signal()
	}
}

// post passes a letter to the loop. Safe for concurrent use.
func (l *loop) post(x letter) {
	l.mail.Lock()
	l.mail.list = append(l.mail.list, x)
	wake := !l.mail.turn && len(l.mail.list) == 1
	l.mail.Unlock()
	if wake {
		l.signal()
	}
}

func (l *loop) signal() {
	select {
	case l.mail.signal <- struct{}{}:
	default:
	}
}

// letters returns what was posted. If that is nothing, the turn has to end.
func (l *loop) letters() []letter {
	l.mail.Lock()
	defer l.mail.Unlock()
	list := l.mail.list
	clear(l.mail.spare)
	l.mail.list, l.mail.spare = l.mail.spare[:0], list
	l.mail.turn = len(list) > 0
	return list
}

func (l *loop) open(x letter) {
	m := x.to
	switch {
	case m.left:
	case x.request != nil:
		if x.request == m.request {
			l.step(m, m.answered)
		}
	case m.key == 0:
		l.step(m, m.join)
	case m.request == nil:
		m.leave(nil) // it shall end
	}
}

// step runs a part of serving a connection. A panic ends this connection only.
func (l *loop) step(m *member, do func()) {
	defer func() {
		if p := recover(); p != nil {
			l.srv.notePanic(m.conn, p)
			if m.request != nil {
				l.srv.running.Add(-1)
			}
			if m.left { // a goroutine has it
				return
			}
			m.forget()
			go func() {
				defer l.conns.Done()
				l.srv.end(m.conn)
			}()
		}
	}()
	if !m.left {
		do()
	}
}

// abandon gives up the commands under way, after the time for stopping.
func (l *loop) abandon() {
	l.mu.Lock()
	var busy []*member
	for _, m := range l.places {
		if m != nil && m.request != nil {
			busy = append(busy, m)
		}
	}
	for _, m := range busy {
		b := &m.batch
		b.cmds = slices.Clone(b.cmds) // the store may still look at them
		m.request = m.newRequest()
		if m.request.Err = replica.ErrCanceled; b.writes {
			m.request.Err = replica.ErrUncertain
		}
		l.post(letter{m, m.request})
	}
	l.mu.Unlock()
}

// find returns the connection with a key, nil if it has left.
func (l *loop) find(key uint64) *member {
	if at := int(uint32(key)); at < len(l.places) && l.places[at] != nil && l.places[at].key == key {
		return l.places[at]
	}
	return nil
}
