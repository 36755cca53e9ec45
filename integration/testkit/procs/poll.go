package procs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/respclient"
)

// errExited cancels the wait for a process that has exited.
var errExited = errors.New("process ended")

// WaitReady is like testkit.Poll, but returns at once if the process exits. The error includes the
// last lines of the process's output.
func (p *Process) WaitReady(ctx context.Context, check func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	done := p.Done()
	err := testkit.Poll(ctx, func(ctx context.Context) error {
		select {
		case <-done:
			cancel(errExited)
		default:
		}
		return check(ctx)
	})
	if err != nil {
		return fmt.Errorf("wait for %s (%s): %w\n%s", p.Name(), p.state(), err, p.Tail(20))
	}
	return nil
}

// Listens returns a condition for testkit.Poll: addr accepts connections.
func Listens(addr string) func(context.Context) error {
	return func(ctx context.Context) error {
		d := net.Dialer{Timeout: time.Second}
		conn, err := d.DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	}
}

// RespondsOK returns a condition for testkit.Poll that holds when a GET of url returns 200. For
// https, the context needs a TLS configuration (respclient.WithTLS).
func RespondsOK(url string) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return fmt.Errorf("ask %s: %w", url, err)
		}
		// Do not keep the connection, or tests would find leaked goroutines.
		req.Close = true
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: respclient.TLSOf(ctx)}}
		res, err := client.Do(req)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		body, err := io.ReadAll(io.LimitReader(res.Body, 512))
		if err != nil {
			return fmt.Errorf("read %s: %w", url, err)
		}
		if res.StatusCode != http.StatusOK {
			return fmt.Errorf("%s answers %s: %s", url, res.Status, body)
		}
		return nil
	}
}
