//go:build e2e

package procs

import (
	"slices"
	"testing"

	"pingd/integration/testkit"
)

// This test covers the operations that all cluster tests rely on: starting a cluster, finding and
// killing its leader, and waiting for the recovery.
func TestCluster(t *testing.T) {
	lab := ForTest(t)
	dir, err := lab.Dir("bin")
	if err != nil {
		t.Fatal(err)
	}
	binary, err := Build(t.Context(), dir, "cmd/pingd") // no timeout, because the first build on a machine is slow
	if err != nil {
		t.Fatal(err)
	}
	ctx := testkit.Context(t)
	c, err := StartCluster(ctx, lab, ClusterConfig{Binary: binary, Stores: 3, Counters: 1, Proxies: 1, Monitor: true})
	if err != nil {
		t.Fatal(err)
	}
	if n := len(c.Nodes()); n != 6 {
		t.Errorf("%d processes, want 6", n)
	}
	oldLeader, err := c.WaitHealthy(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := oldLeader.Kill(); err != nil {
		t.Fatal(err)
	}
	newLeader, err := c.WaitLeader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if newLeader == oldLeader {
		t.Errorf("%s is reported as leader after it was killed", oldLeader.Name())
	}
	if err := testkit.Poll(ctx, RespondsOK("http://"+c.Proxies[0].HTTP+"/")); err != nil {
		t.Errorf("a visit after the kill: %v", err)
	}
	if err := oldLeader.Restart(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.WaitHealthy(ctx); err != nil {
		t.Error(err)
	}
	for _, n := range slices.Backward(c.Nodes()) { // stop the store's clients first
		if err := n.Terminate(testkit.Context(t)); err != nil {
			t.Error(err)
		}
	}
}
