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

// handshakeLoad is a set of clients that open a new TLS connection for each request.
type handshakeLoad struct {
	addr    string
	clients int
	resume  bool          // resume the TLS session instead of performing a full handshake
	pause   time.Duration // of each client after a request
}

// run sends requests until ctx is done. The latency of a request includes its handshake.
func (v *handshakeLoad) run(ctx context.Context) (wrkResult, error) {
	var mu sync.Mutex
	var latencies []time.Duration
	var errs error
	var wg sync.WaitGroup
	begin := time.Now()
	for range v.clients {
		wg.Go(func() {
			clientLatencies, err := v.runClient(ctx)
			mu.Lock()
			defer mu.Unlock()
			latencies = append(latencies, clientLatencies...)
			errs = errors.Join(errs, err)
		})
	}
	wg.Wait()
	r := wrkResult{}
	r.setLatencies(latencies)
	r.rate = float64(r.requests) / time.Since(begin).Seconds()
	return r, errs
}

// errResumed means that a session was resumed when a full handshake was expected, or the reverse.
var errResumed = errors.New("unexpected kind of TLS handshake")

// runClient runs one client and returns the latency of each request.
func (v *handshakeLoad) runClient(ctx context.Context) (latencies []time.Duration, err error) {
	// Offer no post-quantum key exchange, because OpenSSL supports it only from version 3.5.
	cfg := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256}} //nolint:gosec // the proxy's own certificate
	if v.resume {
		cfg.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	}
	for ctx.Err() == nil {
		start := time.Now()
		resumed, err := v.sendRequest(cfg)
		if err != nil {
			return latencies, fmt.Errorf("request %d over a new TLS connection: %w", len(latencies)+1, err)
		}
		wantResumed := v.resume && len(latencies) > 0 // the first connection has no session to resume
		if resumed != wantResumed {
			return latencies, fmt.Errorf("request %d: %w: resumed: %t", len(latencies)+1, errResumed, resumed)
		}
		latencies = append(latencies, time.Since(start))
		select {
		case <-time.After(v.pause):
		case <-ctx.Done():
		}
	}
	return latencies, nil
}

// sendRequest sends one request over a new connection.
func (v *handshakeLoad) sendRequest(cfg *tls.Config) (resumed bool, err error) {
	conn, err := tls.Dial("tcp", v.addr, cfg)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(startTimeout))
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: bench\r\nConnection: close\r\n\r\n"); err != nil {
		return false, err
	}
	n, err := io.Copy(io.Discard, conn)
	if err == nil && n == 0 {
		err = io.ErrUnexpectedEOF
	}
	return conn.ConnectionState().DidResume, err
}
