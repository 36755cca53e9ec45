package replica

import (
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// Only a log entry may expire a key. If a read hid a key by the node's clock, the key would come
// back when that clock is corrected, or when a node with a slower clock becomes the leader.
func TestExpiredKeyStaysGoneWhenTheClockGoesBack(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		var clockOffset atomic.Int64
		nd := newCluster(t, 1, func(cfg *Config) {
			cfg.Now = func() time.Time { return time.Now().Add(time.Duration(clockOffset.Load())) }
		}).form()
		testkit.Eventually(t, "the node's own record to be written", func() bool { _, ok := nd.replica().fsm.Member(nd.name); return ok })
		nd.mustDo("SET", "k", "v", "PX", "60000")

		// Within expiryGrace, a read does not wait for the entry that removes the key.
		clockOffset.Store(int64(time.Minute + expiryGrace/2))
		whileAhead := nd.mustDo("GET", "k")
		clockOffset.Store(0)
		if afterwards := nd.mustDo("GET", "k"); whileAhead == "$-1" && afterwards != "$-1" {
			t.Errorf("the expired key is back: %q", afterwards)
		}
	})
}
