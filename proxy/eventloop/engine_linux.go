//go:build amd64 || arm64

package eventloop

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/proxyproto"
)

// Supported reports whether this system has event loops.
const Supported = true

// Engine serves clients with loops. Make it with New; Serve may be called once.
type Engine struct {
	cfg      Config
	loops    []*loop
	ports    []port
	idleTime time.Duration
	most     int32 // descriptors from this number on are reserved; see reserve
	notices  chan shortage
	adopting sync.WaitGroup // connections on their way to Adopt

	admitting sync.RWMutex
	leaving   bool // Admit accepts no more clients
}

// port is a listener's descriptor.
type port struct {
	fd int32
	on *exchange.Listener
}

// shortage is why no client can be accepted for a while.
type shortage struct {
	err   error
	pause time.Duration
}

// errListener is returned for a listener that is not plain TCP.
var errListener = errors.New("not a TCP listener")

// New takes over the listeners, which must be of TCP. It duplicates their descriptors and closes
// them, because Go's poller would wake up for every connection too; the ports stay bound. An Engine
// that never serves must be closed.
func New(cfg Config, listeners ...Port) (*Engine, error) {
	e := &Engine{cfg: cfg, idleTime: defaultIdle, most: int32(max(descriptors()-reserve, reserve)), notices: make(chan shortage, 1)}
	e.cfg.Exchange = e.cfg.Exchange.WithDefaults()
	for _, ln := range listeners {
		fd, err := listenerOf(ln)
		if err != nil {
			e.Close()
			return nil, fmt.Errorf("listen with loops: %w", err)
		}
		e.ports = append(e.ports, port{fd, ln.On})
	}
	for range cfg.Loops {
		l, err := newLoop(e)
		if err != nil {
			e.Close()
			return nil, fmt.Errorf("make a loop: %w", err)
		}
		e.loops = append(e.loops, l)
	}
	for _, ln := range listeners {
		_ = ln.Close()
	}
	e.cfg.Exchange.Gate.Notify(func() { e.each((*loop).listen) })
	for _, s := range cfg.Sets {
		s.OnChange(func() { e.each((*loop).prune) })
	}
	return e, nil
}

// listenerOf returns a descriptor of a listener of its own.
func listenerOf(ln Port) (int32, error) {
	tcp, ok := ln.Listener.(*net.TCPListener)
	if !ok {
		return -1, errListener
	}
	fd, err := duplicate(tcp)
	if err != nil {
		return -1, fmt.Errorf("duplicate the listener: %w", err)
	}
	// Accepted sockets inherit it.
	_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1)
	keepAlive(int(fd))
	return fd, nil
}

// closePorts closes the listeners.
func (e *Engine) closePorts() {
	for _, p := range e.ports {
		closeFD(p.fd, false)
	}
}

// port returns the listener with that descriptor; nil if it is none.
func (e *Engine) port(fd int32) *port {
	for i := range e.ports {
		if e.ports[i].fd == fd {
			return &e.ports[i]
		}
	}
	return nil
}

// Close frees an Engine that never serves.
func (e *Engine) Close() {
	for _, l := range e.loops {
		l.close()
	}
	e.closePorts()
}

// each posts do to every loop.
func (e *Engine) each(do func(*loop)) {
	for _, l := range e.loops {
		l.post(do)
	}
}

// Serve serves until ctx ends, which closes the listeners, lets requests in flight
// and those that idle clients send within the parting time finish for the grace time
// with Connection: close, and then cuts what is left. It returns when the last loop has ended.
func (e *Engine) Serve(ctx context.Context) error {
	ended := make(chan struct{})
	var wg sync.WaitGroup
	e.each((*loop).listen)
	for _, l := range e.loops {
		wg.Go(l.run)
	}
	go func() { wg.Wait(); close(ended) }()
	wg.Go(func() { e.cfg.Exchange.Gate.RunEvictions(ctx, func() { e.each((*loop).makeRoom) }) })
	e.watch(ctx)
	e.stop()
	e.part()
	e.admitting.Lock()
	e.leaving = true
	e.admitting.Unlock()
	e.each((*loop).stop)
	grace := time.NewTimer(e.cfg.Exchange.Timeouts.Grace)
	defer grace.Stop()
	select {
	case <-ended:
	case <-grace.C:
		e.each((*loop).cut)
		<-ended
	}
	e.adopting.Wait()
	for _, l := range e.loops {
		l.close()
	}
	return nil
}

// fullBacklog is more connections than a backlog holds.
const fullBacklog = 1 << 16

// stop closes the listeners once all loops have stopped listening. Until then they still pass
// new clients to each other, so none of them may end.
func (e *Engine) stop() {
	var listening sync.WaitGroup
	listening.Add(len(e.loops))
	e.each(func(l *loop) {
		for i := range e.ports {
			if l.listening { // accept the connections in the backlog
				l.admitUpTo(fullBacklog, &e.ports[i])
			}
		}
		l.unlisten(0)
		l.retired, l.env.Stopping = true, true
		for fd := range l.slots {
			if c := l.slots[fd].client; c != nil && c.multiplex() != nil {
				c.tls.streams.GoAway(false)
				c.tls.streams.queue()
			}
		}
		listening.Done()
	})
	listening.Wait()
	e.closePorts()
}

// part waits until all clients are gone or the parting time is over: idle ones may send one
// more request.
func (e *Engine) part() {
	over := time.NewTimer(exchange.Parting)
	defer over.Stop()
	look := time.NewTicker(exchange.Parting / 50)
	defer look.Stop()
	for {
		clients := int64(0)
		for _, l := range e.loops {
			clients += l.clients.Load()
		}
		if clients == 0 {
			return
		}
		select {
		case <-look.C:
		case <-over.C:
			return
		}
	}
}

// watch logs shortages until ctx ends.
func (e *Engine) watch(ctx context.Context) {
	for {
		select {
		case s := <-e.notices:
			e.cfg.Exchange.Logger.Warn("could not accept a client", "err", s.err, "retry_in", s.pause)
		case <-ctx.Done():
			return
		}
	}
}

// notice reports a shortage to watch, unless one is waiting there.
func (e *Engine) notice(err error, pause time.Duration) {
	select {
	case e.notices <- shortage{os.NewSyscallError("accept", err), pause}:
	default:
	}
}

// adopt gives a connection to the engine that can serve all requests. It does so in a
// goroutine: registering the descriptor with Go's poller takes a few system calls.
func (e *Engine) adopt(fd int32, early []byte, on *exchange.Listener, from *announced) {
	e.adopting.Go(func() {
		f := os.NewFile(uintptr(fd), "client")
		conn, err := net.FileConn(f)
		_ = f.Close()
		if err != nil {
			e.cfg.Exchange.Logger.Warn("could not hand over a client", "err", err)
			e.cfg.Exchange.Gate.Leave()
			return
		}
		if from != nil {
			conn = &proxyproto.Conn{Conn: conn, Header: from.Header}
		}
		e.cfg.Adopt(conn, early, on)
	})
}

// stop closes idle connections. Requests under way may finish.
func (l *loop) stop() {
	l.stopping = true
	for fd := range l.slots {
		if c := l.slots[fd].client; c != nil {
			c.stop()
		}
	}
	for _, p := range l.pools {
		p.empty(l)
	}
}

// cut ends all requests and connections at once.
func (l *loop) cut() {
	for fd := range l.slots {
		c := l.slots[fd].client
		switch {
		case c == nil:
		case c.multiplex() != nil:
			c.tls.streams.end((*exchange.Machine).Cut)
			c.close(true)
		case c.m == nil:
			c.close(true)
		default:
			c.m.Cut()
			c.drive()
		}
	}
}
