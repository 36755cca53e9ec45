package server

import (
	"math/bits"
	"sync/atomic"
	"time"

	"pingd/kv/resp"
)

// A histogram covers durations from a microsecond to about half an hour (2^31 microseconds).
// Buckets 0 to 7 hold 1 to 8 microseconds. After that, the range between two powers of two is
// divided into eight buckets: buckets 8 to 15 are 1 microsecond wide and end at 16, buckets 16 to
// 23 are 2 wide and end at 32, and so on. The first three powers share one set of buckets, which is
// why the code subtracts 2 from the power.
const (
	histogramPowers  = 31
	bucketsPerPower  = 8
	histogramBuckets = (histogramPowers - 2) * bucketsPerPower
)

// histogram counts durations. The zero value is empty, and allocates its buckets on first use. It
// is safe for concurrent use.
type histogram struct {
	buckets atomic.Pointer[[histogramBuckets]atomic.Int64]
}

// bucketOf returns the bucket for a duration in microseconds.
func bucketOf(us int64) int {
	rest := uint64(max(us, 1) - 1) // so that a power of two is the upper bound of its bucket
	if rest < bucketsPerPower {
		return int(rest)
	}
	power := bits.Len64(rest) - 1
	// The three bits after the highest bit select one of the power's eight buckets.
	part := int(rest>>(power-3)) - bucketsPerPower
	return min((power-2)*bucketsPerPower+part, histogramBuckets-1)
}

// bucketBound returns the longest duration in a bucket, in microseconds.
func bucketBound(bucket int) int64 {
	if bucket < bucketsPerPower {
		return int64(bucket) + 1
	}
	return int64(bucketsPerPower+bucket%bucketsPerPower+1) << (bucket/bucketsPerPower - 1)
}

// record counts one duration.
func (h *histogram) record(took time.Duration) {
	n := h.buckets.Load()
	if n == nil {
		h.buckets.CompareAndSwap(nil, new([histogramBuckets]atomic.Int64))
		n = h.buckets.Load()
	}
	n[bucketOf(took.Microseconds())].Add(1)
}

// reset sets all counts to 0.
func (h *histogram) reset() {
	if n := h.buckets.Load(); n != nil {
		for i := range n {
			n[i].Store(0)
		}
	}
}

// eachBucket calls fn for each non-empty bucket, with its upper bound and the cumulative count up
// to that bound.
func (h *histogram) eachBucket(fn func(us, sum int64)) {
	sum := int64(0)
	if n := h.buckets.Load(); n != nil {
		for i := range n {
			if here := n[i].Load(); here > 0 {
				sum += here
				fn(bucketBound(i), sum)
			}
		}
	}
}

// calls returns the number of counted durations.
func (h *histogram) calls() (n int64) {
	h.eachBucket(func(_, sum int64) { n = sum })
	return n
}

// percentile returns the duration in microseconds that the given percentage of the durations did
// not exceed. The result is accurate to within an eighth.
func (h *histogram) percentile(percent float64) (us int64) {
	want := max(int64(percent/100*float64(h.calls())+0.5), 1)
	h.eachBucket(func(bound, sum int64) {
		if us == 0 && sum >= want {
			us = bound
		}
	})
	return us
}

// namedHistogram is the histogram of one command.
type namedHistogram struct {
	name string
	*histogram
}

// replyHistograms writes the reply of LATENCY HISTOGRAM. For each command, it has the number of
// calls and their cumulative distribution. As in Redis, the bounds are powers of two.
func replyHistograms(w *resp.Writer, list []namedHistogram) {
	var used []namedHistogram
	for _, h := range list {
		if h.calls() > 0 {
			used = append(used, h)
		}
	}
	w.Map(len(used))
	for _, h := range used {
		w.BulkString(h.name)
		w.Map(2)
		w.BulkString("calls")
		w.Int(h.calls())
		w.BulkString("histogram_usec")
		type bin struct{ us, n int64 }
		var bins []bin
		h.eachBucket(func(us, sum int64) {
			us = 1 << bits.Len64(uint64(us-1)) // round up to a power of two
			if len(bins) > 0 && bins[len(bins)-1].us == us {
				bins[len(bins)-1].n = sum
			} else {
				bins = append(bins, bin{us, sum})
			}
		})
		w.Map(len(bins))
		for _, b := range bins {
			w.Int(b.us)
			w.Int(b.n)
		}
	}
}

// latencyHelp implements LATENCY HELP.
func latencyHelp(w *resp.Writer) {
	w.Help("LATENCY",
		"DOCTOR",
		"    Return a report in plain text.",
		"GRAPH <event>",
		"    Return a text graph of the spikes of an event.",
		"HISTOGRAM [<command> ...]",
		"    Return the distribution of the time that commands took on this node.",
		"HISTORY <event>",
		"    Return the time and milliseconds of each spike of an event.",
		"LATEST",
		"    Return the latest and the worst spike of each event.",
		"RESET [<event> ...]",
		"    Delete the spikes.")
}
