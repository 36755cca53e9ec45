//go:build e2e && deep

package e2e

import (
	"slices"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// A machine loses a tenth of the packets in both directions. The other two go on serving, and one of them leads.
func TestStoreWithPacketLoss(t *testing.T) {
	for i, name := range []string{"leader", "follower"} {
		t.Run(name, func(t *testing.T) {
			s := startStoreMachines(t)
			time.Sleep(time.Second) // all connections are open
			machines := s.leaderFirst()
			victim, survivor := machines[i], machines[2]
			termBefore, lossy := s.view(survivor).Term, s.view(victim).Name
			s.must(victim.DropFrames(10, 10))
			var took []time.Duration
			var lossyLedFor time.Duration
			for began := time.Now(); time.Since(began) < 10*time.Second; time.Sleep(20 * time.Millisecond) {
				took = append(took, s.write(survivor))
				if s.view(survivor).Leader == lossy {
					lossyLedFor = time.Since(began)
				}
			}
			slices.Sort(took)
			t.Logf("%d writes, median %v, 99th percentile %v, %d new terms",
				len(took), took[len(took)/2], took[len(took)*99/100], s.view(survivor).Term-termBefore)
			testkit.CheckDuration(t, "the machine that loses packets led", lossyLedFor, 3*time.Second)
			testkit.CheckDuration(t, "the slowest write", slices.Max(took), 1500*time.Millisecond)
		})
	}
}
