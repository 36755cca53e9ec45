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
)

// Some bugs need a fault that outlasts every timeout and back-off. A long plan has faults of minutes or hours. To
// keep it cheap, it alternates between two phases, and its nodes have long election timeouts:
//
//   - In a busy phase of a few seconds, clients and short faults are active as in other plans, and long faults begin.
//   - In a quiet phase, each client sends a command every few minutes. Long faults continue, or end.
//
// A long fault may outlast its quiet phase, and then overlaps with the faults of the next busy phase.

// longPlanEvery makes every twelfth seed use a long plan.
const longPlanEvery = 12

const (
	longClientPause  = 150 * time.Millisecond // longest pause between two commands of a client in a busy phase
	quietClientPause = 5 * time.Minute        // the same in a quiet phase
	quietRestart     = 30 * time.Second       // delay before a node that has exited in a quiet phase is restarted
)

// lengthen turns p into a long plan.
func (p *plan) lengthen(rng *rand.Rand) {
	p.nodes = pick(rng, 3, 3, 3, 3, 3, 3, 3, 5)
	p.electionTimeout = pick(rng, time.Second, 2*time.Second)
	for range 1 + rng.IntN(2) {
		p.quiet = append(p.quiet, pick[time.Duration](rng, 2, 5, 13, 15)*time.Minute)
	}
	if rng.IntN(20) == 0 {
		p.quiet[0], p.electionTimeout = time.Hour+time.Duration(rng.Int64N(int64(time.Hour))), 2*time.Second
	}
	if rng.IntN(3) > 0 { // without snapshots, because otherwise most long faults would end with one
		p.snapshotBytes = 1 << 30
	}
	p.commitTimeout, p.staleBound, p.pace = p.electionTimeout/2, 3*p.electionTimeout, 2*p.electionTimeout
	p.script = (*world).injectLongFaults
}

// longFault is a fault of one node that lasts for minutes or hours. begin is called with w.mu held.
// It is called again whenever another fault has ended, because ending that fault may have undone
// this one.
type longFault struct {
	name       string
	begin, end func()
}

// longFaults are the constructors of long faults, which hit the victim v. They are called without
// w.mu, and may let time pass.
var longFaults = []func(w *world, rng *rand.Rand, v *node) longFault{
	longFullDisk, longFullDiskAfterIsolation, longFullDiskAfterIsolation, longSlowDisk, longPartition, longAbsence,
}

func longFullDisk(_ *world, rng *rand.Rand, v *node) longFault {
	return diskWithFreeBytes(v, pick[int64](rng, 0, 50<<20, 100<<20)) // no room, room for snapshots only, or nearly full
}

func diskWithFreeBytes(v *node, free int64) longFault {
	return longFault{
		name:  fmt.Sprintf("%s has %d MiB free", v.name, free>>20),
		begin: func() { v.disk.SetFree(free) },
		end:   func() { v.disk.SetFree(simdisk.Capacity) },
	}
}

// longFullDiskAfterIsolation fills a node's disk while the node is cut off, so that it may be left
// with entries that it cannot remove.
func longFullDiskAfterIsolation(w *world, rng *rand.Rand, v *node) longFault {
	w.trace("%s is cut off", v.name)
	reconnect := w.cut(w.linksOf(v))
	time.Sleep(w.plan.electionTimeout)
	f := diskWithFreeBytes(v, pick[int64](rng, 0, 50<<20))
	w.locked(f.begin)
	time.Sleep(3 * w.plan.electionTimeout)
	reconnect()
	return f
}

func longSlowDisk(w *world, rng *rand.Rand, v *node) longFault {
	took := pick[time.Duration](rng, 110, 250, 800) * time.Millisecond
	return longFault{
		name:  fmt.Sprintf("a sync of %s takes %s", v.name, took),
		begin: func() { v.disk.SetSyncTime(took) },
		end:   func() { v.disk.SetSyncTime(w.plan.syncTime) },
	}
}

// longPartition cuts all links of a node, or some of them, which includes cuts in one direction.
func longPartition(w *world, rng *rand.Rand, v *node) longFault {
	links := w.linksOf(v)
	if rng.IntN(2) == 0 {
		links = slices.DeleteFunc(links, func([2]string) bool { return rng.IntN(2) == 0 })
	}
	var reconnect func()
	return longFault{
		name:  fmt.Sprint("cut ", links),
		begin: func() { reconnect = w.cut(links) },
		end:   func() { reconnect() },
	}
}

func longAbsence(_ *world, rng *rand.Rand, v *node) longFault {
	powerCut := rng.IntN(2) == 0
	return longFault{
		name: v.name + " is absent",
		begin: func() {
			v.absent = true
			if v.proc != nil {
				v.proc.end("absent", powerCut /* keepConns */, powerCut /* loseUnsynced */)
			}
		},
		end: func() { v.absent = false },
	}
}

// injectLongFaults runs the phases of a long plan.
func (w *world) injectLongFaults() {
	rng := randomStream(w.seed, "long faults", 0)
	ctx, endFaults := context.WithCancel(context.Background())
	var ends sync.WaitGroup
	time.Sleep(4*w.plan.electionTimeout + 2*time.Second) // the cluster forms, and its log grows
	for phase, quiet := range w.plan.quiet {
		w.busyPhase(phase, func() {
			var v *node
			for i := range pick(rng, 1, 1, 2, 2, 3) {
				if i == 0 || rng.IntN(2) == 0 {
					w.locked(func() { v = w.victim(rng) })
				}
				f := pick(rng, longFaults...)(w, rng, v)
				lasts := quiet/2 + time.Duration(rng.Int64N(int64(2*quiet)))
				w.locked(func() { w.beginLongFault(&f, lasts) })
				ends.Go(func() {
					testkit.Sleep(ctx, lasts)
					w.locked(func() { w.endLongFault(&f) })
				})
				time.Sleep(time.Duration(rng.Int64N(int64(w.plan.electionTimeout))))
			}
		})
		w.trace("quiet for %s", quiet)
		w.locked(func() { w.quietUntil = time.Now().Add(quiet) })
		time.Sleep(quiet)
	}
	w.busyPhase(len(w.plan.quiet), func() {})
	endFaults()
	ends.Wait()
}

// busyPhase causes short faults while first runs, and for a few election timeouts after it.
func (w *world) busyPhase(phase int, first func()) {
	ctx, stop := context.WithCancel(context.Background())
	var nemesis sync.WaitGroup
	nemesis.Go(func() { w.injectFaults(ctx, randomStream(w.seed, "nemesis", phase)) })
	first()
	time.Sleep(3 * w.plan.electionTimeout)
	stop()
	nemesis.Wait()
}

// beginLongFault and the next two methods are called with w.mu held.
func (w *world) beginLongFault(f *longFault, lasts time.Duration) {
	w.trace("for %s: %s", lasts.Round(time.Second), f.name)
	w.longFaults = append(w.longFaults, f)
	f.begin()
}

func (w *world) endLongFault(f *longFault) {
	w.trace("no longer: %s", f.name)
	w.longFaults = slices.DeleteFunc(w.longFaults, func(other *longFault) bool { return other == f })
	f.end()
	w.renewLongFaults()
}

// renewLongFaults begins all active long faults again, in case the end of another fault has undone
// one.
func (w *world) renewLongFaults() {
	for _, f := range w.longFaults {
		f.begin()
	}
}

// nextPause returns how long a periodic task sleeps. In a busy phase that is busy. In a quiet phase
// it is longer by the time until that phase ends, but by at most quiet.
func (w *world) nextPause(busy, quiet time.Duration) time.Duration {
	var left time.Duration
	w.locked(func() { left = time.Until(w.quietUntil) })
	return busy + max(0, min(left, quiet))
}
