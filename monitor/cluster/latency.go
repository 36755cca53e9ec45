package cluster

import "slices"

// Latency is a distribution of durations. If it has Counts, the percentiles of each second are
// computed from them. Otherwise P50MS, P95MS and P99MS are shown as they are.
type Latency struct {
	P50MS float64 `json:"p50_ms"`
	P95MS float64 `json:"p95_ms"`
	P99MS float64 `json:"p99_ms"`
	// Bounds holds the upper bounds of the buckets in seconds, in ascending order. Counts holds the
	// number of durations in each bucket since the process started; unlike in Prometheus, a bucket
	// does not include the smaller ones. The last count is for durations above the last bound.
	Bounds []float64 `json:"bounds,omitempty"`
	Counts []uint64  `json:"counts,omitempty"`
}

// WithoutBuckets returns l without Bounds and Counts, for readers that only show it.
func (l Latency) WithoutBuckets() Latency {
	l.Bounds, l.Counts = nil, nil
	return l
}

// Since returns the distribution of the durations that were added after old. If the buckets have
// changed or a count has decreased, the process has restarted, and Since returns l.
func (l Latency) Since(old Latency) Latency {
	if len(l.Counts) != len(l.Bounds)+1 || len(old.Counts) != len(l.Counts) || !slices.Equal(l.Bounds, old.Bounds) {
		return l
	}
	diff := make([]uint64, len(l.Counts))
	for i, n := range l.Counts {
		if n < old.Counts[i] {
			return l
		}
		diff[i] = n - old.Counts[i]
	}
	l.Counts = diff
	return l
}

// Plus adds two distributions. If their buckets differ, it keeps the higher percentiles.
func (l Latency) Plus(m Latency) Latency {
	if len(m.Counts) == len(l.Counts) && slices.Equal(l.Bounds, m.Bounds) && len(l.Counts) > 0 {
		sum := slices.Clone(l.Counts)
		for i, n := range m.Counts {
			sum[i] += n
		}
		l.Counts = sum
		return l
	}
	if len(m.Counts) > len(l.Counts) {
		l, m = m, l
	}
	l.P50MS, l.P95MS, l.P99MS = max(l.P50MS, m.P50MS), max(l.P95MS, m.P95MS), max(l.P99MS, m.P99MS)
	return l
}

// Percentiles returns p50, p95 and p99 in milliseconds, or false if nothing was measured. Like
// histogram_quantile in Prometheus, it assumes that durations are spread evenly within a bucket.
func (l Latency) Percentiles() ([3]float64, bool) {
	// Without a usable histogram, return the percentiles that the process has reported.
	if len(l.Counts) == 0 || len(l.Counts) != len(l.Bounds)+1 {
		return [3]float64{l.P50MS, l.P95MS, l.P99MS}, l.P50MS > 0 || l.P95MS > 0 || l.P99MS > 0
	}
	var total uint64
	for _, n := range l.Counts {
		total += n
	}
	if total == 0 {
		return [3]float64{}, false
	}
	var out [3]float64
	for i, q := range [...]float64{0.50, 0.95, 0.99} {
		out[i] = 1000 * l.quantile(q*float64(total))
	}
	return out, true
}

// quantile estimates, in seconds, the duration that has the given rank among all durations.
func (l Latency) quantile(rank float64) float64 {
	var below float64
	for i, n := range l.Counts {
		if below+float64(n) < rank || n == 0 {
			below += float64(n)
			continue
		}
		if i == len(l.Bounds) {
			break // above the last bound: no better estimate
		}
		low := 0.0
		if i > 0 {
			low = l.Bounds[i-1]
		}
		return low + (l.Bounds[i]-low)*(rank-below)/float64(n)
	}
	if len(l.Bounds) == 0 {
		return 0
	}
	return l.Bounds[len(l.Bounds)-1]
}
