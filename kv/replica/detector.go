package replica

import (
	"math"
	"math/rand/v2"
	"time"
)

// failureDetector decides when a silent peer counts as failed.
//
// A fixed timeout would either be slow on a calm machine or cause needless elections on a busy one.
// So the timeout is minTimeout while everything is on time. When a heartbeat, this node's own timer
// or its disk is late, the machines are busy. The timeout then becomes three times that delay, and
// decays slowly once the delays stop.
//
// Silence counts only while this node is running. If its own timer is late, it has not been
// scheduled, and it has not yet read what the peer sent in the meantime:
//
//	heartbeats  │ │ │ │ │ │ │ │ │ │ │ │ │ │ │
//	this node   ──────────╳ not scheduled ╳──────
//	silence               0              0 ─▶│ 0
type failureDetector struct {
	minTimeout, maxTimeout time.Duration // bounds of the timeout
	delay, longestDelay    time.Duration // the second longest and the longest recent delay
	jitter                 time.Duration // added to the timeout, so that two nodes do not start elections at once
	lastSilence            time.Duration // the silence at the last check
	awakeSilence           time.Duration // the part of that silence in which this node was running
}

const (
	delayFactor      = 3                // the timeout as a multiple of the delay
	delayHalfLife    = 10 * time.Second // time after which a delay counts half
	checksPerTimeout = 6                // checks per timeout, once the peer is silent
	checkSlack       = time.Millisecond // keeps the last check from coming just before the timeout
)

// timeout returns how long the peer may currently be silent.
func (d *failureDetector) timeout() time.Duration {
	return min(max(d.minTimeout, delayFactor*d.delay), d.maxTimeout)
}

// recordDelay records a delay. It raises the timeout only when a second delay of that length
// occurs. A single delay, as during the migration of a virtual machine, predicts nothing, and
// neither does a delay longer than any timeout.
func (d *failureDetector) recordDelay(by time.Duration) {
	if by <= d.maxTimeout {
		d.delay = max(d.delay, min(by, d.longestDelay))
		d.longestDelay = max(d.longestDelay, by)
	}
}

// check is called after each wait, and reports whether the peer counts as failed. asleep is the
// part of sinceLastCheck in which this node could not run, and silence is the time since the peer
// was last heard.
func (d *failureDetector) check(sinceLastCheck, asleep, silence time.Duration) (failed bool) {
	// If this node was asleep for longer than this, it starts to count the silence from zero.
	tolerated := max(d.timeout()/delayFactor, min(d.longestDelay, d.maxTimeout/2))
	decay := math.Exp2(-sinceLastCheck.Seconds() / delayHalfLife.Seconds())
	d.delay, d.longestDelay = time.Duration(float64(d.delay)*decay), time.Duration(float64(d.longestDelay)*decay)
	d.recordDelay(asleep)
	// The peer has been heard again after a long gap. Shorter gaps are normal (see
	// heartbeatsPerTimeout).
	if silence < d.lastSilence && d.awakeSilence > d.minTimeout*2/5 {
		d.recordDelay(d.awakeSilence)
	}
	d.lastSilence = silence
	if asleep > tolerated {
		d.awakeSilence = 0
		return false
	}
	d.awakeSilence = min(silence, d.awakeSilence+sinceLastCheck)
	return d.awakeSilence >= d.timeout()+d.jitter
}

// reset prepares the detector for watching a different peer.
func (d *failureDetector) reset() {
	d.lastSilence, d.awakeSilence = 0, 0
	d.jitter = rand.N(d.minTimeout / 3)
}

// nextCheckIn returns how long to wait until the next check. Checks are rare while the peer is on
// time.
func (d *failureDetector) nextCheckIn() time.Duration {
	return max(d.minTimeout/checksPerTimeout+checkSlack, d.minTimeout*2/3-d.lastSilence)
}
