//go:build amd64 || arm64

package eventloop

import (
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"pingd/kv/backoff"
	"pingd/kv/socket"
	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

const (
	bodySize = 64 << 10 // one read
	headSize = 16 << 10 // one read of a client between requests
	batch    = 256      // events per epoll_wait
	spares   = 256      // machines and client structs kept for reuse

	sweepEvery = 10 * time.Millisecond // at most this often
)

// loop serves a share of the clients on one thread. Only that thread uses its fields, except
// the mailbox and clients.
type loop struct {
	table
	e   *Engine
	env exchange.Env
	buf []byte // read buffer

	pipe   pipe   // of the TLS client that is being served
	plain  []byte // decrypted data from it
	cipher []byte // memory for encrypted data to it
	rec    exchange.Recorder

	listening    bool
	retired      bool                // it will not listen again
	acceptDelays backoff.Exponential // while file descriptors or memory are short
	pickers      map[*upstream.Set]*upstream.Picker
	pools        map[*upstream.Server]*pool
	unflushed    []*server    // shared connections with requests to be written
	talking      []*multiplex // clients of HTTP/2 with output
	talked       []*multiplex // memory for talking
	kept         int          // connections in pools
	mayKeep      int          // what the loop has reserved of Config.Spares
	machines     []*exchange.Machine
	structs      []*client
	stopping     bool
	swept        rawconn.Instant
	quiet        int // short waits in a row without an event

	clients atomic.Int64
	mail    mailbox
}

// mailbox holds functions that other goroutines post to a loop.
type mailbox struct {
	mu     sync.Mutex // held only to append to todo or to take it
	todo   []func(*loop)
	closed bool
	asked  atomic.Bool // the eventfd has been written since it was last read
	fd     int32
}

func newLoop(e *Engine) (*loop, error) {
	l := &loop{
		acceptDelays: socket.AcceptBackoff(),
		e:            e, buf: make([]byte, bodySize), pickers: map[*upstream.Set]*upstream.Picker{}, pools: map[*upstream.Server]*pool{},
		env: exchange.Env{Config: &e.cfg.Exchange, Keys: exchange.NewKeyGenerator(), IDs: exchange.NewIDs(), Jitter: rand.Int64N},
	}
	l.rec = plain(e.cfg.Exchange.Record)
	if e.cfg.Recorder != nil {
		l.rec = e.cfg.Recorder()
	}
	l.next = never
	ep, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	l.ep = int32(ep)
	fd, _, errno := syscall.RawSyscall(syscall.SYS_EVENTFD2, 0, syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if errno != 0 {
		_ = syscall.Close(ep)
		return nil, errno
	}
	l.mail.fd = int32(fd)
	l.add(l.mail.fd, nil, nil)
	if err := l.interest(l.mail.fd, readable, false); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// close frees the descriptors of a loop that has ended.
func (l *loop) close() {
	l.mail.mu.Lock()
	defer l.mail.mu.Unlock()
	if l.mail.closed {
		return
	}
	l.mail.closed = true
	closeFD(l.mail.fd, false)
	closeFD(l.ep, false)
}

// post makes the loop's thread call do, unless the loop has ended. Any goroutine may call
// post.
func (l *loop) post(do func(*loop)) {
	l.mail.mu.Lock()
	defer l.mail.mu.Unlock()
	if l.mail.closed { // the descriptor may have been reused
		return
	}
	l.mail.todo = append(l.mail.todo, do)
	if !l.mail.asked.Swap(true) {
		one := uint64(1)
		syscall.RawSyscall(syscall.SYS_WRITE, uintptr(l.mail.fd), uintptr(unsafe.Pointer(&one)), 8)
	}
}

func (l *loop) emptyMailbox() {
	var n [8]byte
	syscall.RawSyscall(syscall.SYS_READ, uintptr(l.mail.fd), uintptr(unsafe.Pointer(&n[0])), 8)
	l.mail.asked.Store(false)
	l.mail.mu.Lock()
	todo := l.mail.todo
	l.mail.todo = nil
	l.mail.mu.Unlock()
	for _, do := range todo {
		l.env.Now = rawconn.Now()
		do(l)
	}
}

// run serves until stop has been posted and the last client is gone.
func (l *loop) run() {
	events := make([]event, batch)
	expire := l.expire // bound once
	for !l.stopping || l.clients.Load() > 0 {
		l.handle(events[:l.wait(events)])
		if now := l.env.Now; now >= l.next && now >= l.swept.After(sweepEvery) {
			l.catchUp(events)
			l.swept = now
			l.expired(now, expire)
		}
		l.flush()
	}
	l.emptyMailbox() // frees slots that were given to clients that have left
	l.rec.Flush()
	for _, p := range l.pools {
		p.empty(l)
	}
}

// handle handles events.
func (l *loop) handle(events []event) {
	for i := range events {
		l.env.Now = rawconn.Now()
		l.event(&events[i])
		if len(l.talking) > 0 {
			l.talk(mostUrgent)
		}
	}
	if len(events) == 0 {
		l.env.Now = rawconn.Now()
	}
}

// catchUp handles what has come before a deadline that is over. The process may have been stopped, or have had
// no processor, since it asked for events: then the delay is not the peer's.
func (l *loop) catchUp(events []event) {
	for range len(l.slots)/batch + 1 { // each descriptor has its turn
		n, _ := wait(l.ep, events, 0, false)
		l.handle(events[:n])
		if n < len(events) {
			return
		}
	}
}

const (
	// briefly is how many milliseconds a loop waits for events in a raw system call, which
	// Go's scheduler does not see. A call that it sees costs more than parsing a request:
	// the scheduler's monitor gives the processor of the waiting thread to another one, and
	// polls every 20 us as long as that happens. To collect garbage the runtime interrupts
	// the thread with a signal.
	briefly = 8
	// calm is after how many such waits without an event a loop waits in a normal call.
	calm = 8
)

// wait waits for events until the next deadline, or for a shorter time, and returns their
// number.
func (l *loop) wait(events []event) int {
	ms := l.timeout()
	if uint(ms) <= briefly {
		n, _ := wait(l.ep, events, ms, false)
		return n
	}
	visible := l.quiet >= calm
	if !visible {
		ms = briefly
	}
	n, errno := wait(l.ep, events, ms, visible)
	switch {
	case errno != 0:
	case n > 0:
		l.quiet = 0
	default:
		l.quiet++
		l.rec.Flush()
		// The scheduler's monitor interrupts goroutines that run for long; this restarts
		// its clock.
		runtime.Gosched()
	}
	return n
}

// timeout returns how long to wait for events, in milliseconds.
func (l *loop) timeout() int {
	if l.next == never {
		return -1
	}
	at := max(l.next, l.swept.After(sweepEvery))
	d := at.Sub(rawconn.Now())
	if d <= 0 {
		return 0
	}
	return int(min(d/time.Millisecond, 1<<30)) + 1
}

func (l *loop) event(ev *event) {
	s := l.find(ev)
	switch {
	case s == nil:
	case s.client != nil:
		s.client.event(ev.Events)
	case s.server != nil:
		s.server.event(ev.Events)
	case ev.Fd == l.mail.fd:
		l.emptyMailbox()
	default:
		if p := l.e.port(ev.Fd); p != nil {
			l.accept(p)
		}
	}
}

// expire handles the deadline of fd.
func (l *loop) expire(fd int32) {
	switch s := &l.slots[fd]; {
	case s.client != nil:
		s.client.expired()
	case s.server != nil && s.server.connecting:
		s.server.redial()
	case s.server != nil:
		s.server.end(l) // idle for too long
	case l.e.port(fd) == nil:
	case l.listening:
		l.watch(fd)
	default:
		l.listen()
	}
}

func (l *loop) picker(set *upstream.Set) *upstream.Picker {
	p := l.pickers[set]
	if p == nil {
		p = set.NewPicker()
		l.pickers[set] = p
	}
	return p
}

func (l *loop) machine() *exchange.Machine {
	if n := len(l.machines); n > 0 {
		m := l.machines[n-1]
		l.machines = l.machines[:n-1]
		return m
	}
	return new(exchange.Machine)
}

func (l *loop) giveBack(m *exchange.Machine) {
	if len(l.machines) < spares {
		m.Reset()
		l.machines = append(l.machines, m)
	}
}

// prune closes kept connections to servers that have been removed.
func (l *loop) prune() {
	for s, p := range l.pools {
		if s.Removed() {
			p.empty(l)
			delete(l.pools, s)
		}
	}
}
