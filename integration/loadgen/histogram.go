package loadgen

import (
	"math/bits"
	"time"
)

// subBuckets is the number of buckets per power of two. A quantile is therefore at most 1/64 (1.6
// %) too high, which is well below the noise of any machine.
const (
	subBits    = 6
	subBuckets = 1 << subBits
)

// Histogram counts durations in buckets whose width grows with the duration. The zero value
// is empty and ready. It is not safe for concurrent use: keep one per client and Merge
// them.
type Histogram struct {
	counts [(64 - subBits) * subBuckets]uint64
	n      uint64
	max    time.Duration
}

// bucketOf returns the index of the bucket that counts v nanoseconds. Small values have a bucket
// each. A larger value is shifted right until only its top subBits+1 bits are left. The shift
// selects a group of subBuckets buckets, and those bits select the bucket.
func bucketOf(v uint64) int {
	if v < subBuckets {
		return int(v)
	}
	shift := bits.Len64(v) - subBits - 1
	return shift*subBuckets + int(v>>shift)
}

// bucketMax returns the largest value that bucket i counts.
func bucketMax(i int) uint64 {
	if i < 2*subBuckets {
		return uint64(i)
	}
	shift := i/subBuckets - 1
	low := uint64(i-shift*subBuckets) << shift
	return low + 1<<shift - 1
}

// Record counts d. A negative duration, from a clock that was set back, counts as 0.
func (h *Histogram) Record(d time.Duration) { h.RecordN(d, 1) }

// RecordN counts n operations that each took d, such as the commands of one pipeline.
func (h *Histogram) RecordN(d time.Duration, n uint64) {
	d = max(d, 0)
	h.counts[bucketOf(uint64(d))] += n
	h.n += n
	h.max = max(h.max, d)
}

// Merge adds everything that o has counted.
func (h *Histogram) Merge(o *Histogram) {
	for i, n := range o.counts {
		h.counts[i] += n
	}
	h.n += o.n
	h.max = max(h.max, o.max)
}

// Count returns how many durations were recorded.
func (h *Histogram) Count() uint64 { return h.n }

// Max returns the longest recorded duration, without rounding.
func (h *Histogram) Max() time.Duration { return h.max }

// Quantile returns the q-quantile, where q is between 0 and 1. It returns 0 if nothing was
// recorded.
func (h *Histogram) Quantile(q float64) time.Duration {
	if h.n == 0 {
		return 0
	}
	rank := uint64(q * float64(h.n))
	rank = min(max(rank, 1), h.n)
	var seen uint64
	for i, n := range h.counts {
		seen += n
		if seen >= rank {
			return min(time.Duration(bucketMax(i)), h.max)
		}
	}
	return h.max
}
