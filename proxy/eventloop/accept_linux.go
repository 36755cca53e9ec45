//go:build amd64 || arm64

package eventloop

import (
	"net/netip"
	"syscall"
	"time"

	"pingd/proxy/exchange"
)

// listen registers the listeners with the loop's epoll.
func (l *loop) listen() {
	if l.listening || l.retired {
		return
	}
	l.listening = true
	for _, p := range l.e.ports {
		l.watch(p.fd)
	}
}

// watch registers one listener.
func (l *loop) watch(fd int32) {
	l.add(fd, nil, nil)
	l.limit(fd, 0)
	err := l.interest(fd, readable|exclusive, true)
	if err == syscall.EINVAL { // before Linux 4.5, where every connection wakes all loops
		err = l.interest(fd, readable, true)
	}
	if err != nil {
		l.limit(fd, l.env.Now.After(time.Second)) // the kernel is short of memory
	}
}

// unlisten stops listening. With a pause above 0 the loop listens again after it.
func (l *loop) unlisten(pause time.Duration) {
	if !l.listening {
		return
	}
	l.listening = false
	for i, p := range l.e.ports {
		_ = l.interest(p.fd, 0, true)
		l.forget(p.fd)
		if i == 0 && pause > 0 {
			l.add(p.fd, nil, nil)
			l.limit(p.fd, l.env.Now.After(pause))
		}
	}
}

// accept accepts one connection. Epoll reports the next one together with other events, and a
// second call would mostly find none.
func (l *loop) accept(p *port) { l.admitUpTo(1, p) }

func (l *loop) admitUpTo(n int, p *port) {
	gate := l.e.cfg.Exchange.Gate
	for range n {
		if !gate.TryEnter() {
			l.unlisten(0) // until the Gate notifies the engine
			return
		}
		fd, from, errno := accept(p.fd)
		switch errno {
		case 0:
			l.acceptDelays.Reset()
			gate.Accepted()
			l.deal(fd, from, p.on)
			continue
		case syscall.EAGAIN:
			gate.Cancel()
			return
		case syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM:
			// The connection stays in the backlog, and epoll would report it again and again.
			gate.Cancel()
			delay := l.acceptDelays.Next()
			l.unlisten(delay)
			l.e.notice(errno, delay)
			return
		}
		gate.Cancel() // the client has closed the connection before it was accepted
	}
}

// deal gives a client to the loop with the fewest clients, but only if the difference is worth
// it: another thread costs two system calls and a wake-up.
func (l *loop) deal(fd int32, from netip.Addr, on *exchange.Listener) {
	to, own := l, l.clients.Load()
	fewest := own - own/8 - 1
	for _, other := range l.e.loops {
		if n := other.clients.Load(); n < fewest {
			to, fewest = other, n
		}
	}
	to.clients.Add(1)
	if to == l {
		l.admit(fd, from, on, nil)
		return
	}
	to.post(func(to *loop) { to.admit(fd, from, on, nil) })
}
