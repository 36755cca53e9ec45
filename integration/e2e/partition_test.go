//go:build e2e

package e2e

import (
	"slices"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// Clients lose no acknowledged write and read nothing stale when stores are cut off from one
// another, in one direction or both, while clients reach all of them.
func TestPartitions(t *testing.T) {
	net := procs.NewNetwork(t, 3)
	lab := procs.ForTest(t)
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{
		Binary: pingd(t), Stores: 3, Hosts: net.Hosts, StoreArgs: []string{"--insecure"},
	})
	if err != nil {
		t.Fatal(err)
	}
	c := startClients(cluster.Stores, 3, "n")
	defer c.end()
	cuts := []struct {
		name string
		do   func(leader int) error
	}{
		{"the leader from all", net.Isolate},
		{"a follower from all", func(l int) error { return net.Isolate((l + 1) % 3) }},
		{"what the leader sends", func(l int) error {
			if err := net.Cut(l, (l+1)%3); err != nil {
				return err
			}
			return net.Cut(l, (l+2)%3)
		}},
		{"what the leader is sent", func(l int) error {
			if err := net.Cut((l+1)%3, l); err != nil {
				return err
			}
			return net.Cut((l+2)%3, l)
		}},
		{"the leader from one", func(l int) error { return net.Cut(l, (l+1)%3) }},
	}
	for range faultRounds() {
		for _, cut := range cuts {
			leader, err := cluster.WaitHealthy(testkit.Context(t))
			if err != nil {
				t.Fatalf("before %s: %v", cut.name, err)
			}
			c.more(t, 60)
			if err := cut.do(slices.Index(cluster.Stores, leader)); err != nil {
				t.Fatal(err)
			}
			c.more(t, 200) // a majority continues after every cut
			if err := net.Heal(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	c.more(t, 60)
	c.check(t, cluster.Stores[0])
}
