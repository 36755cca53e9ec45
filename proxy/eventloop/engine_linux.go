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
	"pingd/proxy/http2"
	"pingd/proxy/proxyproto"
)

// Supported reports whether this system has event loops.
const Supported = true

// Engine serves clients with event loops. Create it with New. Serve may be called only once.
type Engine struct {
	cfg                Config
	loops              []*loop
	ports              []port
	backendIdleTimeout time.Duration
	firstReservedFD    int32 // see reservedDescriptors
	acceptErrors       chan acceptError
	adopting           sync.WaitGroup // counts connections on their way to Config.Adopt

	admitMu     sync.RWMutex // guards admitClosed, and is held for reading throughout Admit
	admitClosed bool         // Admit accepts no more clients
}

// port is a listening socket.
type port struct {
	fd       int32
	listener *exchange.Listener
}

// acceptError says why a loop cannot accept clients, and for how long it pauses.
type acceptError struct {
	err   error
	pause time.Duration
}

// errNotTCP is returned for a listener that is not a *net.TCPListener.
var errNotTCP = errors.New("not a TCP listener")

// New returns an Engine that takes over the given TCP listeners. It duplicates their descriptors
// and closes the originals, because Go's poller would otherwise also wake up for every connection.
// The ports stay bound. If Serve is never called, the caller must call Close.
func New(cfg Config, listeners ...Port) (*Engine, error) {
	e := &Engine{
		cfg:                cfg,
		backendIdleTimeout: defaultBackendIdleTimeout,
		firstReservedFD:    int32(max(descriptorLimit()-reservedDescriptors, reservedDescriptors)),
		acceptErrors:       make(chan acceptError, 1),
	}
	e.cfg.Exchange = e.cfg.Exchange.WithDefaults()
	for _, ln := range listeners {
		fd, err := duplicateListener(ln)
		if err != nil {
			e.Close()
			return nil, fmt.Errorf("listen with event loops: %w", err)
		}
		e.ports = append(e.ports, port{fd: fd, listener: ln.On})
	}
	for range cfg.Loops {
		l, err := newLoop(e)
		if err != nil {
			e.Close()
			return nil, fmt.Errorf("create an event loop: %w", err)
		}
		e.loops = append(e.loops, l)
	}
	for _, ln := range listeners {
		_ = ln.Close()
	}
	e.cfg.Exchange.Gate.Notify(func() { e.postToAll((*loop).listen) })
	for _, s := range cfg.Sets {
		s.OnChange(func() { e.postToAll((*loop).closeRemovedBackends) })
	}
	return e, nil
}

// duplicateListener returns a new descriptor for the socket of ln.
func duplicateListener(ln Port) (int32, error) {
	tcp, ok := ln.Listener.(*net.TCPListener)
	if !ok {
		return -1, errNotTCP
	}
	fd, err := duplicate(tcp)
	if err != nil {
		return -1, fmt.Errorf("duplicate the listener: %w", err)
	}
	// Accepted sockets inherit these options.
	_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1)
	enableKeepAlive(int(fd))
	return fd, nil
}

// closePorts closes the listeners.
func (e *Engine) closePorts() {
	for _, p := range e.ports {
		closeFD(p.fd, withoutReset)
	}
}

// findPort returns the listener with the descriptor fd, or nil.
func (e *Engine) findPort(fd int32) *port {
	for i := range e.ports {
		if e.ports[i].fd == fd {
			return &e.ports[i]
		}
	}
	return nil
}

// Close frees the resources of an Engine whose Serve has not been called.
func (e *Engine) Close() {
	for _, l := range e.loops {
		l.close()
	}
	e.closePorts()
}

// postToAll posts do to every loop.
func (e *Engine) postToAll(do func(*loop)) {
	for _, l := range e.loops {
		l.post(do)
	}
}

// Serve serves clients until ctx ends, and then shuts down in these steps:
//
//  1. It closes the listeners. From now on responses carry Connection: close.
//  2. It gives idle clients exchange.ShutdownIdleGrace to send one more request, and then closes
//     their connections.
//  3. It gives requests in progress Timeouts.Grace to finish, and then aborts them.
//
// It returns when the last loop has exited.
func (e *Engine) Serve(ctx context.Context) error {
	ended := make(chan struct{})
	var wg sync.WaitGroup
	e.postToAll((*loop).listen)
	for _, l := range e.loops {
		wg.Go(l.run)
	}
	wg.Go(func() { e.cfg.Exchange.Gate.RunEvictions(ctx, func() { e.postToAll((*loop).evictSlowClients) }) })
	go func() { wg.Wait(); close(ended) }()
	e.logAcceptErrors(ctx)
	e.stopAccepting()
	e.waitForIdleClients()
	e.admitMu.Lock()
	e.admitClosed = true
	e.admitMu.Unlock()
	e.postToAll((*loop).drain)
	grace := time.NewTimer(e.cfg.Exchange.Timeouts.Grace)
	defer grace.Stop()
	select {
	case <-ended:
	case <-grace.C:
		e.postToAll((*loop).abortAll)
		<-ended
	}
	e.adopting.Wait()
	for _, l := range e.loops {
		l.close()
	}
	return nil
}

// fullBacklog is larger than any listen backlog.
const fullBacklog = 1 << 16

// stopAccepting closes the listeners once all loops have stopped listening. No loop may exit before
// then, because the loops still pass new clients to each other.
func (e *Engine) stopAccepting() {
	var listening sync.WaitGroup
	listening.Add(len(e.loops))
	e.postToAll(func(l *loop) {
		for i := range e.ports {
			if l.acceptState == acceptActive { // accept the connections in the backlog
				l.acceptUpTo(fullBacklog, &e.ports[i])
			}
		}
		l.pauseListening(0)
		l.acceptState = acceptStopped
		l.env.Stopping = true
		for fd := range l.fds {
			if c := l.fds[fd].client; c != nil && c.h2Conn() != nil {
				c.tls.h2.GoAway(http2.AcceptStreamsInFlight)
				c.tls.h2.queueFlush()
			}
		}
		listening.Done()
	})
	listening.Wait()
	e.closePorts()
}

// waitForIdleClients waits until all clients have left or exchange.ShutdownIdleGrace has passed.
// During that time idle clients may send one more request.
func (e *Engine) waitForIdleClients() {
	timeout := time.NewTimer(exchange.ShutdownIdleGrace)
	defer timeout.Stop()
	poll := time.NewTicker(exchange.ShutdownIdleGrace / 50)
	defer poll.Stop()
	for {
		clients := int64(0)
		for _, l := range e.loops {
			clients += l.clients.Load()
		}
		if clients == 0 {
			return
		}
		select {
		case <-poll.C:
		case <-timeout.C:
			return
		}
	}
}

// logAcceptErrors logs the errors that the loops report, until ctx ends. The loops do not log
// themselves, because logging may block.
func (e *Engine) logAcceptErrors(ctx context.Context) {
	for {
		select {
		case s := <-e.acceptErrors:
			e.cfg.Exchange.Logger.Warn("could not accept a client", "err", s.err, "retry_in", s.pause)
		case <-ctx.Done():
			return
		}
	}
}

// reportAcceptError passes err to logAcceptErrors, unless an earlier error is still waiting to be
// logged.
func (e *Engine) reportAcceptError(err error, pause time.Duration) {
	select {
	case e.acceptErrors <- acceptError{err: os.NewSyscallError("accept", err), pause: pause}:
	default:
	}
}

// adopt passes a connection to Config.Adopt. It uses a goroutine, because registering the
// descriptor with Go's poller takes several system calls.
func (e *Engine) adopt(fd int32, early []byte, on *exchange.Listener, header *proxyHeader) {
	e.adopting.Go(func() {
		f := os.NewFile(uintptr(fd), "client")
		conn, err := net.FileConn(f)
		_ = f.Close()
		if err != nil {
			e.cfg.Exchange.Logger.Warn("could not move a client out of its event loop", "err", err)
			e.cfg.Exchange.Gate.Leave()
			return
		}
		if header != nil {
			conn = &proxyproto.Conn{Conn: conn, Header: header.Header}
		}
		e.cfg.Adopt(conn, early, on)
	})
}

// drain closes idle connections and lets the loop exit when the requests in progress have finished.
func (l *loop) drain() {
	l.draining = true
	for fd := range l.fds {
		if c := l.fds[fd].client; c != nil {
			c.stop()
		}
	}
	for _, p := range l.pools {
		p.closeIdle()
	}
}

// abortAll aborts all requests and client connections.
func (l *loop) abortAll() {
	for fd := range l.fds {
		c := l.fds[fd].client
		switch {
		case c == nil:
		case c.h2Conn() != nil:
			c.tls.h2.endRequests((*exchange.Machine).Cut)
			c.close(withReset)
		case c.machine == nil:
			c.close(withReset)
		default:
			c.machine.Cut()
			c.runActions()
		}
	}
}
