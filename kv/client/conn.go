package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/gomodule/redigo/redis"

	"pingd/kv/resp"
	"pingd/kv/socket"
)

// conn is one connection to a node. One goroutine at a time uses it; another may
// close it.
type conn struct {
	redis.Conn          // its Err method reports whether the connection is still usable
	raw        net.Conn // the connection underneath TLS, which can be closed without blocking
	idleSince  time.Time
}

// connectError means that no connection was established, so the command was not sent.
type connectError struct{ err error }

func (e *connectError) Error() string { return e.err.Error() }
func (e *connectError) Unwrap() error { return e.err }

// connect opens a connection and authenticates. Errors are of type *connectError unless
// the node refused the password or the connection.
func (c *Client) connect(ctx context.Context, addr string) (*conn, error) {
	nc, err := c.dial(ctx, addr)
	if err != nil {
		return nil, &connectError{err}
	}
	// redigo needs no timeouts, because a context limits each command. CheckReplies is needed
	// because redigo allocates as much memory as the length in a reply claims.
	cn := &conn{Conn: redis.NewConn(resp.CheckReplies(nc), 0 /* read timeout */, 0 /* write timeout */), raw: socket.BelowTLS(nc)}
	switch {
	case len(c.cfg.Secrets) > 0:
		err = login(c.cfg.Secrets, func(secret string) error {
			_, err := cn.do(ctx, "AUTH", secret)
			return err
		})
	case c.cfg.Dial != nil:
		// With TLS 1.3 the server checks the client's certificate after the handshake.
		// PING shows the outcome before a command is sent.
		_, err = cn.do(ctx, "PING")
	}
	if err == nil {
		return cn, nil
	}
	cn.close()
	if _, refused := errors.AsType[redis.Error](err); refused {
		return nil, err
	}
	return nil, &connectError{fmt.Errorf("connect: %w", err)}
}

// dial opens a connection, with TLS if that is configured.
func (c *Client) dial(ctx context.Context, addr string) (net.Conn, error) {
	if c.cfg.Dial == nil {
		return c.cfg.dialTCP(ctx, "tcp", addr)
	}
	c.mu.Lock()
	name := c.seedHosts[addr]
	c.mu.Unlock()
	if name == "" {
		name, _, _ = net.SplitHostPort(addr)
	}
	return c.cfg.Dial(ctx, addr, name)
}

// do runs one command and returns a string, an int64, a []any or nil. If ctx is done first, do
// closes the connection, so that a late reply cannot be mistaken for the reply to the next command.
func (cn *conn) do(ctx context.Context, name string, args ...any) (any, error) {
	stop := context.AfterFunc(ctx, func() { _ = cn.raw.Close() })
	reply, err := cn.Do(name, args...)
	if !stop() {
		cn.abort()
		if _, isReply := errors.AsType[redis.Error](err); err != nil && !isReply {
			err = ctx.Err() // more useful than "use of closed connection"
		}
	}
	return bytesToStrings(reply), err
}

// close may be called repeatedly and from any goroutine.
func (cn *conn) close() { _ = cn.Close() }

// abort closes the connection without sending a TLS alert, so it never blocks.
func (cn *conn) abort() {
	_ = cn.raw.Close()
	cn.close()
}

// reusable reports whether a connection that was idle still works: the node has not
// closed it and has not sent unexpected data.
func (cn *conn) reusable() bool {
	if cn.Err() != nil {
		return false
	}
	state := socket.Peek(cn.raw)
	return state == socket.Quiet || state == socket.Unknown
}

// bytesToStrings replaces the byte slices in a redigo reply with strings.
func bytesToStrings(reply any) any {
	switch r := reply.(type) {
	case []byte:
		return string(r)
	case []any:
		for i, v := range r {
			r[i] = bytesToStrings(v)
		}
	}
	return reply
}
