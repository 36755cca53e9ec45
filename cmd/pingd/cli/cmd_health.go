package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"pingd/cmd/pingd/config"
)

const (
	healthTimeout = 2 * time.Second        // for one request
	healthPoll    = 100 * time.Millisecond // between requests, with --wait
	maxHealthWait = time.Hour
)

// healthCmd is "pingd health".
type healthCmd struct {
	Ready bool          `name:"ready" help:"Check whether the process is ready to serve, not only whether it is alive."`
	Wait  time.Duration `name:"wait" default:"0s" placeholder:"TIME" help:"Retry for this long until the process is healthy."`
}

// Problems implements config.Checker.
func (c *healthCmd) Problems(config.Options) []config.Problem {
	if c.Wait >= 0 && c.Wait <= maxHealthWait {
		return nil
	}
	return []config.Problem{{Where: "--wait=" + c.Wait.String(), Rule: "must be from 0s to 1h", Hint: "--wait=30s"}}
}

// Run asks the process on this machine whether it is healthy.
func (c *healthCmd) Run(ctx context.Context, e *env) error {
	transport, base, err := e.adminTransport()
	if err != nil {
		return err
	}
	transport.DisableKeepAlives = true
	defer transport.CloseIdleConnections()
	url := base + "/healthz"
	if c.Ready {
		url = base + "/readyz"
	}
	deadline := time.Now().Add(c.Wait)
	for {
		err := checkHealth(ctx, transport, url)
		if err == nil {
			fmt.Fprintln(e.out, "ok")
			return nil
		}
		if ctx.Err() != nil || !time.Now().Before(deadline) {
			return err
		}
		select {
		case <-ctx.Done():
		case <-time.After(healthPoll):
		}
	}
}

// checkHealth requests url. It returns nil for status 200, and otherwise an error with the reasons
// from the response body.
func checkHealth(ctx context.Context, transport http.RoundTripper, url string) error {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return fmt.Errorf("query %s: %w", url, err)
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("query %s: %w\nhint: this checks the process on this machine; use --admin-addr=HOST:PORT for another process", url, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	if resp.StatusCode == http.StatusBadRequest && strings.HasPrefix(url, "http:") {
		return fmt.Errorf("query %s: %s\nhint: if the process uses TLS, add its --tls-ca, --tls-cert and --tls-key", url, resp.Status)
	}
	reason, err := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
	if err != nil {
		return fmt.Errorf("query %s: %w", url, err)
	}
	return fmt.Errorf("query %s: %s: %s", url, resp.Status, strings.ReplaceAll(strings.TrimSpace(string(reason)), "\n", "; "))
}
