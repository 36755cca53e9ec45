//go:build e2e

package e2e

import (
	"slices"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// No acknowledged write is lost and no read is stale when the stores are partitioned, in one
// direction or both, while clients can still reach all of them.
func TestPartitions(t *testing.T) {
	net := procs.NewNetwork(t, 3)
	lab := procs.ForTest(t)
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{
		Binary: pingdPath(t), Stores: 3, Hosts: net.Hosts, StoreArgs: []string{"--insecure"},
	})
	if err != nil {
		t.Fatal(err)
	}
	// Three clients per store increment and read the key "n". At the end, check verifies that their
	// history is linearizable.
	c := startCounterClients(cluster.Stores, 3, "n")
	defer c.stopAndWait()
	// Each cut gets the leader's index. net.Cut(from, to) drops the packets in one direction.
	cuts := []struct {
		name  string
		apply func(leader int) error
	}{
		{"isolating the leader", net.Isolate},
		{"isolating a follower", func(l int) error { return net.Isolate((l + 1) % 3) }},
		{"dropping packets from the leader", func(l int) error {
			if err := net.Cut(l, (l+1)%3); err != nil {
				return err
			}
			return net.Cut(l, (l+2)%3)
		}},
		{"dropping packets to the leader", func(l int) error {
			if err := net.Cut((l+1)%3, l); err != nil {
				return err
			}
			return net.Cut((l+2)%3, l)
		}},
		{"dropping packets from the leader to one follower", func(l int) error { return net.Cut(l, (l+1)%3) }},
	}
	for range faultRounds() {
		for _, cut := range cuts {
			leader, err := cluster.WaitHealthy(testkit.Context(t))
			if err != nil {
				t.Fatalf("before %s: %v", cut.name, err)
			}
			c.awaitReplies(t, 60)
			if err := cut.apply(slices.Index(cluster.Stores, leader)); err != nil {
				t.Fatal(err)
			}
			c.awaitReplies(t, 200) // a majority keeps serving in every case
			if err := net.Heal(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	c.awaitReplies(t, 60)
	c.check(t, cluster.Stores[0])
}
