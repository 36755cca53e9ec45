package server

import (
	"sync"
	"time"
)

// rates computes the instantaneous_* fields of INFO, which are averages over the latest samples of
// some counters. The zero value is ready to use. It is safe for concurrent use.
type rates struct {
	mu      sync.Mutex
	samples [rateSamples]rateSample // a ring buffer; next is the slot to overwrite
	next    int
	filled  int // number of valid samples
}

// sampleInterval is the time between two samples.
const sampleInterval = 100 * time.Millisecond

const rateSamples = 16

// rateSample holds the totals of commands, received bytes and sent bytes at one time.
type rateSample struct {
	at                time.Time
	commands, in, out int64
}

// perSecond holds the rates that INFO shows.
type perSecond struct {
	commands      int64
	inKiB, outKiB float64
}

// record adds a sample of the counters.
func (r *rates) record(now time.Time, commands, in, out int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.samples[r.next] = rateSample{at: now, commands: commands, in: in, out: out}
	r.next = (r.next + 1) % rateSamples
	r.filled = min(r.filled+1, rateSamples)
}

// current returns the average rates between the oldest and the newest sample.
func (r *rates) current() perSecond {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.filled < 2 {
		return perSecond{}
	}
	last := r.samples[(r.next+rateSamples-1)%rateSamples]
	first := r.samples[(r.next+rateSamples-r.filled)%rateSamples]
	seconds := last.at.Sub(first.at).Seconds()
	if seconds <= 0 {
		return perSecond{}
	}
	return perSecond{
		commands: int64(max(0, float64(last.commands-first.commands)/seconds)),
		inKiB:    max(0, float64(last.in-first.in)/seconds/1024),
		outKiB:   max(0, float64(last.out-first.out)/seconds/1024),
	}
}
