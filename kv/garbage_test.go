package kv

import "testing"

// The larger the data, the smaller the share of garbage that is allowed on top of it. The allowance
// is 25 % of the data plus 32 MiB, but at most Go's default of 100 %.
func TestGarbageIsBounded(t *testing.T) {
	for _, test := range []struct {
		live uint64 // bytes of live data
		want int    // GOGC
	}{{0, 100}, {10 << 20, 100}, {42 << 20, 100}, {256 << 20, 37}, {1 << 30, 28}, {64 << 30, 25}} {
		if got := gcPercent(test.live); got != test.want {
			t.Errorf("%d MiB of data: %d %%, want %d", test.live>>20, got, test.want)
		}
	}
}
