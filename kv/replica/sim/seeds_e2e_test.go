//go:build e2e

package sim

import "testing"

// TestMoreSeeds continues after the seeds of TestSeeds. It uses no real sockets or clocks: the tag
// only keeps its CPU time out of the first tier.
func TestMoreSeeds(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates many clusters")
	}
	runSeeds(t, defaultSeeds+1, 42 /* count */)
}
