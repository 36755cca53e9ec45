package sim

import (
	"context"
	"testing"
	"time"
)

// writeInterval is shorter than every slow sync in these tests, so it keeps a slow disk busy.
const writeInterval = 25 * time.Millisecond

// writeFor writes through a node, one command after the other, and returns how long the slowest one took.
// It starts at most one command per interval, which saves CPU time while the disks are fast.
func (w *world) writeFor(n *node, length, interval time.Duration) (longest time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end); {
		began := time.Now()
		w.sendRecorded(w.process(n), "INCR", "f")
		longest = max(longest, time.Since(began))
		time.Sleep(interval - time.Since(began))
	}
	return longest
}

// Every write waits for the leader's disk, so a leader with a slow disk must transfer its
// leadership. The table maps the duration of a sync to the time within which writes must be fast
// again.
func TestLeaderWithSlowDiskTransfersLeadership(t *testing.T) {
	for sync, within := range map[time.Duration]time.Duration{
		120 * time.Millisecond: 2500 * time.Millisecond, time.Second: 6 * time.Second, 1900 * time.Millisecond: 11 * time.Second,
	} {
		runScenario(t, 1, calmPlan(), func(w *world) {
			leader, other, _ := w.awaitRoles()
			leader.disk.SetSyncTime(sync)
			defer leader.disk.SetSyncTime(w.plan.syncTime)
			for _, n := range []*node{other, leader} { // the former leader has to store the new term first
				w.writeFor(n, within, writeInterval)
				if took := w.writeFor(n, time.Second, writeInterval); took > 50*time.Millisecond {
					w.fail("a sync of %s takes %s, and a write through %s still takes %s", leader.name, sync, n.name, took)
				}
				within = 3 * sync
			}
		})
	}
}

// A change of leader closes connections, so the leader must stay if a change would not help.
func TestSlowDisksThatChangeNoLeader(t *testing.T) {
	for name, fault := range map[string]func(w *world, leader, a, b *node){
		"all are slow": func(w *world, _, _, _ *node) {
			for _, n := range w.nodes {
				n.disk.SetSyncTime(300 * time.Millisecond)
			}
		},
		"the fast disks are not a majority": func(_ *world, leader, a, _ *node) {
			leader.disk.SetSyncTime(300 * time.Millisecond)
			a.disk.SetSyncTime(300 * time.Millisecond)
		},
		"slow for a moment": func(w *world, leader, _, _ *node) {
			leader.disk.SetSyncTime(200 * time.Millisecond)
			w.writeFor(leader, 600*time.Millisecond, writeInterval)
			leader.disk.SetSyncTime(w.plan.syncTime)
		},
		"slower than the others, but fast enough": func(_ *world, leader, _, _ *node) { leader.disk.SetSyncTime(30 * time.Millisecond) },
	} {
		runScenario(t, 1, calmPlan(), func(w *world) {
			leader, a, b := w.awaitRoles()
			term := w.process(leader).replica.Status().Term
			fault(w, leader, a, b)
			w.writeFor(leader, 4*time.Second, writeInterval)
			if now := w.process(leader).replica.Status().Term; now != term {
				w.fail("%s: term %d became %d", name, term, now)
			}
			for _, n := range w.nodes {
				n.disk.SetSyncTime(w.plan.syncTime)
			}
		})
	}
}

// An operator can transfer the leadership away from a node whose writes take longer than one
// transfer attempt.
func TestTransferFromSlowDisk(t *testing.T) {
	runScenario(t, 1, calmPlan(), func(w *world) {
		leader, next, _ := w.awaitRoles()
		leader.disk.SetSyncTime(1500 * time.Millisecond)
		defer leader.disk.SetSyncTime(w.plan.syncTime)
		w.sendIncrement(leader)
		p := w.process(leader)
		w.procs.Go(func() { _ = p.replica.Transfer(context.Background(), next.name) })
		time.Sleep(time.Second)
		if !w.process(next).replica.IsLeader() {
			w.fail("%s does not lead", next.name)
		}
	})
}

// A follower with a slow disk delays no write. It must also keep up, because after the next failure
// all writes depend on it.
func TestFollowerWithSlowDiskKeepsUp(t *testing.T) {
	runScenario(t, 1, calmPlan(), func(w *world) {
		leader, slow, _ := w.awaitRoles()
		slow.disk.SetSyncTime(time.Second)
		defer slow.disk.SetSyncTime(w.plan.syncTime)
		longest := w.writeFor(leader, 5*time.Second, 0)
		written := w.process(leader).replica.Status().LastIndex
		longest = max(longest, w.writeFor(leader, 5*time.Second, 0))
		if longest > 50*time.Millisecond {
			w.fail("a write took %s", longest)
		}
		if has := w.process(slow).replica.Status().LastIndex; has < written {
			w.fail("%s has %d of the %d entries that the leader had 5 s ago", slow.name, has, written)
		}
	})
}
