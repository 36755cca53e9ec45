package sim

import (
	"context"
	"testing"
	"time"
)

// A leader sends entries while its own disk still writes them. Each
// scenario takes such an entry away from it at the worst moment.
func TestLeaderLosesWhatItSent(t *testing.T) {
	for name, script := range map[string]func(*world){
		"one follower has it":          loseEntryInPowerCut,
		"its disk fails before":        loseEntryInFailedWrite,
		"it confirms it as a follower": loseConfirmedEntry,
		"it is a change of members":    loseChangeOfMembers,
		"a follower was to have it":    loseEntryOfFollower,
	} {
		t.Run(name, func(t *testing.T) {
			for seed := uint64(1); seed <= 2; seed++ { // a log of each kind
				p := healthyPlan(seed)
				p.commit = 10 * time.Millisecond
				runScenario(t, seed, p, script)
			}
		})
	}
}

// healthyPlan returns the plan of a seed, changed to a cluster of three without faults.
func healthyPlan(seed uint64) plan {
	p := makePlan(stream(seed, "plan", 0))
	p.nodes, p.spare, p.clients, p.length, p.faults = 3, 0, 3, time.Millisecond, nil
	p.election, p.diskSlow, p.diskStall = 150*time.Millisecond, 5*time.Second, 20*time.Second
	p.base, p.jitter, p.sync, p.slow, p.skew = 100*time.Microsecond, 50*time.Microsecond, time.Millisecond, 0, 0
	return p
}

// roles waits until all is well, and returns the leader and the others.
func (w *world) roles() (leader, a, b *node) {
	for {
		time.Sleep(20 * time.Millisecond)
		well := false
		if w.do(func() { well = w.whole() }); !well {
			continue
		}
		for i, n := range w.nodes {
			if w.process(n).r.IsLeader() {
				return n, w.nodes[(i+1)%3], w.nodes[(i+2)%3]
			}
		}
	}
}

// isolated cuts these nodes off from every other one, and no more.
func (w *world) isolated(list ...*node) {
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

// restart cuts the power of n and starts it again. After that it reaches only other.
func (w *world) restart(n, other, isolated *node) {
	w.isolated(other, isolated) // nothing that n has sent may still arrive
	w.do(func() {
		w.down[n] = time.Now().Add(20 * time.Millisecond)
		if n.proc != nil {
			n.proc.end("power cut", true, true)
		}
	})
	n.disk.Thaw()
	for w.process(n) == nil {
		time.Sleep(5 * time.Millisecond)
	}
	w.isolated(isolated)
	time.Sleep(1500 * time.Millisecond)
}

// send has a node increment a key, whatever comes of it, and waits a moment.
func (w *world) send(n *node) {
	p := w.process(n)
	w.procs.Go(func() { w.once(p, "INCR", "f") })
	time.Sleep(50 * time.Millisecond)
}

func loseEntryInPowerCut(w *world)    { loseSentEntry(w, false) }
func loseEntryInFailedWrite(w *world) { loseSentEntry(w, true) }

// loseSentEntry: the leader loses an entry that one follower has, in a power cut, or in one
// after a failed write. That follower must not have applied it.
func loseSentEntry(w *world, fails bool) {
	leader, has, lacks := w.roles()
	leader.disk.freezeLog()
	w.isolated(lacks)
	w.send(leader)
	time.Sleep(50 * time.Millisecond) // the leader tells how far entries are committed
	if fails {
		leader.disk.SetFailing(true)
		leader.disk.Thaw()
		time.Sleep(50 * time.Millisecond)
	}
	if applied := w.process(has).r.Status().Applied; !leader.disk.has(applied) {
		w.fail("%s has applied entry %d, which is not on the disk of leader %s", has.name, applied, leader.name)
	}
	w.restart(leader, lacks, has)
}

// loseConfirmedEntry: a former leader must not confirm to the next one what its own disk
// still writes, nor anything behind that.
func loseConfirmedEntry(w *world) {
	leader, next, other := w.roles()
	leader.disk.freezeLog()
	w.isolated(other)
	w.send(leader)
	w.isolated(leader)
	for !w.process(next).r.IsLeader() {
		if w.process(other).r.IsLeader() {
			next, other = other, next
		}
		time.Sleep(5 * time.Millisecond)
	}
	before := w.process(leader).r.Status().Term
	w.isolated(other)
	for range 5 {
		w.send(next)
	}
	if term := w.process(leader).r.Status().Term; term != before {
		w.fail("%s is in term %d, and its disk still writes entries of term %d", leader.name, term, before)
	}
	w.restart(leader, other, next)
}

// loseEntryOfFollower: a follower confirms what is on its disk, and nothing else.
func loseEntryOfFollower(w *world) {
	leader, loses, lacks := w.roles()
	loses.disk.freezeLog()
	w.isolated(lacks)
	w.send(leader)
	w.restart(loses, lacks, leader)
}

// loseChangeOfMembers: nobody must act on a change that the leader may still lose. A
// second one could follow, and then two majorities without a common node decide.
func loseChangeOfMembers(w *world) {
	leader, has, removed := w.roles()
	leader.disk.freezeLog()
	p := w.process(leader)
	w.procs.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		w.trace("remove %s: %v", removed.name, p.r.Remove(ctx, removed.name))
	})
	time.Sleep(100 * time.Millisecond)
	for _, n := range []*node{leader, has} {
		if voters := w.process(n).r.Status().Voters; voters != 3 {
			w.fail("%s acts on a change to %d voters that is not on the leader's disk", n.name, voters)
		}
	}
	w.restart(leader, removed, has)
}
