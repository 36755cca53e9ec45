package perconn

import (
	"context"
	"errors"
	"net"

	"github.com/quic-go/quic-go"

	"pingd/proxy/exchange"
	"pingd/proxy/http3"
)

// errCrowded refuses an HTTP/3 client, which then falls back to TCP.
var errCrowded = errors.New("too many clients of HTTP/2 and HTTP/3")

// QUICConfig returns the configuration for listeners that are given to ListenHTTP3.
func (e *Engine) QUICConfig() *quic.Config {
	return http3.QUICConfig(e.cfg.Timeouts.KeepAlive, func() error {
		if e.cfg.HTTP2.Full() {
			return errCrowded
		}
		return nil
	})
}

// QUICListener accepts connections, as a quic.Listener does.
type QUICListener interface {
	Accept(ctx context.Context) (*quic.Conn, error)
}

// ListenHTTP3 accepts clients from ln until ctx ends. As with HTTP/2, each connection and each
// additional concurrent request takes a slot of two limits: Config.Gate, which applies to all
// clients, and Config.HTTP2, which applies to HTTP/2 and HTTP/3. The error is nil unless accepting
// failed.
func (e *Engine) ListenHTTP3(ctx context.Context, ln QUICListener, on *exchange.Listener) error {
	for {
		if !e.cfg.Gate.Enter(ctx.Done()) {
			return nil
		}
		conn, err := ln.Accept(ctx)
		if err != nil {
			e.cfg.Gate.Cancel() // give the unused slot back
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		e.cfg.Gate.Accepted()
		e.mu.Lock()
		if e.closed {
			e.mu.Unlock()
			e.cfg.Gate.Leave()
			return nil
		}
		e.wg.Go(func() {
			defer e.cfg.Gate.Leave()
			e.serveHTTP3(conn, on)
		})
		e.mu.Unlock()
	}
}

// serveHTTP3 serves one HTTP/3 connection.
func (e *Engine) serveHTTP3(conn *quic.Conn, on *exchange.Listener) {
	e.tlsStats.handshakes.Add(1)
	if conn.ConnectionState().TLS.DidResume {
		e.tlsStats.resumed.Add(1)
	}
	closeConn := func() { _ = conn.CloseWithError(0, "") }
	if !e.cfg.HTTP2.TryTake() {
		closeConn()
		return
	}
	defer e.cfg.HTTP2.Cancel() // frees the slot that TryTake took
	// e.cutoff ends when the grace period of a shutdown is over.
	defer context.AfterFunc(e.cutoff, closeConn)()
	timeouts := &e.cfg.Timeouts
	// slots hands out the slots for this connection's requests. ctx ends when the connection should
	// shut down.
	slots, ctx := e.openSlots()
	defer e.closeSlots(slots)
	http3.Serve(ctx, conn, http3.ServerConfig{
		Handle: func(conn net.Conn) { e.serveStream(conn, slots, on, nil) }, FirstRequestTimeout: timeouts.Headers, IdleTimeout: timeouts.KeepAlive, WriteTimeout: timeouts.Body,
	})
}

// overHTTP3 reports whether conn is an HTTP/3 stream.
func overHTTP3(conn net.Conn) bool {
	s, ok := conn.(interface{ HTTP3() bool })
	return ok && s.HTTP3()
}
