package replica

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"pingd/integration/testkit"
)

// Raft writes the first term before the first entry. A node that failed in between must
// still form its cluster.
func TestInterruptedBootstrap(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 1, func(cfg *Config) { cfg.Join, cfg.Expect = nil, 0 })
		nd := c.nodes[0]
		if err := nd.tryStart(); err != nil {
			t.Fatal(err)
		}
		c.leader()
		nd.stop()
		cfg := nd.config()
		store, err := c.openStore(&cfg, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		// The state after the first of the two writes.
		last, _ := store.Logs.LastIndex()
		for _, err := range []error{
			store.Logs.DeleteRange(1, last), store.Stable().SetUint64([]byte("CurrentTerm"), 1),
			store.Stable().SetUint64([]byte("LastVoteTerm"), 0), store.Close(),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
		nd.start()
		if got := c.leader().mustDo("INCR", "k"); got != ":1" {
			t.Fatalf("INCR k = %q, want 1", got)
		}
	})
}
