package upstream

import (
	"sync/atomic"
	"time"
)

// bucketBounds are the upper bounds of the buckets, denser where most latencies lie.
var bucketBounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2 * time.Millisecond, 3 * time.Millisecond, 5 * time.Millisecond, 7500 * time.Microsecond,
	10 * time.Millisecond, 15 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond, 75 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second, 30 * time.Second,
}

var boundsInSeconds = func() (s [len(bucketBounds)]float64) {
	for i, d := range bucketBounds {
		s[i] = d.Seconds()
	}
	return s
}()

// Histogram counts latencies. The zero value is ready to use. It is safe for concurrent use
// and has no lock.
type Histogram struct {
	count [len(bucketBounds) + 1]atomic.Uint64 // by bucket; the last bucket has no upper bound
	total atomic.Int64                         // nanoseconds
}

// Observe counts d. It does not allocate.
func (h *Histogram) Observe(d time.Duration) {
	i := 0
	for i < len(bucketBounds) && d > bucketBounds[i] {
		i++
	}
	h.count[i].Add(1)
	h.total.Add(int64(d))
}

// HistogramCounts is a snapshot of a Histogram for JSON.
type HistogramCounts struct {
	// Bounds are the upper bounds of the buckets in seconds, ascending and inclusive.
	Bounds []float64 `json:"bounds"`
	// Counts is the number of durations in each bucket, not cumulative, with an additional
	// bucket for those above the last bound.
	Counts []uint64 `json:"counts"`
}

// Counts returns a snapshot. It may miss concurrent updates.
func (h *Histogram) Counts() HistogramCounts {
	c := HistogramCounts{Bounds: append([]float64(nil), boundsInSeconds[:]...), Counts: make([]uint64, len(h.count))}
	for i := range h.count {
		c.Counts[i] = h.count[i].Load()
	}
	return c
}

// Sum returns the sum of all durations.
func (h *Histogram) Sum() time.Duration { return time.Duration(h.total.Load()) }

// Cumulative returns the number of durations up to each bound, and the total, as Prometheus
// expects them.
func (c HistogramCounts) Cumulative() (buckets map[float64]uint64, total uint64) {
	buckets = make(map[float64]uint64, len(c.Bounds))
	for i, n := range c.Counts {
		total += n
		if i < len(c.Bounds) {
			buckets[c.Bounds[i]] = total
		}
	}
	return buckets, total
}
