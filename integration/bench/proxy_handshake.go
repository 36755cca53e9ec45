//go:build e2e

package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// visitors make a TLS connection for each request.
type visitors struct {
	addr    string
	clients int
	resume  bool
	pause   time.Duration // of each client after a request
}

// run lets them visit until ctx ends. A request counts with its handshake.
func (v *visitors) run(ctx context.Context) (wrkResult, error) {
	var mu sync.Mutex
	var took []time.Duration
	var errs error
	var wg sync.WaitGroup
	begin := time.Now()
	for range v.clients {
		wg.Go(func() {
			own, err := v.visit(ctx)
			mu.Lock()
			defer mu.Unlock()
			took, errs = append(took, own...), errors.Join(errs, err)
		})
	}
	wg.Wait()
	r := wrkResult{}
	r.setTimes(took)
	r.rate = float64(r.requests) / time.Since(begin).Seconds()
	return r, errs
}

// errResumed means that sessions are resumed when they should not, or the reverse.
var errResumed = errors.New("unexpected kind of TLS handshake")

// visit is one client. It returns the time that each request took.
func (v *visitors) visit(ctx context.Context) (took []time.Duration, err error) {
	// Without post-quantum keys, which OpenSSL has from 3.5 on.
	cfg := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256}} //nolint:gosec // the proxy's own certificate
	if v.resume {
		cfg.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	}
	for ctx.Err() == nil {
		start := time.Now()
		resumed, err := v.request(cfg)
		if err != nil {
			return took, fmt.Errorf("request %d over a new TLS connection: %w", len(took)+1, err)
		}
		if resumed != (v.resume && len(took) > 0) {
			return took, fmt.Errorf("request %d: %w: resumed: %t", len(took)+1, errResumed, resumed)
		}
		took = append(took, time.Since(start))
		select {
		case <-time.After(v.pause):
		case <-ctx.Done():
		}
	}
	return took, nil
}

// request sends one over a connection of its own.
func (v *visitors) request(cfg *tls.Config) (resumed bool, err error) {
	conn, err := tls.Dial("tcp", v.addr, cfg)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(startWithin))
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: bench\r\nConnection: close\r\n\r\n"); err != nil {
		return false, err
	}
	n, err := io.Copy(io.Discard, conn)
	if err == nil && n == 0 {
		err = io.ErrUnexpectedEOF
	}
	return conn.ConnectionState().DidResume, err
}
