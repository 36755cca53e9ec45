//go:build amd64 || arm64

package eventloop

import (
	"net/netip"
	"syscall"
	"time"

	"pingd/proxy/exchange"
)

// listen registers the listeners with the loop's epoll instance, unless the loop has stopped
// accepting for good.
func (l *loop) listen() {
	if l.acceptState != acceptPaused {
		return
	}
	l.acceptState = acceptActive
	for _, p := range l.engine.ports {
		l.watchListener(p.fd)
	}
}

// watchListener registers one listener. Every loop watches every listener, and the flag exclusive
// (EPOLLEXCLUSIVE) keeps a new connection from waking all of them.
func (l *loop) watchListener(fd int32) {
	l.add(fd, nil, nil) // neither a client nor a backend
	l.setDeadline(fd, 0)
	err := l.setInterest(fd, readable|exclusive, removeWhenEmpty)
	if err == syscall.EINVAL { // before Linux 4.5; every new connection then wakes all loops
		err = l.setInterest(fd, readable, removeWhenEmpty)
	}
	if err != nil {
		l.setDeadline(fd, l.env.Now.After(time.Second)) // the kernel is short of memory; try again later
	}
}

// pauseListening unregisters the listeners. If pause is positive, the loop listens again after that
// time. The timer for this is the deadline of the first listener's descriptor.
func (l *loop) pauseListening(pause time.Duration) {
	if l.acceptState != acceptActive {
		return
	}
	l.acceptState = acceptPaused
	for i, p := range l.engine.ports {
		_ = l.setInterest(p.fd, 0, removeWhenEmpty)
		l.forget(p.fd)
		if i == 0 && pause > 0 {
			l.add(p.fd, nil, nil)
			l.setDeadline(p.fd, l.env.Now.After(pause))
		}
	}
}

// accept accepts one connection. A second accept call would usually find nothing, and epoll reports
// further connections together with other events.
func (l *loop) accept(p *port) { l.acceptUpTo(1, p) }

// acceptUpTo accepts up to n connections from p. Each connection needs a slot of the Gate, which
// limits the number of clients. Gate.Cancel gives back a slot that was not used.
func (l *loop) acceptUpTo(n int, p *port) {
	gate := l.engine.cfg.Exchange.Gate
	for range n {
		if !gate.TryEnter() {
			l.pauseListening(0) // until the Gate notifies the engine
			return
		}
		fd, from, errno := accept(p.fd)
		switch errno {
		case 0:
			l.acceptDelays.Reset()
			gate.Accepted()
			l.assignToLoop(fd, from, p.listener)
			continue
		case syscall.EAGAIN:
			gate.Cancel()
			return
		case syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM:
			// The connection stays in the backlog. Without a pause, epoll would report it in a busy
			// loop.
			gate.Cancel()
			delay := l.acceptDelays.Next()
			l.pauseListening(delay)
			l.engine.reportAcceptError(errno, delay)
			return
		}
		gate.Cancel() // the client closed the connection before it was accepted
	}
}

// assignToLoop gives a new client to the loop with the fewest clients. The client stays on l unless
// that loop has at least an eighth fewer, because passing it to another thread costs two system
// calls and a wake-up.
func (l *loop) assignToLoop(fd int32, from netip.Addr, listener *exchange.Listener) {
	target, ownClients := l, l.clients.Load()
	threshold := ownClients - ownClients/8 - 1
	for _, other := range l.engine.loops {
		if n := other.clients.Load(); n < threshold {
			target, threshold = other, n
		}
	}
	target.clients.Add(1)
	if target == l {
		l.admit(fd, from, listener, nil)
		return
	}
	target.post(func(to *loop) { to.admit(fd, from, listener, nil) })
}
