//go:build e2e && deep

package e2e

import (
	"slices"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// One of three store machines loses a tenth of its packets in both directions. The other two keep
// serving, and one of them is the leader. For ten seconds, the test times writes through a healthy
// machine, and checks in that store's status (its view) which machine leads.
func TestStoreWithPacketLoss(t *testing.T) {
	for i, name := range []string{"leader", "follower"} {
		t.Run(name, func(t *testing.T) {
			s := startStoreMachines(t)
			time.Sleep(time.Second) // wait until all connections are open
			machines := s.leaderFirst()
			victim, survivor := machines[i], machines[2]
			termBefore, lossy := s.view(survivor).Term, s.view(victim).Name
			s.must(victim.DropFrames(10 /* % sent */, 10 /* % received */))
			var latencies []time.Duration
			var lossyLedFor time.Duration
			for began := time.Now(); time.Since(began) < 10*time.Second; time.Sleep(20 * time.Millisecond) {
				latencies = append(latencies, s.write(survivor))
				if s.view(survivor).Leader == lossy {
					lossyLedFor = time.Since(began)
				}
			}
			slices.Sort(latencies)
			t.Logf("%d writes, median %v, 99th percentile %v, %d new terms",
				len(latencies), latencies[len(latencies)/2], latencies[len(latencies)*99/100], s.view(survivor).Term-termBefore)
			testkit.CheckDuration(t, "the machine that loses packets led", lossyLedFor, 3*time.Second)
			testkit.CheckDuration(t, "the slowest write", slices.Max(latencies), 1500*time.Millisecond)
		})
	}
}
