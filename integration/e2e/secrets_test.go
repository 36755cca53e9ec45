//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// The secret can be rotated with rolling restarts. A client is never rejected, whether it still
// uses the old secret or has switched to the new one.
func TestSecretIsChangedWithoutAGap(t *testing.T) {
	t.Parallel()
	const oldSecret, newSecret = "the secret before", "the secret after"
	file := filepath.Join(t.TempDir(), "secret")
	write := func(lines ...string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(oldSecret)
	c, err := procs.StartCluster(testkit.Context(t), procs.ForTest(t), procs.ClusterConfig{
		Binary: pingdPath(t), Stores: 3, Secret: oldSecret, StoreArgs: []string{"--secret-file=" + file},
	})
	if err != nil {
		t.Fatal(err)
	}

	var clientSecret atomic.Value
	clientSecret.Store(oldSecret)
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	var logins atomic.Int64
	for _, n := range c.Stores {
		wg.Go(func() {
			for ctx.Err() == nil {
				if err := logIn(ctx, n, clientSecret.Load().(string)); err != nil {
					t.Errorf("%s: %v", n.Name(), err)
					return
				}
				logins.Add(1)
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	rollingRestart := func(lines ...string) {
		t.Helper()
		write(lines...)
		for _, n := range c.Stores {
			if err := errors.Join(n.Terminate(testkit.Context(t)), n.Restart(testkit.Context(t))); err != nil {
				t.Fatal(err)
			}
			testkit.Await(t, func(ctx context.Context) error { // wait until every node can write again
				for _, n := range c.Stores {
					if _, err := respclient.AskAs(ctx, n.Redis, clientSecret.Load().(string), "INCR", "n"); err != nil {
						return err
					}
				}
				return nil
			})
		}
	}
	// A store logs in to others with the first secret in the file, and accepts all of them.
	rollingRestart(oldSecret, newSecret)
	rollingRestart(newSecret, oldSecret)
	clientSecret.Store(newSecret)
	rollingRestart(newSecret)
	testkit.Eventually(t, "30 logins", func() bool { return logins.Load() >= 30 || t.Failed() })
	stop()
	wg.Wait()
	if _, err := respclient.AskAs(testkit.Context(t), c.Stores[0].Redis, oldSecret, "PING"); err == nil || !strings.Contains(err.Error(), "WRONGPASS") {
		t.Errorf("the old secret is still valid: %v", err)
	}
}

// logIn logs in to both ports of a store, as an application and as an operator. It returns an error
// only if the password is refused.
func logIn(ctx context.Context, n *procs.Node, secret string) error {
	if _, err := respclient.AskAs(ctx, n.Redis, secret, "PING"); err != nil && strings.Contains(err.Error(), "PASS") {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Admin+"/status", nil)
	if err != nil {
		return err
	}
	req.Close = true
	req.SetBasicAuth("", secret)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil // the store is restarting
	}
	res.Body.Close()
	if res.StatusCode == http.StatusUnauthorized {
		return fmt.Errorf("admin listener: %s", res.Status)
	}
	return nil
}
