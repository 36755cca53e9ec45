package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"pingd/integration/testkit/simdisk"
	"pingd/kv/replica/logstore"
)

// A node that was down for a long time must have all entries soon after it is back. Until then,
// another failure would stop the cluster.
func TestRestartedNodeCatchesUpSoon(t *testing.T) {
	runScenario(t, 1, calmPlan(), restartAfterAMinute)
}

// calmPlan returns the plan of a healthy cluster without faults.
func calmPlan() plan {
	return plan{
		nodes: 3, logStore: logstore.WAL, electionTimeout: 150 * time.Millisecond, commitTimeout: 10 * time.Millisecond, staleBound: time.Second,
		diskSlow: 2 * time.Second, diskStall: 20 * time.Second, snapshotBytes: 1 << 30, minTrailing: 64,
		latency: 100 * time.Microsecond, jitter: time.Millisecond, syncTime: time.Millisecond,
		clients: 1, length: time.Millisecond,
	}
}

// restartAfterAMinute kills a follower, and writes once it has been down for a minute. The
// simulation restarts a killed node at its time in w.downUntil. The node then has a second to catch
// up.
func restartAfterAMinute(w *world) {
	leader, down, _ := w.awaitRoles()
	w.locked(func() {
		w.downUntil[down] = time.Now().Add(time.Minute)
		down.proc.kill("kill -9")
	})
	time.Sleep(time.Minute)
	w.sendIncrement(leader)
	written := w.process(leader).replica.Status().Applied
	began := time.Now()
	for p := w.process(down); p == nil || p.replica.Status().Applied < written; p = w.process(down) {
		time.Sleep(5 * time.Millisecond)
		if took := time.Since(began); took > time.Second {
			w.fail("%s is back and still lacks entries after %s", down.name, took)
			return
		}
	}
}

// A leader that is killed soon after its election is replaced as quickly as any other leader. The
// followers notice the refused connections and do not wait for the election timeout.
func TestNewLeaderIsReplacedAtOnce(t *testing.T) {
	for seed := range uint64(4) {
		runScenario(t, seed+1, calmPlan(), killNewLeader)
	}
}

// killNewLeader transfers the leadership, and kills the new leader 20 ms after its election.
// Another node must lead within 100 ms, which is less than the election timeout of 150 ms.
func killNewLeader(w *world) {
	leader, _, _ := w.awaitRoles()
	time.Sleep(time.Second) // all nodes are connected
	_ = w.process(leader).replica.Transfer(context.Background(), "")
	next := leader
	for next == leader || !w.process(next).replica.IsLeader() {
		time.Sleep(time.Millisecond)
		next = w.nodes[(slices.Index(w.nodes, next)+1)%len(w.nodes)]
	}
	time.Sleep(20 * time.Millisecond)
	w.locked(func() {
		w.downUntil[next] = time.Now().Add(time.Second)
		next.proc.kill("kill -9")
	})
	ended := time.Now()
	leads := func(n *node) bool { return n != next && w.process(n).replica.IsLeader() }
	for !slices.ContainsFunc(w.nodes, leads) {
		if took := time.Since(ended); took > 100*time.Millisecond {
			w.fail("no other leader %s after %s was killed", took, next.name)
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// A node falls behind the leader's log while its disk is full, so it needs a snapshot, which it
// cannot store. It must catch up within 3 s of having space again, whether it was running or down
// meanwhile. Raft alone would wait longer after each failed snapshot, up to 10 s.
func TestNodeThatNeedsSnapshotCatchesUpSoon(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates minutes")
	}
	for _, absent := range []bool{false, true} {
		p := calmPlan()
		p.clients, p.snapshotBytes, p.minTrailing = 0, 256, 1
		p.electionTimeout, p.commitTimeout = 500*time.Millisecond, 200*time.Millisecond
		runScenario(t, 1, p, func(w *world) {
			leader, lagging, _ := w.awaitRoles()
			lagging.disk.SetFree(0)
			for range 4 { // the leader takes several snapshots
				for range 100 {
					w.sendRecorded(w.process(leader), "INCR", "f")
				}
				time.Sleep(3 * time.Second)
			}
			w.locked(func() {
				lagging.absent = absent
				if absent {
					lagging.proc.kill("kill -9")
				}
			})
			time.Sleep(43 * time.Second)
			lagging.disk.SetFree(simdisk.Capacity)
			w.locked(func() { lagging.absent = false })
			written := w.process(leader).replica.Status().Applied
			time.Sleep(3 * time.Second)
			if has := w.process(lagging).replica.Status().Applied; has < written {
				w.fail("absent: %t; %s has applied %d of %d entries", absent, lagging.name, has, written)
			}
		})
	}
}
