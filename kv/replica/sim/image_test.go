package sim

import (
	"context"
	"testing"
	"time"
)

// runImages runs a script that restores old images of disks.
func runImages(t *testing.T, script func(*world)) {
	for seed := uint64(1); seed <= 2; seed++ { // a log of each kind
		p := healthyPlan(seed)
		p.faults = []fault{{name: "old image"}} // the script's own
		runScenario(t, seed, p, script)
	}
}

// TestImageOfNewNode: the image of a disk may be as old as its node, from before its first entry. The
// node must not vote with that: a majority could lack what it has confirmed since.
func TestImageOfNewNode(t *testing.T) {
	runImages(t, restoreFirstImage)
}

func restoreFirstImage(w *world) {
	images := map[*node]image{}
	for empty := true; empty; time.Sleep(time.Millisecond) {
		for _, n := range w.nodes {
			if p := w.process(n); p.r.Status().LastIndex > 0 {
				empty = false
			} else if empty {
				images[n] = n.disk.image()
			}
		}
	}
	leader, old, lacks := w.roles()
	time.Sleep(time.Second) // the others have seen how far it is
	w.isolated(lacks)
	w.send(leader)
	w.do(func() {
		w.down[leader], w.down[old] = time.Now().Add(2*time.Second), time.Now().Add(20*time.Millisecond)
		leader.proc.end("power cut", true, true)
		old.proc.end("the first image of its disk is restored", true, true)
		old.disk.restore(images[old])
	})
	w.isolated()
	time.Sleep(2 * time.Second)
}

// TestImageWithoutPresentMember: the image of a disk may be from before a node joined that alone knows
// what is missing in it.
func TestImageWithoutPresentMember(t *testing.T) {
	runImages(t, restoreImageWithoutMember)
}

func restoreImageWithoutMember(w *world) {
	lacks, old, joins := w.roles()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	w.trace("remove %s: %v", joins.name, w.process(lacks).r.Remove(ctx, joins.name))
	for w.process(old).r.Status().Voters != 2 {
		time.Sleep(time.Millisecond)
	}
	before := old.disk.image()
	w.roles() // it has joined again, with an empty disk
	w.isolated(lacks)
	time.Sleep(time.Second)
	for range 5 {
		w.send(old)
	}
	time.Sleep(time.Second) // joins has seen how far it is
	w.do(func() {
		w.down[lacks], w.down[old] = time.Now().Add(20*time.Millisecond), time.Now().Add(20*time.Millisecond)
		lacks.proc.end("power cut", true, true)
		old.proc.end("an old image of its disk is restored", true, true)
		old.disk.restore(before)
	})
	w.net.CutOnly([2]string{lacks.name, joins.name}, [2]string{joins.name, lacks.name})
	time.Sleep(2 * time.Second)
	w.isolated()
}

// TestImageConfirmsNoFormerLeader: a node with an old image of its disk has forgotten the present term. It
// must not confirm to a former leader that this still leads: its reads would miss the latest writes.
func TestImageConfirmsNoFormerLeader(t *testing.T) {
	runImages(t, restoreImageOfFormerTerm)
}

func restoreImageOfFormerTerm(w *world) {
	former, old, other := w.roles()
	before := old.disk.image()
	w.send(former)
	time.Sleep(time.Second) // the others have seen how far it is
	w.net.Freeze(former.name)
	for !w.process(old).r.IsLeader() && !w.process(other).r.IsLeader() {
		time.Sleep(time.Millisecond)
	}
	w.once(w.process(old), "INCR", "f")
	w.do(func() {
		w.down[old], w.down[other] = time.Now().Add(20*time.Millisecond), time.Now().Add(20*time.Millisecond)
		other.proc.end("power cut", true, true)
		old.proc.end("an old image of its disk is restored", true, true)
		old.disk.restore(before)
	})
	for w.process(old) == nil {
		time.Sleep(time.Millisecond)
	}
	w.net.ThawAll()
	for range 50 {
		w.procs.Go(func() { w.once(w.process(former), "GET", "f") })
		time.Sleep(10 * time.Millisecond)
	}
}
