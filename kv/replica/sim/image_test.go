package sim

import (
	"context"
	"testing"
	"time"
)

// runImages runs a script that restores old images of disks. The scripts assert nothing themselves.
// They set up a situation in which a node with an outdated disk could cause a lost write or a stale
// read, which the checks at the end of every run would find.
//
// In the scripts, awaitRoles waits for a healthy cluster and returns the leader and the two
// followers, in that order. A node whose power is cut stays down until its time in w.downUntil.
func runImages(t *testing.T, script func(*world)) {
	for seed := uint64(1); seed <= 2; seed++ { // these seeds cover both kinds of log store
		p := healthyPlan(seed)
		p.faults = []fault{{name: "old image"}} // declares the fault that the script causes
		runScenario(t, seed, p, script)
	}
}

// A disk image may be from before the node's first entry. The node must not vote with it, because a
// majority could then lack entries that the node has acknowledged since.
func TestImageOfNewNode(t *testing.T) {
	runImages(t, restoreFirstImage)
}

// restoreFirstImage is the script of TestImageOfNewNode.
func restoreFirstImage(w *world) {
	// Keep the last image of each disk from before any node has a log entry.
	images := map[*node]diskImage{}
	for empty := true; empty; time.Sleep(time.Millisecond) {
		for _, n := range w.nodes {
			if p := w.process(n); p.replica.Status().LastIndex > 0 {
				empty = false
			} else if empty {
				images[n] = n.disk.image()
			}
		}
	}
	leader, restored, lagging := w.awaitRoles()
	time.Sleep(time.Second) // the other nodes see the progress of the node that will be restored
	w.isolateOnly(lagging)
	w.sendIncrement(leader)
	// Both nodes that have the increment go down. The restored node returns first, without the
	// increment, and could then form a majority with the lagging node.
	w.locked(func() {
		w.downUntil[leader], w.downUntil[restored] = time.Now().Add(2*time.Second), time.Now().Add(20*time.Millisecond)
		leader.proc.cutPower("power cut")
		restored.proc.cutPower("the first image of its disk is restored")
		restored.disk.restore(images[restored])
	})
	w.isolateOnly() // restore all links
	time.Sleep(2 * time.Second)
}

// A disk image may be from before another node joined, and that node may be the only one that knows
// what the image lacks.
func TestImageWithoutPresentMember(t *testing.T) {
	runImages(t, restoreImageWithoutMember)
}

// restoreImageWithoutMember is the script of TestImageWithoutPresentMember.
func restoreImageWithoutMember(w *world) {
	lagging, restored, rejoined := w.awaitRoles() // the leader will be the lagging node
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	w.trace("remove %s: %v", rejoined.name, w.process(lagging).replica.Remove(ctx, rejoined.name))
	for w.process(restored).replica.Status().Voters != 2 {
		time.Sleep(time.Millisecond)
	}
	before := restored.disk.image()
	w.awaitRoles() // the removed node has joined again, with an empty disk
	w.isolateOnly(lagging)
	time.Sleep(time.Second)
	for range 5 {
		w.sendIncrement(restored)
	}
	time.Sleep(time.Second) // the rejoined node sees the progress of the node that will be restored
	// Neither of the two nodes that restart has the increments. Only the rejoined node does.
	w.locked(func() {
		w.downUntil[lagging], w.downUntil[restored] = time.Now().Add(20*time.Millisecond), time.Now().Add(20*time.Millisecond)
		lagging.proc.cutPower("power cut")
		restored.proc.cutPower("an old image of its disk is restored")
		restored.disk.restore(before)
	})
	w.net.CutOnly([2]string{lagging.name, rejoined.name}, [2]string{rejoined.name, lagging.name})
	time.Sleep(2 * time.Second)
	w.isolateOnly()
}

// The node that the image does not name asks for a vote, while the only member that the image names
// is down. The candidate lacks writes too, but it knows that the image is outdated.
func TestImageVotesForNoUnknownMember(t *testing.T) {
	runImages(t, func(w *world) {
		leader, restored, rejoined := w.awaitRoles()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		w.trace("remove %s: %v", rejoined.name, w.process(leader).replica.Remove(ctx, rejoined.name))
		for w.process(restored).replica.Status().Voters != 2 {
			time.Sleep(time.Millisecond)
		}
		before := restored.disk.image()
		w.awaitRoles()          // the removed node has joined again, with an empty disk
		time.Sleep(time.Second) // it sees the progress of the node that will be restored
		w.isolateOnly(rejoined)
		for range 5 {
			w.sendIncrement(restored)
		}
		w.locked(func() {
			w.downUntil[leader], w.downUntil[restored] = time.Now().Add(3*time.Second), time.Now().Add(20*time.Millisecond)
			leader.proc.cutPower("power cut")
			restored.proc.cutPower("an old image of its disk is restored")
			restored.disk.restore(before)
		})
		w.isolateOnly()
		time.Sleep(3 * time.Second)
	})
}

// A node with an old disk image has forgotten the current term. It must not confirm the leadership
// of a former leader, whose reads would miss the latest writes.
func TestImageConfirmsNoFormerLeader(t *testing.T) {
	runImages(t, restoreImageOfFormerTerm)
}

// restoreImageOfFormerTerm is the script of TestImageConfirmsNoFormerLeader.
func restoreImageOfFormerTerm(w *world) {
	former, restored, other := w.awaitRoles()
	before := restored.disk.image()
	w.sendIncrement(former)
	time.Sleep(time.Second) // the other nodes see the progress of the node that will be restored
	w.net.Freeze(former.name)
	for !w.process(restored).replica.IsLeader() && !w.process(other).replica.IsLeader() {
		time.Sleep(time.Millisecond)
	}
	w.sendRecorded(w.process(restored), "INCR", "f")
	w.locked(func() {
		w.downUntil[restored], w.downUntil[other] = time.Now().Add(20*time.Millisecond), time.Now().Add(20*time.Millisecond)
		other.proc.cutPower("power cut")
		restored.proc.cutPower("an old image of its disk is restored")
		restored.disk.restore(before)
	})
	for w.process(restored) == nil { // until it has restarted
		time.Sleep(time.Millisecond)
	}
	w.net.ThawAll() // the former leader wakes up, and still believes that it leads
	for range 50 {
		w.procs.Go(func() { w.sendRecorded(w.process(former), "GET", "f") })
		time.Sleep(10 * time.Millisecond)
	}
}
