package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pingd/integration/testkit/simdisk"
	"pingd/kv/replica"
)

// A member is replaced by a node with the same name and a copied or empty data directory, and the
// successor acknowledges entries. Then a third node restarts, and has the successor's record in its
// log but has not applied it yet. It must not accept the former member, which starts again too,
// because the two would form a majority that lacks those entries.
func TestReplacedNodeDoesNotVote(t *testing.T) {
	for _, c := range []struct {
		name, suffix string // suffix is appended to the successor's host name
		empty        bool   // the successor has an empty disk
	}{
		{name: "by a copy at its own address", suffix: "-copy"},
		{name: "by a copy at the same address"},
		{name: "by a new node", suffix: "-new", empty: true},
		{name: "by a new node at the same address", empty: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := uint64(1); seed <= 2; seed++ { // these seeds cover both kinds of log store
				p := healthyPlan(seed)
				p.snapshotBytes, p.commitTimeout = 1<<30, 10*time.Millisecond // no snapshot has the successor's record
				runScenario(t, seed, p, func(w *world) { replaceMember(w, c.suffix, c.empty) })
			}
		})
	}
}

// replaceMember is the script of TestReplacedNodeDoesNotVote. suffix is appended to the host name
// of the successor, and empty gives the successor an empty disk instead of a copy.
func replaceMember(w *world, suffix string, empty bool) {
	leader, former, other := w.awaitRoles()
	next := former.cloneOnHost(former.host + suffix)
	if empty {
		next.disk.wipe()
	}
	w.locked(func() {
		w.downUntil[former] = time.Now().Add(time.Hour)
		former.proc.kill("kill -9")
		next.start()
	})
	successorVotes := func() bool {
		return slices.ContainsFunc(w.process(leader).replica.Members(), func(m replica.Member) bool {
			return m.Name == next.name && m.Voter && m.Alive && w.process(next).replica.Status().Voters == 3
		})
	}
	for !successorVotes() {
		time.Sleep(5 * time.Millisecond)
	}
	// Only the leader and the successor get the next three increments. Then both stop, and the
	// former member and the third node are left to form a majority if they can.
	w.isolateOnly(other)
	for range 3 {
		w.sendIncrement(leader)
	}
	w.locked(func() {
		w.downUntil[leader], w.downUntil[former], w.downUntil[other] = time.Now().Add(3*time.Second), time.Now(), time.Now()
		leader.proc.kill("kill -9")
		next.proc.kill("the successor is stopped")
		other.proc.kill("kill -9")
	})
	w.isolateOnly()
	time.Sleep(2 * time.Second)
}

// copyDirectory is a fault that starts a second process on another machine, with a copy of a node's
// directory. Like every fault, it returns the function that ends it and a description. Only one
// node at a time may lack acknowledged writes, and w.incomplete is that node.
func copyDirectory(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	if !w.isHealthy() || w.incomplete != nil {
		return nil, "not now"
	}
	v := w.victim(rng)
	w.incomplete, w.healthySince = v, time.Now()
	twin := v.cloneOnHost(v.host + "-copy")
	twin.start()
	killed := rng.IntN(2) == 0 // drawn now, because the next fault uses rng while this one lasts
	return func() {
		if twin.proc != nil {
			twin.proc.end("the copy is stopped", killed /* keepConns */, true /* loseUnsynced */)
		}
	}, v.name
}

// replaceMachine starts an empty node in place of a node that is down. The old node returns while
// the new one is running or after it has stopped.
func replaceMachine(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	if !w.isHealthy() || w.incomplete != nil {
		return nil, "not now"
	}
	v := w.victim(rng)
	w.incomplete, w.healthySince = v, time.Now()
	next := v.cloneOnHost(v.host + "-next")
	next.disk.wipe()
	w.downUntil[v] = time.Now().Add(time.Duration(rng.Int64N(int64(4 * time.Second))))
	if v.proc != nil {
		v.proc.end("its machine is replaced", rng.IntN(2) == 0 /* keepConns */, true /* loseUnsynced */)
	}
	next.start()
	return func() {
		if next.proc != nil {
			next.proc.cutPower("the new machine is stopped")
		}
	}, v.name
}

// cloneOnHost returns a node on another machine, with a copy of n's disk.
func (n *node) cloneOnHost(host string) *node {
	w := n.w
	w.eventsMu.Lock()
	events := len(w.events)
	w.eventsMu.Unlock()
	cfg := simdisk.Config{Rand: randomStream(w.seed, "copy", events), SyncTime: n.disk.SyncTime(), SlowSyncTime: w.plan.slowSyncTime}
	twin := &node{w: w, name: n.name, host: host, port: 1, skew: n.skew, disk: newDisk(n.disk.kind, cfg)}
	twin.disk.restore(n.disk.image())
	twin.disk.identity = "copy"
	return twin
}
