package etcd

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"pingd/kv/socket"
)

const (
	// http2Start begins every HTTP/2 connection. No request of HTTP/1 has this method.
	http2Start = "PRI "

	// greetingTimeout limits the wait for the first bytes of a client, and for the rest of its headers.
	greetingTimeout = 20 * time.Second
)

// accept passes each new connection to one of the queues, until ctx is done or the listener fails.
func (s *Server) accept(ctx context.Context, grpcQueue, httpQueue *connQueue) error {
	var routing sync.WaitGroup
	defer routing.Wait()
	routingCtx, stopRouting := context.WithCancel(ctx)
	defer stopRouting()
	context.AfterFunc(routingCtx, func() { _ = s.listener.Close() })

	for {
		raw, err := socket.Accept(ctx, s.listener, s.log)
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("accept clients of etcd's API: %w", err)
		}
		if conn := s.conns.add(raw); conn != nil {
			routing.Go(func() { s.route(routingCtx, conn, grpcQueue, httpQueue) })
		}
	}
}

// route waits for the first bytes of a connection, and passes it to the queue for its protocol.
func (s *Server) route(ctx context.Context, conn *clientConn, grpcQueue, httpQueue *connQueue) {
	defer context.AfterFunc(ctx, conn.drop)()
	_ = conn.SetDeadline(time.Now().Add(greetingTimeout)) // if the connection is closed, the read fails too
	conn.peeked = make([]byte, len(http2Start))
	if _, err := io.ReadFull(conn.Conn, conn.peeked); err != nil {
		conn.drop()
		return
	}
	_ = conn.SetDeadline(time.Time{})

	if secure, ok := conn.Conn.(interface{ ConnectionState() tls.ConnectionState }); ok {
		conn.state.TLS = new(secure.ConnectionState())
	}
	if !s.auth.Enabled() {
		conn.state.Admit()
	}
	conn.isGRPC = string(conn.peeked) == http2Start
	queue := httpQueue
	if conn.isGRPC {
		queue = grpcQueue
	}
	select {
	case queue.conns <- conn:
	case <-ctx.Done():
		conn.drop()
	}
}

// connQueue is the listener from which one of the two servers gets its connections.
type connQueue struct {
	addr      net.Addr
	conns     chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
}

func newConnQueue(addr net.Addr) *connQueue {
	return &connQueue{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Accept waits for the next connection.
func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

// Close makes Accept fail.
func (q *connQueue) Close() error {
	q.closeOnce.Do(func() { close(q.closed) })
	return nil
}

// Addr returns the address of the real listener.
func (q *connQueue) Addr() net.Addr { return q.addr }
