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
	bodyReadSize   = 64 << 10 // size of a read, in general
	headerReadSize = 16 << 10 // size of a read from a client whose request has no backend connection
	maxEvents      = 256      // events per epoll_wait
	maxRecycled    = 256      // machines and client structs kept for reuse

	minSweepInterval = 10 * time.Millisecond // between two scans of the deadlines
)

// acceptState says whether a loop accepts new connections.
type acceptState uint8

const (
	// acceptPaused is the state before Serve, while the Gate is full, and for a short time after
	// the process has run out of descriptors.
	acceptPaused acceptState = iota
	// acceptActive means that the listeners are registered with the loop's epoll instance.
	acceptActive
	// acceptStopped means that the engine is shutting down. The loop will not listen again.
	acceptStopped
)

// loop is one event loop. Only the goroutine that calls run may use its fields, except for clients
// and mail.
type loop struct {
	fdTable
	engine *Engine
	env    exchange.Env
	buf    []byte // read buffer

	pipe       tlsPipe // the transport of whichever TLS client is being served
	plaintext  []byte  // buffer for decrypted input
	ciphertext []byte  // buffer for encrypted output
	recorder   exchange.Recorder

	acceptState      acceptState
	acceptDelays     backoff.Exponential // while file descriptors or memory are short
	pickers          map[*upstream.Set]*upstream.Picker
	pools            map[*upstream.Server]*pool
	pipelinesToFlush []*backendConn // pipelined backend connections with requests to write
	h2ToFlush        []*h2Conn      // HTTP/2 connections with output to write
	h2ToFlushSpare   []*h2Conn      // swapped with h2ToFlush to avoid allocations
	idleConns        int            // idle backend connections in all pools
	idleConnsAllowed int            // how many the loop has reserved from Config.Spares
	freeMachines     []*exchange.Machine
	freeClients      []*client
	draining         bool // the loop exits when its last client has left
	lastSweep        rawconn.Instant
	emptyWaits       int // consecutive raw waits that returned no event

	clients atomic.Int64 // client connections, including those still in the mailbox
	mail    mailbox
}

// mailbox holds functions that other goroutines post to a loop.
type mailbox struct {
	mu       sync.Mutex // guards todo and closed
	todo     []func(*loop)
	closed   bool
	signaled atomic.Bool // the eventfd has been written since it was last read
	fd       int32       // the eventfd that wakes the loop
}

func newLoop(e *Engine) (*loop, error) {
	l := &loop{
		engine:       e,
		env:          exchange.Env{Config: &e.cfg.Exchange, Keys: exchange.NewKeyGenerator(), IDs: exchange.NewIDs(), Jitter: rand.Int64N},
		buf:          make([]byte, bodyReadSize),
		acceptDelays: socket.AcceptBackoff(),
		pickers:      map[*upstream.Set]*upstream.Picker{},
		pools:        map[*upstream.Server]*pool{},
	}
	l.recorder = funcRecorder(e.cfg.Exchange.Record)
	if e.cfg.Recorder != nil {
		l.recorder = e.cfg.Recorder()
	}
	l.nextDeadline = never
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
	if err := l.setInterest(l.mail.fd, readable, keepWhenEmpty); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// close closes the descriptors of a loop that has exited.
func (l *loop) close() {
	l.mail.mu.Lock()
	defer l.mail.mu.Unlock()
	if l.mail.closed {
		return
	}
	l.mail.closed = true
	closeFD(l.mail.fd, withoutReset)
	closeFD(l.ep, withoutReset)
}

// post makes the loop call do, unless the loop has been closed. Any goroutine may call post.
func (l *loop) post(do func(*loop)) {
	l.mail.mu.Lock()
	defer l.mail.mu.Unlock()
	if l.mail.closed { // the descriptor may have been reused
		return
	}
	l.mail.todo = append(l.mail.todo, do)
	if !l.mail.signaled.Swap(true) {
		one := uint64(1)
		syscall.RawSyscall(syscall.SYS_WRITE, uintptr(l.mail.fd), uintptr(unsafe.Pointer(&one)), 8)
	}
}

// runMailbox calls the functions that have been posted.
func (l *loop) runMailbox() {
	var n [8]byte
	syscall.RawSyscall(syscall.SYS_READ, uintptr(l.mail.fd), uintptr(unsafe.Pointer(&n[0])), 8)
	l.mail.signaled.Store(false)
	l.mail.mu.Lock()
	todo := l.mail.todo
	l.mail.todo = nil
	l.mail.mu.Unlock()
	for _, do := range todo {
		l.env.Now = rawconn.Now()
		do(l)
	}
}

// run serves clients until drain has been called and the last client has left.
func (l *loop) run() {
	events := make([]event, maxEvents)
	expire := l.expire // create the method value only once
	for !l.draining || l.clients.Load() > 0 {
		l.handleEvents(events[:l.waitForEvents(events)])
		if now := l.env.Now; now >= l.nextDeadline && now >= l.lastSweep.After(minSweepInterval) {
			l.catchUp(events)
			l.lastSweep = now
			l.sweep(now, expire)
		}
		l.flushAll()
	}
	l.runMailbox() // releases backend slots that were granted to clients that have left
	l.recorder.Flush()
	for _, p := range l.pools {
		p.closeIdle()
	}
}

// handleEvents handles a batch of epoll events, and keeps env.Now up to date.
func (l *loop) handleEvents(events []event) {
	for i := range events {
		l.env.Now = rawconn.Now()
		l.dispatch(&events[i])
		if len(l.h2ToFlush) > 0 {
			l.flushH2Conns(maxRequestsForEagerFlush)
		}
	}
	if len(events) == 0 {
		l.env.Now = rawconn.Now()
	}
}

// catchUp handles pending events before any deadline is acted on. The process may have been stopped
// or starved of CPU since it last asked for events, and a peer must not time out because of that.
func (l *loop) catchUp(events []event) {
	for range len(l.fds)/maxEvents + 1 { // enough batches for every descriptor to be reported
		n, _ := epollWait(l.ep, events, 0 /* ms */, false /* notifyScheduler */)
		l.handleEvents(events[:n])
		if n < len(events) {
			return
		}
	}
}

const (
	// rawWaitMillis is the longest time for which a loop waits for events in a raw system call,
	// which the Go scheduler does not notice. A normal system call costs more than parsing a
	// request, because sysmon hands the P of the waiting thread to another thread, and polls every
	// 20 us for as long as that keeps happening. A raw wait does not delay the garbage collector,
	// which interrupts the thread with a signal.
	rawWaitMillis = 8
	// maxEmptyRawWaits is the number of consecutive raw waits without an event after which a loop
	// considers itself idle and waits in a normal system call.
	maxEmptyRawWaits = 8
)

// waitForEvents waits for events and returns their number. It returns at the next deadline at the
// latest.
func (l *loop) waitForEvents(events []event) int {
	ms := l.timeout()
	if uint(ms) <= rawWaitMillis { // the conversion makes -1 (no deadline) a large number
		n, _ := epollWait(l.ep, events, ms, false /* notifyScheduler */)
		return n
	}
	notifyScheduler := l.emptyWaits >= maxEmptyRawWaits
	if !notifyScheduler {
		ms = rawWaitMillis
	}
	n, errno := epollWait(l.ep, events, ms, notifyScheduler)
	switch {
	case errno != 0:
	case n > 0:
		l.emptyWaits = 0
	default:
		l.emptyWaits++
		l.recorder.Flush()
		// The runtime preempts goroutines that run for a long time. Yielding restarts that clock.
		runtime.Gosched()
	}
	return n
}

// timeout returns how long to wait for events in milliseconds, or -1 if there is no deadline.
func (l *loop) timeout() int {
	if l.nextDeadline == never {
		return -1
	}
	at := max(l.nextDeadline, l.lastSweep.After(minSweepInterval))
	d := at.Sub(rawconn.Now())
	if d <= 0 {
		return 0
	}
	return int(min(d/time.Millisecond, 1<<30)) + 1 // round up, and stay within the int32 that epoll takes
}

// dispatch passes an event to the owner of its descriptor.
func (l *loop) dispatch(ev *event) {
	entry := l.find(ev)
	switch {
	case entry == nil:
	case entry.client != nil:
		entry.client.handleEvent(ev.Events)
	case entry.backend != nil:
		entry.backend.handleEvent(ev.Events)
	case ev.Fd == l.mail.fd:
		l.runMailbox()
	default:
		if p := l.engine.findPort(ev.Fd); p != nil {
			l.accept(p)
		}
	}
}

// expire handles the deadline of fd. A listener has a deadline if its registration with epoll has
// failed and must be retried, or if accepting was paused and should resume.
func (l *loop) expire(fd int32) {
	switch entry := &l.fds[fd]; {
	case entry.client != nil:
		entry.client.handleDeadline()
	case entry.backend != nil && entry.backend.connecting:
		entry.backend.redial()
	case entry.backend != nil:
		entry.backend.closeIdle() // idle for too long
	case l.engine.findPort(fd) == nil:
	case l.acceptState == acceptActive:
		l.watchListener(fd)
	default:
		l.listen()
	}
}

// picker returns the loop's own Picker for set, which chooses backends without a lock.
func (l *loop) picker(set *upstream.Set) *upstream.Picker {
	p := l.pickers[set]
	if p == nil {
		p = set.NewPicker()
		l.pickers[set] = p
	}
	return p
}

func (l *loop) newMachine() *exchange.Machine {
	if n := len(l.freeMachines); n > 0 {
		m := l.freeMachines[n-1]
		l.freeMachines = l.freeMachines[:n-1]
		return m
	}
	return new(exchange.Machine)
}

func (l *loop) recycleMachine(m *exchange.Machine) {
	if len(l.freeMachines) < maxRecycled {
		m.Reset()
		l.freeMachines = append(l.freeMachines, m)
	}
}

// closeRemovedBackends closes the idle connections to backends that have been removed from their
// set.
func (l *loop) closeRemovedBackends() {
	for s, p := range l.pools {
		if s.Removed() {
			p.closeIdle()
			delete(l.pools, s)
		}
	}
}
