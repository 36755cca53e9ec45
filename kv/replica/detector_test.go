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
	detector      failureDetector
	rng           *rand.Rand
	now           time.Duration
	lastHeard     time.Duration
	nextHeartbeat time.Duration // when the peer sends its next heartbeat
	diesAt        time.Duration // 0: never
	maxDelay      time.Duration // a heartbeat may be late by that much
}

func newWatchedPeer(seed uint64) *watchedPeer {
	p := &watchedPeer{detector: failureDetector{minTimeout: 150 * ms, maxTimeout: 1500 * ms}, rng: rand.New(rand.NewPCG(seed, 1))}
	p.reset()
	return p
}

// reset starts again with a new peer.
func (p *watchedPeer) reset() {
	p.detector.reset()
	p.detector.jitter = time.Duration(p.rng.Int64N(int64(p.detector.minTimeout / 3))) // the same in each run
	p.lastHeard = p.now
}

// check advances the time by the wait that the detector asks for, plus asleep, in which this node
// is not scheduled. It then runs the detector's check.
func (p *watchedPeer) check(asleep time.Duration) (gone bool) {
	since := p.detector.nextCheckIn() + asleep
	p.now += since
	// A heartbeat that arrives while this node is not scheduled is read only at the next check.
	for p.nextHeartbeat <= p.now-asleep && (p.diesAt == 0 || p.nextHeartbeat < p.diesAt) {
		p.lastHeard = p.nextHeartbeat
		p.nextHeartbeat += 15*ms + time.Duration(p.rng.Int64N(int64(40*ms)))
		if p.maxDelay > 0 && p.rng.IntN(20) == 0 {
			p.nextHeartbeat += time.Duration(p.rng.Int64N(int64(p.maxDelay)))
		}
	}
	return p.detector.check(since, asleep, p.now-p.lastHeard)
}

// run repeats check until the peer counts as failed or the time is up.
func (p *watchedPeer) run(duration time.Duration, asleep func() time.Duration) (gone bool) {
	for end := p.now + duration; p.now < end && !gone; {
		gone = p.check(asleep())
	}
	return gone
}

// countElections runs for the given time, and counts how often a peer is declared failed and
// replaced.
func (p *watchedPeer) countElections(duration time.Duration) (n int) {
	for end := p.now + duration; p.now < end; {
		if p.run(end-p.now, neverAsleep) {
			n++
			p.reset()
		}
	}
	return n
}

func neverAsleep() time.Duration { return 0 }

// Without delays, a live peer never counts as failed, and a dead peer does after the minimum
// timeout of 150 ms plus jitter.
func TestDetectorOnCalmMachine(t *testing.T) {
	for seed := range uint64(50) {
		p := newWatchedPeer(seed)
		if p.run(time.Minute, neverAsleep) {
			t.Fatalf("seed %d: a live peer counts as gone after %s", seed, p.now)
		}
		p.diesAt = p.now
		if !p.run(time.Second, neverAsleep) || p.now-p.lastHeard < 150*ms || p.now-p.lastHeard > 230*ms {
			t.Fatalf("seed %d: a dead peer counts as gone after %s", seed, p.now-p.lastHeard)
		}
	}
}

// Silence during which this node was not scheduled must not count against the peer.
func TestDetectorIgnoresTimeWithoutCPU(t *testing.T) {
	for seed := range uint64(50) {
		p := newWatchedPeer(seed)
		p.run(time.Second, neverAsleep)
		for _, asleep := range []time.Duration{time.Second, 10 * time.Second, 200 * ms, 60 * ms} {
			if p.check(asleep) || p.run(time.Second, neverAsleep) {
				t.Fatalf("seed %d: a live peer counts as gone after %s of sleep", seed, asleep)
			}
		}
	}
}

// Late heartbeats lengthen the timeout, so that they cause few elections. The timeout returns to
// its minimum after a calm minute.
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
			if p.detector.timeout() > 150*ms {
				longer++
			}
		}
		if longer < 30 {
			t.Fatalf("seed %d: the timeout is longer in only %d of 60 seconds with late heartbeats", seed, longer)
		}
		// The first long delays may cause elections, but later delays of the same length must not.
		p.maxDelay = 400 * ms
		if n := p.countElections(10 * time.Minute); n > 30 { // hundreds without learning
			t.Fatalf("seed %d: %d elections in %s", seed, n, p.now)
		}
		p.maxDelay = 0
		p.countElections(time.Minute)
		if p.detector.timeout() != 150*ms {
			t.Fatalf("seed %d: the timeout is %s after a calm minute", seed, p.detector.timeout())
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
		p.diesAt = p.now
		if !p.run(5*time.Second, late) {
			t.Fatalf("seed %d: a dead peer does not count as gone after %s", seed, p.now-p.lastHeard)
		}
	}
}

// The next heartbeat is at the next multiple of the 50 ms interval, unless that is less than a
// quarter of an interval away.
func TestHeartbeatsAreAligned(t *testing.T) {
	beat := time.Unix(1000, 0)
	for _, tt := range []struct{ after, wait time.Duration }{{0, 50 * ms}, {ms, 49 * ms}, {37 * ms, 13 * ms}, {38 * ms, 62 * ms}, {49 * ms, 51 * ms}} {
		if wait := untilNextHeartbeat(beat.Add(tt.after), 50*ms); wait != tt.wait {
			t.Errorf("%s after a heartbeat: the next one is in %s, want %s", tt.after, wait, tt.wait)
		}
	}
}
