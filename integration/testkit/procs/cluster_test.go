//go:build e2e

package procs

import (
	"slices"
	"testing"

	"pingd/integration/testkit"
)

// All tests of clusters rest on this: one starts, its leader is found, killed and replaced,
// and the cluster recovers.
func TestCluster(t *testing.T) {
	lab := ForTest(t)
	dir, err := lab.Dir("bin")
	if err != nil {
		t.Fatal(err)
	}
	binary, err := Build(t.Context(), dir, "cmd/pingd") // the first one on a machine takes long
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
	old, err := c.WaitHealthy(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := old.Kill(); err != nil {
		t.Fatal(err)
	}
	now, err := c.WaitLeader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if now == old {
		t.Errorf("%s is reported as leader after it was killed", old.Name())
	}
	if err := testkit.Poll(ctx, RespondsOK("http://"+c.Proxies[0].HTTP+"/")); err != nil {
		t.Errorf("a visit after the kill: %v", err)
	}
	if err := old.Restart(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.WaitHealthy(ctx); err != nil {
		t.Error(err)
	}
	for _, n := range slices.Backward(c.Nodes()) { // those first that use the store
		if err := n.Terminate(testkit.Context(t)); err != nil {
			t.Error(err)
		}
	}
}
