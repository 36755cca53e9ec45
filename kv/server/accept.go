package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"sync"
	"time"

	"pingd/kv/replica"
	"pingd/kv/server/settings"
	"pingd/kv/socket"
)

// errStopping is the reply to commands that are still running when Config.DrainTimeout expires.
var errStopping = errors.New("UNCERTAIN the server is stopping")

// acceptConns accepts and serves connections until ctx is done, or until the listener fails, which
// is an error. Commands run with commandCtx, which outlives ctx.
func (s *Server) acceptConns(ctx, commandCtx context.Context, conns *sync.WaitGroup) error {
	for {
		nc, err := s.cfg.Listener.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				nc.Close() //nolint:errcheck // never served
			}
			return nil
		case err != nil:
			return fmt.Errorf("accept Redis clients: %w", err)
		}
		s.setKeepAlive(nc)
		c := newConn(commandCtx, s, nc)
		// At maxclients, the new client may displace a connection that has not logged in yet.
		added, displaced := s.clients.Add(c.ID, c, s.live.maxClients.Load(), c.loginPending)
		if displaced {
			s.stats.rejected.Add(1)
		}
		if !added {
			// The server is full, but a few local connections are still served, for operators.
			if !s.serveReserved(c, conns) {
				s.rejectConn(nc)
			}
			continue
		}
		conns.Go(func() { s.serveConn(c) })
	}
}

// setKeepAlive applies the setting tcp-keepalive, so that the kernel closes the connection of a
// vanished client within twice that time. Go's listeners already do this for the default value.
func (s *Server) setKeepAlive(nc net.Conn) {
	seconds := s.live.keepAlive.Load()
	tcp, ok := socket.BelowTLS(nc).(*net.TCPConn)
	if !ok || seconds == settings.DefaultKeepAlive {
		return
	}
	idle := time.Duration(seconds) * time.Second
	const probes = 3                                                                                                                      // unanswered probes after which the kernel closes the connection
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: idle > 0, Idle: idle, Interval: max(idle/probes, time.Second), Count: probes}) // fails if the client has left
}

// rejectConn closes a connection that exceeds maxclients.
func (s *Server) rejectConn(nc net.Conn) {
	s.stats.rejected.Add(1)
	// TLS clients get no error reply, because a handshake here would delay other clients.
	if socket.BelowTLS(nc) == nc {
		nc.SetWriteDeadline(time.Now().Add(time.Second)) //nolint:errcheck // the connection is about to be closed
		nc.Write([]byte("-" + msgMaxClients + "\r\n"))   //nolint:errcheck // the connection is about to be closed
	}
	nc.Close() //nolint:errcheck // never served
}

// serveConn serves a new connection until it is closed or moves to an event loop.
func (s *Server) serveConn(c *conn) {
	s.stats.accepted.Add(1)
	s.runConn(c, nil)
}

// runConn serves a connection on the calling goroutine until it is closed or moves to an event
// loop. If first is not nil, it is called before anything else; an event loop uses it to hand over
// unfinished work. A panic closes only this connection.
func (s *Server) runConn(c *conn, first func()) {
	moved := false
	defer func() {
		if p := recover(); p != nil {
			s.reportPanic(c, p)
		}
		if !moved {
			s.closeConn(c)
		}
	}()
	if first != nil {
		first()
	}
	moved = c.run()
}

// reportPanic counts and logs a panic p of a connection. If the panic happened on a goroutine of
// the store, it logs the stack of that goroutine.
func (s *Server) reportPanic(c *conn, p any) {
	stack := debug.Stack()
	if inStore, ok := p.(*replica.PanicError); ok {
		stack = inStore.Stack
	}
	s.stats.panics.Add(1)
	s.log.Error("connection failed", "client", c.ID, "addr", c.Addr, "err", fmt.Sprint(p), "stack", string(stack))
}

func (s *Server) closeConn(c *conn) {
	s.clients.Remove(c.ID)
	c.close()
}
