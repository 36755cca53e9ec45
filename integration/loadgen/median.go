package loadgen

import (
	"cmp"
	"slices"
)

// Median returns the median of values, or 0 if there are none. It does not modify values.
func Median[T ~int64 | ~float64](values []T) T {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Clone(values)
	slices.SortFunc(sorted, cmp.Compare[T])
	mid := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[mid]
	}
	return (sorted[mid-1] + sorted[mid]) / 2
}

// Ratio returns the median of a[i]/b[i]. Both measurements of a round are affected by the same
// noise, so this varies less than the ratio of two medians. It ignores rounds in which b is 0 or
// missing, and returns 0 if no round is left.
func Ratio(a, b []float64) float64 {
	var ratios []float64
	for i := range min(len(a), len(b)) {
		if b[i] != 0 {
			ratios = append(ratios, a[i]/b[i])
		}
	}
	return Median(ratios)
}

// Spread returns (largest - smallest) / median, or 0 for fewer than two values.
func Spread(values []float64) float64 {
	mid := Median(values)
	if len(values) < 2 || mid == 0 {
		return 0
	}
	return (slices.Max(values) - slices.Min(values)) / mid
}
