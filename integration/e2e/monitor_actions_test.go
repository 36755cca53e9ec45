//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/monitor/cluster"
)

// Operators can drain backends and change weights from the monitor's page, but only with the
// secret. The test also checks that the process exports the metrics that the shipped dashboards
// use.
func TestPageActions(t *testing.T) {
	t.Parallel()
	const secret = "a secret of these tests"
	lab := procs.ForTest(t)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	m := startSingle(t, lab, "one", "all", "--monitor-actions", "--secret-file="+file)
	api := "http://" + m.Admin + "/api/v1/"

	request := func(ctx context.Context, method, path, body string, headers ...string) (int, string, error) {
		r, err := http.NewRequestWithContext(ctx, method, api+path, strings.NewReader(body))
		if err != nil {
			return 0, "", err
		}
		r.Close = true
		r.Header.Set("Content-Type", "application/json")
		for i := 0; i+1 < len(headers); i += 2 {
			r.Header.Set(headers[i], headers[i+1])
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return 0, "", err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		return resp.StatusCode, string(text), err
	}
	bearer := []string{"Authorization", "Bearer " + secret}
	awaitBackend := func(state string, weight int) {
		t.Helper()
		testkit.Await(t, func(ctx context.Context) error {
			var c cluster.State
			_, text, err := request(ctx, http.MethodGet, "cluster", "", bearer...)
			if err != nil {
				return err
			}
			if err := json.Unmarshal([]byte(text), &c); err != nil {
				return fmt.Errorf("%s: %w", text, err)
			}
			if len(c.Proxies) != 1 || len(c.Proxies[0].Backends) != 1 {
				return errors.New("no backend")
			}
			if b := c.Proxies[0].Backends[0]; b.State != state || b.Weight != weight {
				return fmt.Errorf("%s with weight %d, waiting for %s, %d", b.State, b.Weight, state, weight)
			}
			return nil
		})
	}
	awaitBackend("UP", 1)
	// Each step posts an action, and checks the HTTP status and then the backend's state and weight.
	// The backend "one" is the process's own counter.
	const drain = `{"backend":"one","drain":true}`
	crossOrigin := append([]string{"Origin", "http://evil.example.com"}, bearer...)
	for _, step := range []struct {
		path, body string
		headers    []string
		status     int
		state      string
		weight     int
	}{
		{"backends/drain", drain, nil, 401, "UP", 1}, // without the secret
		{"backends/drain", drain, crossOrigin, 405, "UP", 1},
		{"backends/drain", drain, bearer, 204, "DRAIN", 0},
		{"backends/drain", `{"backend":"one","drain":false}`, bearer, 204, "UP", 1},
		{"backends/weight", `{"backend":"one","weight":7}`, bearer, 204, "UP", 7},
		{"backends/weight", `{"backend":"one","weight":-1}`, bearer, 204, "UP", 1},  // back to the default
		{"backends/weight", `{"backend":"one","weight":300}`, bearer, 409, "UP", 1}, // too large
		{"backends/weight", `{"backend":"none","weight":2}`, bearer, 409, "UP", 1},
	} {
		status, text, err := request(testkit.Context(t), http.MethodPost, step.path, step.body, step.headers...)
		if err != nil || status != step.status {
			t.Fatalf("%s %s: %d %s, %v; want %d", step.path, step.body, status, text, err, step.status)
		}
		awaitBackend(step.state, step.weight)
	}

	api = "http://" + m.Admin + "/"
	status, text, err := request(testkit.Context(t), http.MethodGet, "metrics", "", bearer...)
	if err != nil || status != http.StatusOK {
		t.Fatalf("metrics: %d, %v", status, err)
	}
	checkDashboards(t, text)
}
