package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pingd/integration/testkit/simdisk"
	"pingd/kv/replica"
)

// TestReplacedNodeDoesNotVote: a member has a successor of the same name, with a copy of its data directory or an
// empty one, which has confirmed entries since. A node that has just started has not applied the successor's
// record in its log yet. It must not take the former one, which starts again too, for the member of that name:
// the two would be a majority that lacks those entries.
func TestReplacedNodeDoesNotVote(t *testing.T) {
	for _, c := range []struct {
		name, suffix string
		empty        bool
	}{
		{"by a copy at its own address", "-copy", false},
		{"by a copy at the same address", "", false},
		{"by a new node", "-new", true},
		{"by a new node at the same address", "", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := uint64(1); seed <= 2; seed++ { // a log of each kind
				p := healthyPlan(seed)
				p.snapshotBytes, p.commit = 1<<30, 10*time.Millisecond // no snapshot has the successor's record
				runScenario(t, seed, p, func(w *world) { replace(w, c.suffix, c.empty) })
			}
		})
	}
}

func replace(w *world, suffix string, empty bool) {
	leader, former, other := w.roles()
	next := former.copied(former.host + suffix)
	if empty {
		next.disk.wipe()
	}
	w.do(func() {
		w.down[former] = time.Now().Add(time.Hour)
		former.proc.end("kill -9", false, false)
		next.start()
	})
	votes := func() bool {
		return slices.ContainsFunc(w.process(leader).r.Members(), func(m replica.Member) bool {
			return m.Name == next.name && m.Voter && m.Alive && w.process(next).r.Status().Voters == 3
		})
	}
	for !votes() {
		time.Sleep(5 * time.Millisecond)
	}
	w.isolated(other)
	for range 3 {
		w.send(leader)
	}
	w.do(func() {
		w.down[leader], w.down[former], w.down[other] = time.Now().Add(3*time.Second), time.Now(), time.Now()
		leader.proc.end("kill -9", false, false)
		next.proc.end("the successor is stopped", false, false)
		other.proc.end("kill -9", false, false)
	})
	w.isolated()
	time.Sleep(2 * time.Second)
}

// copyDirectory starts a second process with a copy of a node's directory, on a machine of
// its own.
func copyDirectory(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	if !w.whole() || w.incomplete != nil {
		return nil, "not now"
	}
	v := w.victim(rng)
	w.incomplete, w.healthySince = v, time.Now()
	twin := v.copied(v.host + "-copy")
	twin.start()
	killed := rng.IntN(2) == 0 // now: the next fault uses rng while this one lasts
	return func() {
		if twin.proc != nil {
			twin.proc.end("the copy is stopped", killed, true)
		}
	}, v.name
}

// replaceMachine starts an empty node in place of one that is down, which is back while the new one runs or
// after it has ended.
func replaceMachine(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	if !w.whole() || w.incomplete != nil {
		return nil, "not now"
	}
	v := w.victim(rng)
	w.incomplete, w.healthySince = v, time.Now()
	next := v.copied(v.host + "-next")
	next.disk.wipe()
	w.down[v] = time.Now().Add(time.Duration(rng.Int64N(int64(4 * time.Second))))
	if v.proc != nil {
		v.proc.end("its machine is replaced", rng.IntN(2) == 0, true)
	}
	next.start()
	return func() {
		if next.proc != nil {
			next.proc.end("the new machine is stopped", true, true)
		}
	}, v.name
}

// copied returns a node on another machine, with a copy of n's disk.
func (n *node) copied(host string) *node {
	w := n.w
	w.noted.Lock()
	events := len(w.events)
	w.noted.Unlock()
	cfg := simdisk.Config{Rand: stream(w.seed, "copy", events), SyncTime: n.disk.SyncTime(), SlowSyncTime: w.plan.slow}
	twin := &node{w: w, name: n.name, host: host, port: 1, skew: n.skew, disk: newDisk(n.disk.kind, cfg)}
	twin.disk.restore(n.disk.image())
	twin.disk.place = "there"
	return twin
}
