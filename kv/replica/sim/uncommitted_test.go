package sim

import (
	"testing"
	"time"

	"pingd/integration/testkit/simdisk"
)

// A former leader has an entry that was never committed, and a full disk, so it cannot remove the entry.
// After each refusal the new leader goes back one entry, until a request holds only entries that match.
// The commit index of that request must not reach the uncommitted entry.
func TestFormerLeaderWithFullDiskAppliesNoUncommittedEntry(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates minutes")
	}
	p := calmPlan()
	p.clients, p.electionTimeout, p.commitTimeout = 0, 2*time.Second, time.Second
	runScenario(t, 1, p, func(w *world) {
		former, next, _ := w.awaitRoles()
		for range 100 {
			w.sendRecorded(w.process(former), "INCR", "f")
		}
		// The isolated leader appends an increment that it can never commit, and the others elect a
		// new leader. The second call of isolateOnly, without nodes, restores all links.
		w.isolateOnly(former)
		w.sendIncrement(former)
		former.disk.SetFree(0)
		time.Sleep(10 * w.plan.electionTimeout)
		w.sendIncrement(next)
		w.isolateOnly()
		// The new leader needs this long to go back through the log. The watcher fails the run if
		// the entry is applied.
		time.Sleep(12 * time.Minute)
		former.disk.SetFree(simdisk.Capacity)
		time.Sleep(15 * time.Second)
	})
}

// A follower catches up soon after its disk has space again. Raft alone would wait up to 10 s
// before it retries.
func TestFollowerCatchesUpSoonAfterFullDisk(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates minutes")
	}
	runScenario(t, 1, calmPlan(), func(w *world) {
		leader, full, _ := w.awaitRoles()
		full.disk.SetFree(0)
		time.Sleep(22 * time.Second)
		full.disk.SetFree(simdisk.Capacity)
		written := w.process(leader).replica.Status().LastIndex
		time.Sleep(2 * time.Second)
		if has := w.process(full).replica.Status().LastIndex; has < written {
			w.fail("%s has %d of %d entries", full.name, has, written)
		}
	})
}
