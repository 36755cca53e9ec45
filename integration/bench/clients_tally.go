//go:build e2e

package main

import (
	"sync"
	"time"

	"pingd/integration/loadgen"
)

// ack is one acknowledged increment.
type ack struct {
	at     time.Duration // since the tally was created
	number int64         // the counter's value in the reply
}

// tally records the numbers that one library receives in one round. It extends loadgen.Recorder by
// keeping the order of the acknowledgements. It is safe for concurrent use.
type tally struct {
	*loadgen.Recorder

	mu   sync.Mutex
	acks []ack
}

func newTally() *tally { return &tally{Recorder: loadgen.NewRecorder(0)} }

// Ack records an acknowledged number, as loadgen.Recorder does.
func (t *tally) Ack(number int64) error {
	t.mu.Lock()
	t.acks = append(t.acks, ack{at: t.Since(), number: number})
	t.mu.Unlock()
	return t.Recorder.Ack(number)
}

// recoveryTimes returns the longest time without an acknowledgement between fault and end. It also
// returns how long after the fault writes were safe again, which is when the gap has ended and no
// later acknowledgement is missing from the final value.
func (t *tally) recoveryTimes(fault, end time.Duration, final int64) (gap, safeAfter time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	gap, gapEnd := longestGap(t.acks, fault, end)
	return gap, max(gapEnd, losslessSince(t.acks, final), fault) - fault
}

// longestGap returns the longest time without an acknowledgement that overlaps the interval from
// start to end. It also returns the end of the first gap that is at least half as long. That gap is
// taken to be the one caused by the fault, because on a busy machine a later gap may be slightly
// longer by chance.
func longestGap(acks []ack, start, end time.Duration) (longest, gapEnd time.Duration) {
	times := make([]time.Duration, 0, len(acks)+1)
	for _, a := range acks {
		times = append(times, a.at)
	}
	times = append(times, end)
	forEachGap := func(f func(length, until time.Duration)) {
		var last time.Duration
		for _, at := range times {
			at = min(at, end)
			overlaps := at > start && last < end // the gap from last to at
			if overlaps {
				f(at-last, at)
			}
			last = at
		}
	}
	forEachGap(func(length, _ time.Duration) { longest = max(longest, length) })
	forEachGap(func(length, until time.Duration) {
		if gapEnd == 0 && length*2 >= longest {
			gapEnd = until
		}
	})
	return longest, gapEnd
}

// losslessSince returns the time of the first acknowledgement after the last lost increment, or 0
// if no increment was lost. An increment is lost if its number exceeds final, the counter's value
// at the end. If a number was acknowledged twice, the earlier increment counts as lost.
func losslessSince(acks []ack, final int64) time.Duration {
	seenLater := map[int64]bool{}
	for i := len(acks) - 1; i >= 0; i-- {
		if n := acks[i].number; n > final || seenLater[n] {
			return acks[min(i+1, len(acks)-1)].at
		}
		seenLater[acks[i].number] = true
	}
	return 0
}
