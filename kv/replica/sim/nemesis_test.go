package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simdisk"
	"pingd/kv/replica"
)

// fault is a kind of fault. inject causes it, and returns a description for the trace and a
// function that ends it, which may be nil. inject is called with w.mu held. Goroutines that it
// spawns must exit by themselves.
type fault struct {
	name        string
	inject      func(w *world, rng *rand.Rand, spawn func(func())) (undo func(), what string)
	maxDuration time.Duration
}

// injectFaults causes and ends one fault after another, until ctx is done. A fault may still be
// active when the next begins. No fault begins before w.calmUntil, which a fault with several steps
// sets so that it is not disturbed.
func (w *world) injectFaults(ctx context.Context, rng *rand.Rand) {
	var wg sync.WaitGroup
	defer wg.Wait()
	// The cluster gets a random time to form first, which may be too short.
	if !testkit.Sleep(ctx, time.Duration(rng.Int64N(int64(600*time.Millisecond)))) {
		return
	}
	for {
		calm := time.Duration(0)
		w.locked(func() { calm = time.Until(w.calmUntil) })
		if calm > 0 && !testkit.Sleep(ctx, calm) {
			return
		}
		f := pick(rng, w.plan.faults...)
		lasts := time.Duration(0)
		if f.maxDuration > 0 {
			lasts = 20*time.Millisecond + time.Duration(rng.Int64N(int64(f.maxDuration)))
		}
		var undo func()
		w.locked(func() {
			var what string
			undo, what = f.inject(w, rng, wg.Go)
			w.trace("%s: %s", f.name, what)
		})
		if undo != nil {
			wg.Go(func() {
				testkit.Sleep(ctx, lasts)
				w.locked(func() {
					undo()
					w.trace("%s is over", f.name)
					w.renewLongFaults()
				})
			})
		}
		if !testkit.Sleep(ctx, time.Duration(rng.Int64N(int64(2*w.plan.pace)))) {
			return
		}
	}
}

// victim returns a node that is up: the leader, or a random one.
func (w *world) victim(rng *rand.Rand) *node {
	up := w.procsUp()
	if len(up) == 0 {
		return w.nodes[rng.IntN(w.plan.nodes)]
	}
	if rng.IntN(2) == 0 {
		for _, p := range up {
			if p.replica.IsLeader() {
				return p.node
			}
		}
	}
	return up[rng.IntN(len(up))].node
}

// faults are all kinds of faults.
var faults = []fault{
	{name: "partition", maxDuration: 1500 * time.Millisecond, inject: partition},
	{name: "isolate", maxDuration: 1500 * time.Millisecond, inject: isolate},
	{name: "one-way cut", maxDuration: 1500 * time.Millisecond, inject: cutOneWay},
	{name: "reset connections", inject: resetConnections},
	{name: "slow network", maxDuration: time.Second, inject: slowNetwork},
	{name: "kill", inject: kill},
	{name: "power cut", inject: powerCut},
	{name: "power cut of all", inject: powerCutAll},
	{name: "power cut in a write", inject: powerCutInWrite},
	{name: "freeze", maxDuration: 1500 * time.Millisecond, inject: freeze},
	{name: "disk hangs", maxDuration: 2500 * time.Millisecond, inject: hangDisk},
	{name: "disk fails", maxDuration: time.Second, inject: failDisk},
	{name: "disk full", maxDuration: 1500 * time.Millisecond, inject: fillDisk},
	{name: "transfer", inject: transfer},
	{name: "stop", inject: stopGracefully},
	{name: "remove", inject: removeMember},
	{name: "wipe", inject: wipeDisk},
	{name: "clock jump", inject: jumpClock},
	{name: "new address", inject: moveNode},
	{name: "old image", inject: restoreImage},
	{name: "copied directory", maxDuration: 3 * time.Second, inject: copyDirectory},
	{name: "replaced machine", maxDuration: 3 * time.Second, inject: replaceMachine},
	{name: "slow disk", maxDuration: 3 * time.Second, inject: slowDisk},
}

// partition splits the nodes into two random groups that cannot reach each other.
func partition(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	var pairs [][2]string
	left := map[string]bool{}
	for _, n := range w.nodes {
		left[n.name] = rng.IntN(2) == 0
	}
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if left[a.name] != left[b.name] {
				pairs = append(pairs, [2]string{a.name, b.name})
			}
		}
	}
	return w.cut(pairs), fmt.Sprint(left)
}

// cut cuts connections between pairs of nodes and returns a function that restores
// them.
func (w *world) cut(pairs [][2]string) func() {
	for _, p := range pairs {
		w.net.Cut(p[0], p[1])
	}
	return func() {
		for _, p := range pairs {
			w.net.Heal(p[0], p[1])
		}
	}
}

func isolate(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v := w.victim(rng)
	return w.cut(w.linksOf(v)), v.name
}

// linksOf returns both directions between v and every other node.
func (w *world) linksOf(v *node) (pairs [][2]string) {
	for _, n := range w.nodes {
		if n != v {
			pairs = append(pairs, [2]string{v.name, n.name}, [2]string{n.name, v.name})
		}
	}
	return pairs
}

// cutOneWay cuts one direction of the links between a node and one peer or all peers.
func cutOneWay(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v, inbound := w.victim(rng), rng.IntN(2) == 0
	peer := pick(rng, w.nodes...)
	toAllPeers := rng.IntN(2) == 0
	var pairs [][2]string
	for _, n := range w.nodes {
		if n == v || (!toAllPeers && n != peer) {
			continue
		}
		p := [2]string{v.name, n.name}
		if inbound {
			p[0], p[1] = p[1], p[0]
		}
		pairs = append(pairs, p)
	}
	return w.cut(pairs), fmt.Sprint(pairs)
}

func resetConnections(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	a, b := w.victim(rng), pick(rng, w.nodes...)
	reset := w.net.ResetSome
	if rng.IntN(2) == 0 {
		reset = w.net.Reset
	}
	return nil, fmt.Sprintf("%d between %s and %s", reset(a.name, b.name), a.name, b.name)
}

func slowNetwork(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	base, jitter := pick[time.Duration](rng, 0, 20, 60)*time.Millisecond, pick[time.Duration](rng, 10, 100, 400)*time.Millisecond
	w.net.SetLatency(base, jitter)
	return func() { w.net.SetLatency(w.plan.latency, w.plan.jitter) }, fmt.Sprintf("%s+%s", base, jitter)
}

// downFor keeps a node down for a random time.
func (w *world) downFor(n *node, rng *rand.Rand) {
	w.downUntil[n] = time.Now().Add(time.Duration(rng.Int64N(int64(pick[time.Duration](rng, 10, 300, 1500) * time.Millisecond))))
}

func kill(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v := w.victim(rng)
	w.downFor(v, rng)
	if v.proc != nil {
		v.proc.kill("killed")
	}
	return nil, v.name
}

func powerCut(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v := w.victim(rng)
	w.downFor(v, rng)
	if v.proc != nil {
		v.proc.cutPower("power cut")
	}
	return nil, v.name
}

func powerCutAll(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	for _, p := range w.procsUp() {
		w.downFor(p.node, rng)
		p.cutPower("power cut of all")
	}
	return nil, ""
}

func powerCutInWrite(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v, n := w.victim(rng), 1+rng.IntN(40)
	w.downFor(v, rng)
	v.disk.CutPowerAt(n)
	return nil, fmt.Sprintf("%s after %d operations of its disk", v.name, n)
}

// freeze stops a node like SIGSTOP, except that its timers keep running. Raft's main loop handles
// no timers while it writes to the disk, so freeze sends a write to the frozen disk. The first
// reads after the fault go to that node, which may have missed a change of leader.
func freeze(w *world, rng *rand.Rand, spawn func(func())) (func(), string) {
	v := w.victim(rng)
	if p := v.proc; p != nil {
		spawn(func() { w.sendRecorded(p, "INCR", "f") })
	}
	v.disk.Freeze()
	faultEnded := false // the fault may end before the disk has blocked a write
	spawn(func() {
		time.Sleep(2 * time.Millisecond)
		w.reconfigure(func() {
			if !faultEnded {
				w.net.Freeze(v.name)
			}
		})
	})
	return func() {
		w.reconfigure(func() { faultEnded = true })
		w.net.Thaw(v.name)
		v.disk.Thaw()
		if p := v.proc; p != nil {
			for i := range 2 * keysPerKind {
				spawn(func() { w.sendRecorded(p, "GET", fmt.Sprintf("c%d", i%keysPerKind)) })
			}
		}
	}, v.name
}

// sendRecorded sends one INCR or GET, and records it in the history.
func (w *world) sendRecorded(p *process, word, key string) {
	o := op{kind: opGet, key: key, process: p}
	if word == "INCR" {
		o.kind = opIncr
	}
	done := w.hist.begin(o)
	replies, err, ok := p.do(oneCommand(word, key), 5*time.Second)
	done(outcomeOf(err, ok), firstReply(replies))
}

func hangDisk(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v := w.victim(rng)
	v.disk.Freeze()
	return v.disk.Thaw, v.name
}

func slowDisk(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v, sync := w.victim(rng), pick[time.Duration](rng, 110, 250, 800)*time.Millisecond
	d := v.disk
	d.SetSyncTime(sync)
	return func() { d.SetSyncTime(w.plan.syncTime) }, fmt.Sprintf("a sync of %s takes %s", v.name, sync)
}

func failDisk(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v := w.victim(rng)
	v.disk.SetFailing(true)
	return func() { v.disk.SetFailing(false) }, v.name
}

func fillDisk(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v, free := w.victim(rng), pick[int64](rng, 0, 0, 100<<20) // full, or nearly full
	v.disk.SetFree(free)
	return func() { v.disk.SetFree(simdisk.Capacity) }, fmt.Sprintf("%s has %d MiB free", v.name, free>>20)
}

func transfer(w *world, rng *rand.Rand, spawn func(func())) (func(), string) {
	v, to := w.victim(rng), pick(rng, w.nodes...)
	p := v.proc
	if p == nil {
		return nil, "no node is up"
	}
	name := pick(rng, "", to.name)
	spawn(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		err := p.replica.Transfer(ctx, name)
		w.trace("transfer to %q by %s: %v", name, v.name, err)
	})
	return nil, fmt.Sprintf("to %q by %s", name, v.name)
}

func stopGracefully(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v := w.victim(rng)
	w.downFor(v, rng)
	if v.proc != nil {
		v.proc.stopping = true
		v.proc.stop()
	}
	return nil, v.name
}

// isHealthy reports whether every node is up and follows a leader, and all of them are voters.
func (w *world) isHealthy() bool {
	up := w.procsUp()
	if len(up) < len(w.nodes) || len(up) < 3 {
		return false
	}
	at := map[string]string{} // another machine may have taken the place of a node that is up
	for _, p := range up {
		at[p.node.name] = p.node.addr()
	}
	for _, p := range up {
		members := p.replica.Members()
		notVoterAtItsAddress := func(m replica.Member) bool { return !m.Voter || m.Raft != at[m.Name] }
		if p.replica.Status().Leader == "" || len(members) < len(up) || slices.ContainsFunc(members, notVoterAtItsAddress) {
			return false
		}
	}
	return true
}

// removeMember removes a node, which then rejoins with an empty disk. Only one node at a time may
// lack acknowledged writes, and w.incomplete is that node.
func removeMember(w *world, rng *rand.Rand, spawn func(func())) (func(), string) {
	v, via := w.victim(rng), w.victim(rng)
	p := via.proc
	if !w.isHealthy() || w.incomplete != nil {
		return nil, "not now"
	}
	w.incomplete, w.removing, w.healthySince = v, true, time.Now()
	spawn(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		err := p.replica.Remove(ctx, v.name)
		w.trace("remove %s by %s: %v", v.name, via.name, err)
		w.locked(func() { w.removing = false })
	})
	return nil, fmt.Sprintf("%s by %s", v.name, via.name)
}

// wipeDisk makes a node lose its disk, unless another node may still lack acknowledged writes.
func wipeDisk(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	if !w.isHealthy() {
		return nil, "not now"
	}
	if w.incomplete != nil {
		return nil, "not now: " + w.incomplete.name + " may still lack writes"
	}
	v := w.victim(rng)
	w.incomplete, w.healthySince = v, time.Now()
	w.downFor(v, rng)
	if v.proc != nil {
		v.proc.end("its disk is lost", rng.IntN(2) == 0 /* keepConns */, true /* loseUnsynced */)
	}
	v.disk.wipe()
	return nil, v.name
}

// jumpClock sets a node's clock off by up to 10 s in either direction.
func jumpClock(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v := w.victim(rng)
	skew := time.Duration(rng.Int64N(int64(20*time.Second))) - 10*time.Second
	w.reconfigure(func() { v.skew = skew })
	return nil, fmt.Sprintf("%s to %s", v.name, skew)
}

// moveNode restarts a node at another address.
func moveNode(w *world, rng *rand.Rand, _ func(func())) (func(), string) {
	v := w.victim(rng)
	w.downFor(v, rng)
	if v.proc != nil {
		v.proc.kill("moved")
	}
	w.reconfigure(func() { v.port++ })
	return nil, v.addr()
}

// restoreImage cuts the power of a node and restores an old image of its disk. Before that, the
// node and one other node acknowledge writes that the remaining nodes lack, and that other node is
// down when the first comes back. The remaining nodes stay up and have seen the node get further
// than the image, because a rollback that no node knows about cannot be detected.
func restoreImage(w *world, rng *rand.Rand, spawn func(func())) (func(), string) {
	v, age := w.victim(rng), 300*time.Millisecond+time.Duration(rng.Int64N(int64(time.Second)))
	if v.proc == nil {
		return nil, "not now"
	}
	image, last := v.disk.image(), v.proc.replica.Status().LastIndex
	partner := pick(rng, w.nodes...)
	spawn(func() {
		time.Sleep(age)
		var heal func()
		w.locked(func() {
			if partner == v || !w.isHealthy() || w.incomplete != nil || !w.othersSawProgress(v, last) {
				return
			}
			w.incomplete, w.healthySince = v, time.Now()
			w.calmUntil = time.Now().Add(1500 * time.Millisecond)
			var pairs [][2]string
			for _, a := range []*node{v, partner} {
				for _, b := range w.nodes {
					if b != v && b != partner {
						pairs = append(pairs, [2]string{a.name, b.name}, [2]string{b.name, a.name})
					}
				}
			}
			heal = w.cut(pairs)
		})
		if heal == nil {
			return
		}
		time.Sleep(300 * time.Millisecond)
		w.locked(func() {
			heal()
			if v.proc == nil || partner.proc == nil {
				return
			}
			w.downUntil[v], w.downUntil[partner] = time.Now().Add(20*time.Millisecond), time.Now().Add(800*time.Millisecond)
			partner.proc.cutPower("power cut")
			v.proc.cutPower("an old image of its disk is restored")
			v.disk.restore(image)
		})
	})
	return nil, fmt.Sprintf("of %s, %s old, with %s", v.name, age, partner.name)
}

// othersSawProgress reports whether all other nodes are healthy and have seen v apply entries
// beyond index.
func (w *world) othersSawProgress(v *node, index uint64) bool {
	for _, p := range w.procsUp() {
		if p.node == v {
			continue
		}
		unhealthy := p.stopping || p.node.disk.Doomed() // Doomed: its disk is failing or about to lose power
		if unhealthy || !slices.ContainsFunc(p.replica.Members(), func(m replica.Member) bool { return m.Name == v.name && m.Applied > index }) {
			return false
		}
	}
	return true
}
