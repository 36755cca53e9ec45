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

// A permanently lost machine can be replaced with one command, without losing a write. Here the
// leader is killed under load and its data is deleted.
func TestReplaceLostMachine(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	leader, err := cluster.WaitHealthy(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	// Two clients per store increment and read the key "n". At the end, check verifies that their
	// history is linearizable.
	c := startCounterClients(cluster.Stores, 2, "n")
	defer c.stopAndWait()
	c.awaitReplies(t, 200)
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	c.awaitReplies(t, 200)
	wipe(t, labDir(t, lab, leader.Name()))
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
			list, _, err := runPingd(ctx, t, "members", "--join="+n.Redis)
			const wantLines = 4 // a heading and three members
			if strings.Contains(list, leader.Name()) || strings.Count(list, "\n") != wantLines {
				err = errors.Join(err, fmt.Errorf("members on %s:\n%s", n.Name(), list))
			}
			return err
		})
	}
	// Running the command again reports that the old store is not a member.
	if _, _, err := runPingd(testkit.Context(t), t, "replace", leader.Name(), fresh.Name(), "--join="+fresh.Redis); err == nil || !strings.Contains(err.Error(), leader.Name()) {
		t.Errorf("repeated command: %v", err)
	}
	c.awaitReplies(t, 200)
	c.check(t, fresh)
}
