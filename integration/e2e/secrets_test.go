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

// The secret is changed while the nodes are restarted one by one: nobody who knows the old one
// before, or the new one after, is refused at any moment.
func TestSecretIsChangedWithoutAGap(t *testing.T) {
	t.Parallel()
	const before, after = "the secret before", "the secret after"
	file := filepath.Join(t.TempDir(), "secret")
	write := func(lines ...string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(before)
	c, err := procs.StartCluster(testkit.Context(t), procs.ForTest(t), procs.ClusterConfig{
		Binary: pingd(t), Stores: 3, Secret: before, StoreArgs: []string{"--secret-file=" + file},
	})
	if err != nil {
		t.Fatal(err)
	}

	var known atomic.Value
	known.Store(before)
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	var asked atomic.Int64
	for _, n := range c.Stores {
		wg.Go(func() {
			for ctx.Err() == nil {
				if err := logIn(ctx, n, known.Load().(string)); err != nil {
					t.Errorf("%s: %v", n.Name(), err)
					return
				}
				asked.Add(1)
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	restart := func(lines ...string) {
		t.Helper()
		write(lines...)
		for _, n := range c.Stores {
			if err := errors.Join(n.Terminate(testkit.Context(t)), n.Restart(testkit.Context(t))); err != nil {
				t.Fatal(err)
			}
			testkit.Await(t, func(ctx context.Context) error { // as the other nodes see it, and itself
				for _, n := range c.Stores {
					if _, err := respclient.AskAs(ctx, n.Redis, known.Load().(string), "INCR", "n"); err != nil {
						return err
					}
				}
				return nil
			})
		}
	}
	restart(before, after)
	restart(after, before)
	known.Store(after)
	restart(after)
	testkit.Eventually(t, "30 logins", func() bool { return asked.Load() >= 30 || t.Failed() })
	stop()
	wg.Wait()
	if _, err := respclient.AskAs(testkit.Context(t), c.Stores[0].Redis, before, "PING"); err == nil || !strings.Contains(err.Error(), "WRONGPASS") {
		t.Errorf("the secret before is still valid: %v", err)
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
		return nil // it restarts
	}
	res.Body.Close()
	if res.StatusCode == http.StatusUnauthorized {
		return fmt.Errorf("admin listener: %s", res.Status)
	}
	return nil
}
