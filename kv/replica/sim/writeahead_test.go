package sim

import (
	"context"
	"testing"
	"time"
)

// A leader sends entries while its own disk is still writing them. Each scenario makes the leader
// lose such an entry at the worst moment.
//
// Each script stops a disk with freezeLog, uses isolateOnly to choose which nodes receive the
// entry, and ends with a power cut of the node whose disk lacks it.
func TestLeaderLosesWhatItSent(t *testing.T) {
	for name, script := range map[string]func(*world){
		"only one follower has the entry":                 loseEntryInPowerCut,
		"the leader's write fails first":                  loseEntryInFailedWrite,
		"the leader acknowledges the entry as a follower": loseConfirmedEntry,
		"the entry is a change of members":                loseChangeOfMembers,
		"a follower loses the entry":                      loseEntryOfFollower,
	} {
		t.Run(name, func(t *testing.T) {
			for seed := uint64(1); seed <= 2; seed++ { // these seeds cover both kinds of log store
				p := healthyPlan(seed)
				p.commitTimeout = 10 * time.Millisecond
				runScenario(t, seed, p, script)
			}
		})
	}
}

// healthyPlan returns the plan of a seed, changed to a cluster of three without faults.
func healthyPlan(seed uint64) plan {
	p := makePlan(randomStream(seed, "plan", 0))
	p.nodes = 3
	p.spare = 0
	p.clients = 3
	p.length = time.Millisecond
	p.faults = nil
	p.electionTimeout = 150 * time.Millisecond
	p.diskSlow = 5 * time.Second
	p.diskStall = 20 * time.Second
	p.latency = 100 * time.Microsecond
	p.jitter = 50 * time.Microsecond
	p.syncTime = time.Millisecond
	p.slowSyncTime = 0
	p.skew = 0
	return p
}

// awaitRoles waits until the cluster is healthy, and returns the leader and the two followers.
func (w *world) awaitRoles() (leader, a, b *node) {
	for {
		time.Sleep(20 * time.Millisecond)
		healthy := false
		w.locked(func() { healthy = w.isHealthy() })
		if !healthy {
			continue
		}
		for i, n := range w.nodes {
			if w.process(n).replica.IsLeader() {
				return n, w.nodes[(i+1)%3], w.nodes[(i+2)%3]
			}
		}
	}
}

// isolateOnly cuts the listed nodes off from all other nodes, and restores all other links.
func (w *world) isolateOnly(list ...*node) {
	var cuts [][2]string
	for _, n := range list {
		w.trace("%s is cut off", n.name)
		for _, o := range w.nodes {
			if o != n {
				cuts = append(cuts, [2]string{n.name, o.name}, [2]string{o.name, n.name})
			}
		}
	}
	w.net.CutOnly(cuts...)
}

// powerCycle cuts the power of n and starts it again. Afterwards n can reach other, but not
// isolated.
func (w *world) powerCycle(n, other, isolated *node) {
	w.isolateOnly(other, isolated) // nothing that n has sent may still arrive
	w.locked(func() {
		w.downUntil[n] = time.Now().Add(20 * time.Millisecond)
		if n.proc != nil {
			n.proc.cutPower("power cut")
		}
	})
	n.disk.Thaw()             // ends a freezeLog
	for w.process(n) == nil { // until it has restarted
		time.Sleep(5 * time.Millisecond)
	}
	w.isolateOnly(isolated)
	time.Sleep(1500 * time.Millisecond) // time for n and other to elect a leader
}

// sendIncrement sends an INCR to a node and waits a moment, but not for the outcome.
func (w *world) sendIncrement(n *node) {
	p := w.process(n)
	w.procs.Go(func() { w.sendRecorded(p, "INCR", "f") })
	time.Sleep(50 * time.Millisecond)
}

func loseEntryInPowerCut(w *world)    { loseSentEntry(w, false /* fails */) }
func loseEntryInFailedWrite(w *world) { loseSentEntry(w, true /* fails */) }

// loseSentEntry makes the leader lose an entry that one follower has, in a power cut. If fails is
// set, the write of the entry fails first. The follower must not have applied the entry.
func loseSentEntry(w *world, fails bool) {
	leader, holder, lagging := w.awaitRoles()
	leader.disk.freezeLog() // from now on, its writes to the log hang
	w.isolateOnly(lagging)
	w.sendIncrement(leader)
	time.Sleep(50 * time.Millisecond) // the leader sends its commit index
	if fails {
		leader.disk.SetFailing(true)
		leader.disk.Thaw()
		time.Sleep(50 * time.Millisecond)
	}
	if applied := w.process(holder).replica.Status().Applied; !leader.disk.has(applied) {
		w.fail("%s has applied entry %d, which is not on the disk of leader %s", holder.name, applied, leader.name)
	}
	w.powerCycle(leader, lagging, holder)
}

// loseConfirmedEntry checks that a former leader does not acknowledge to the next leader an entry
// that its own disk is still writing, or any later entry.
func loseConfirmedEntry(w *world) {
	leader, next, other := w.awaitRoles()
	leader.disk.freezeLog()
	w.isolateOnly(other)
	w.sendIncrement(leader)
	w.isolateOnly(leader)
	// Wait until one of the two followers is elected, and call that one next.
	for !w.process(next).replica.IsLeader() {
		if w.process(other).replica.IsLeader() {
			next, other = other, next
		}
		time.Sleep(5 * time.Millisecond)
	}
	before := w.process(leader).replica.Status().Term
	w.isolateOnly(other)
	for range 5 {
		w.sendIncrement(next)
	}
	if term := w.process(leader).replica.Status().Term; term != before {
		w.fail("%s is in term %d, and its disk still writes entries of term %d", leader.name, term, before)
	}
	w.powerCycle(leader, other, next)
}

// loseEntryOfFollower checks that a follower acknowledges only entries that are on its disk.
func loseEntryOfFollower(w *world) {
	leader, loser, lagging := w.awaitRoles()
	loser.disk.freezeLog()
	w.isolateOnly(lagging)
	w.sendIncrement(leader)
	w.powerCycle(loser, lagging, leader)
}

// loseChangeOfMembers checks that no node acts on a configuration change that the leader may still
// lose. A second change could follow, and then two disjoint majorities could commit.
func loseChangeOfMembers(w *world) {
	leader, other, removed := w.awaitRoles()
	leader.disk.freezeLog()
	p := w.process(leader)
	w.procs.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		w.trace("remove %s: %v", removed.name, p.replica.Remove(ctx, removed.name))
	})
	time.Sleep(100 * time.Millisecond)
	for _, n := range []*node{leader, other} {
		if voters := w.process(n).replica.Status().Voters; voters != 3 {
			w.fail("%s acts on a change to %d voters that is not on the leader's disk", n.name, voters)
		}
	}
	w.powerCycle(leader, removed, other)
}
