package replica

import (
	"math/rand/v2"
	"testing"
	"time"
)

const ms = time.Millisecond

// watchedPeer runs a failureDetector against a peer that sends a heartbeat every 15 to 55 ms until
// it dies.
type watchedPeer struct {
	d        failureDetector
	rng      *rand.Rand
	now      time.Duration
	heard    time.Duration
	next     time.Duration // when the peer sends its next heartbeat
	dies     time.Duration // 0: never
	maxDelay time.Duration // a heartbeat may be late by that much
}

func newWatchedPeer(seed uint64) *watchedPeer {
	p := &watchedPeer{d: failureDetector{minTimeout: 150 * ms, maxTimeout: 1500 * ms}, rng: rand.New(rand.NewPCG(seed, 1))}
	p.reset()
	return p
}

// reset starts again with a new peer.
func (p *watchedPeer) reset() {
	p.d.reset()
	p.d.jitter = time.Duration(p.rng.Int64N(int64(p.d.minTimeout / 3))) // the same in each run
	p.heard = p.now
}

// check waits as the detector asks, stays unscheduled for asleep more, and then runs the detector's
// check.
func (p *watchedPeer) check(asleep time.Duration) (gone bool) {
	since := p.d.nextCheckIn() + asleep
	p.now += since
	// A heartbeat that arrives while this node is not scheduled is read only at the next check.
	for p.next <= p.now-asleep && (p.dies == 0 || p.next < p.dies) {
		p.heard = p.next
		p.next += 15*ms + time.Duration(p.rng.Int64N(int64(40*ms)))
		if p.maxDelay > 0 && p.rng.IntN(20) == 0 {
			p.next += time.Duration(p.rng.Int64N(int64(p.maxDelay)))
		}
	}
	return p.d.check(since, asleep, p.now-p.heard)
}

// run repeats check until the peer counts as failed or the time is up.
func (p *watchedPeer) run(long time.Duration, asleep func() time.Duration) (gone bool) {
	for end := p.now + long; p.now < end && !gone; {
		gone = p.check(asleep())
	}
	return gone
}

// countElections runs for the given time, and counts how often a peer is declared failed and
// replaced.
func (p *watchedPeer) countElections(long time.Duration) (n int) {
	for end := p.now + long; p.now < end; {
		if p.run(end-p.now, never) {
			n++
			p.reset()
		}
	}
	return n
}

func never() time.Duration { return 0 }

func TestDetectorOnCalmMachine(t *testing.T) {
	for seed := range uint64(50) {
		p := newWatchedPeer(seed)
		if p.run(time.Minute, never) {
			t.Fatalf("seed %d: a live peer counts as gone after %s", seed, p.now)
		}
		p.dies = p.now
		if !p.run(time.Second, never) || p.now-p.heard < 150*ms || p.now-p.heard > 230*ms {
			t.Fatalf("seed %d: a dead peer counts as gone after %s", seed, p.now-p.heard)
		}
	}
}

func TestDetectorIgnoresTimeWithoutCPU(t *testing.T) {
	for seed := range uint64(50) {
		p := newWatchedPeer(seed)
		p.run(time.Second, never)
		for _, asleep := range []time.Duration{time.Second, 10 * time.Second, 200 * ms, 60 * ms} {
			if p.check(asleep) || p.run(time.Second, never) {
				t.Fatalf("seed %d: a live peer counts as gone after %s of sleep", seed, asleep)
			}
		}
	}
}

func TestDetectorLearnsDelays(t *testing.T) {
	if testing.Short() {
		t.Skip("computes for long in one goroutine")
	}
	for seed := range uint64(50) {
		p := newWatchedPeer(seed)
		p.maxDelay = 100 * ms
		longer := 0
		for range 60 {
			p.countElections(time.Second)
			if p.d.timeout() > 150*ms {
				longer++
			}
		}
		if longer < 30 {
			t.Fatalf("seed %d: the time-out is longer in only %d of 60 seconds with late heartbeats", seed, longer)
		}
		// The first long delays may cause elections, but later delays of the same length must not.
		p.maxDelay = 400 * ms
		if n := p.countElections(10 * time.Minute); n > 30 { // hundreds without learning
			t.Fatalf("seed %d: %d elections in %s", seed, n, p.now)
		}
		p.maxDelay = 0
		p.countElections(time.Minute)
		if p.d.timeout() != 150*ms {
			t.Fatalf("seed %d: the time-out is %s after a calm minute", seed, p.d.timeout())
		}
	}
}

// A node whose timers are always late replaces a dead leader too.
func TestDetectorOnStarvedMachine(t *testing.T) {
	for seed := range uint64(50) {
		p := newWatchedPeer(seed)
		late := func() time.Duration { return time.Duration(p.rng.Int64N(int64(300 * ms))) }
		if p.run(10*time.Minute, late) {
			t.Fatalf("seed %d: a live peer counts as gone after %s", seed, p.now)
		}
		p.dies = p.now
		if !p.run(5*time.Second, late) {
			t.Fatalf("seed %d: a dead peer does not count as gone after %s", seed, p.now-p.heard)
		}
	}
}

func TestHeartbeatsAreAligned(t *testing.T) {
	full := time.Unix(1000, 0)
	for _, tt := range []struct{ after, wait time.Duration }{{0, 50 * ms}, {ms, 49 * ms}, {37 * ms, 13 * ms}, {38 * ms, 62 * ms}, {49 * ms, 51 * ms}} {
		if wait := untilNextHeartbeat(full.Add(tt.after), 50*ms); wait != tt.wait {
			t.Errorf("%s after a beat: %s until the next", tt.after, wait)
		}
	}
}
