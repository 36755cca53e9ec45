//go:build e2e

package main

import (
	"testing"
)

// Counts and rates get thousands separators, and milliseconds about three significant digits. The
// map's keys are the actual results.
func TestNumbers(t *testing.T) {
	for got, want := range map[string]string{
		formatCount(0): "0", formatCount(999): "999", formatCount(1000): "1,000", formatCount(int64(-1234567)): "-1,234,567",
		formatRate(12345.6): "12,346", formatMillis(0.123): "0.12", formatMillis(12.34): "12.3", formatMillis(1234.5): "1234",
	} {
		if got != want {
			t.Errorf("printed %s, want %s", got, want)
		}
	}
}
