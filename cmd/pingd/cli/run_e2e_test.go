//go:build e2e

package cli

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"pingd/cmd/pingd/node"
)

// cancelAt collects output, and calls cancel once the output contains text.
type cancelAt struct {
	bytes.Buffer
	text   string
	cancel func()
}

func (c *cancelAt) Write(b []byte) (int, error) {
	n, err := c.Buffer.Write(b)
	if strings.Contains(c.String(), c.text) {
		c.cancel()
	}
	return n, err
}

// The daemon stops gracefully when its context ends. The test cancels the context as soon as the
// log announces the URL "for the monitor", which happens at the start.
func TestRunEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var out bytes.Buffer
	errs := cancelAt{text: "for the monitor", cancel: cancel}
	status := run(ctx, []string{"--role=proxy,monitor", "--backend=127.0.0.1:1", "--admin-addr=:0", "--proxy-addr=:0", "--monitor-docker=off", "--data=" + t.TempDir()}, nil, node.TryBind, &out, &errs)
	if status != 0 || !strings.Contains(errs.String(), "pingd has stopped") {
		t.Errorf("status %d, log\n%s", status, &errs)
	}
}

func TestRunFailsWithoutItsAccessLog(t *testing.T) {
	status, _, errs := runPingd(t, nil, "--role=proxy", "--backend=127.0.0.1:1", "--admin-addr=:0", "--proxy-addr=:0", "--access-log=/no/such/file")
	if status != statusFailed || !strings.Contains(errs, "--access-log=/no/such/file: ") {
		t.Errorf("status %d, errors %q", status, errs)
	}
}
