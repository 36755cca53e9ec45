//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// A user whose machine is lost for good replaces it with one command and loses no write: the
// leader is killed under load and its data deleted.
func TestReplaceLostMachine(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingd(t), Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	leader, err := cluster.WaitHealthy(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	c := startClients(cluster.Stores, 2, "n")
	defer c.end()
	c.more(t, 200)
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	c.more(t, 200)
	wipe(t, dirOf(t, lab, leader.Name()))
	fresh, err := cluster.AddStore(testkit.Context(t), "fresh")
	if err != nil {
		t.Fatal(err)
	}
	out := mustRun(t, "replace", leader.Name(), fresh.Name(), "--join="+strings.Join(cluster.RedisAddrs(), ","))
	t.Log(strings.TrimSpace(out))
	for i, n := range cluster.Stores {
		if n == leader {
			cluster.Stores[i] = fresh
		}
	}
	if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	for _, n := range cluster.Stores {
		testkit.Await(t, func(ctx context.Context) error {
			list, _, err := run(ctx, t, "members", "--join="+n.Redis)
			if strings.Contains(list, leader.Name()) || strings.Count(list, "\n") != 4 {
				err = errors.Join(err, fmt.Errorf("members on %s:\n%s", n.Name(), list))
			}
			return err
		})
	}
	// A repeated command reports that the old store is no member.
	if _, _, err := run(testkit.Context(t), t, "replace", leader.Name(), fresh.Name(), "--join="+fresh.Redis); err == nil || !strings.Contains(err.Error(), leader.Name()) {
		t.Errorf("repeated command: %v", err)
	}
	c.more(t, 200)
	c.check(t, fresh)
}
