package socket

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"pingd/kv/backoff"
)

// The shortest and the longest delay after a failed accept.
const (
	retryMin = 5 * time.Millisecond
	retryMax = time.Second
)

// AcceptBackoff returns the delays to use after consecutive failures to accept a connection. It
// is for event loops, which cannot block in Accept.
func AcceptBackoff() backoff.Exponential { return backoff.Exponential{Min: retryMin, Max: retryMax} }

// Accept returns the next connection of ln. It logs errors such as "too many open files" and
// retries, because a server must outlive them. It returns an error only if ln is closed, or if ctx
// is done when an attempt has failed. Cancelling ctx does not interrupt ln.Accept: close ln too.
func Accept(ctx context.Context, ln net.Listener, log *slog.Logger) (net.Conn, error) {
	delays := AcceptBackoff()
	for {
		conn, err := ln.Accept()
		if err == nil || errors.Is(err, net.ErrClosed) {
			return conn, err
		}
		if ctx.Err() != nil {
			return nil, net.ErrClosed
		}
		delay := delays.Next()
		log.Warn("could not accept a connection", "addr", ln.Addr().String(), "err", err, "retry_in", delay)
		if !backoff.Sleep(ctx, delay) {
			return nil, net.ErrClosed
		}
	}
}

// RetryListener is a listener whose Accept fails only once the listener is closed.
type RetryListener struct {
	net.Listener
	log    *slog.Logger
	open   context.Context // done after Close
	cancel context.CancelFunc
}

// Retry wraps ln so that its Accept method retries like the function Accept.
func Retry(ln net.Listener, log *slog.Logger) *RetryListener {
	open, cancel := context.WithCancel(context.Background())
	return &RetryListener{Listener: ln, log: log, open: open, cancel: cancel}
}

// Accept returns the next connection, or an error if the listener is closed.
func (l *RetryListener) Accept() (net.Conn, error) { return Accept(l.open, l.Listener, l.log) }

// Close closes the listener, and interrupts an Accept that is waiting to retry.
func (l *RetryListener) Close() error {
	l.cancel()
	return l.Listener.Close()
}
