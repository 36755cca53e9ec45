package backoff

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelaysDoubleUpToTheMaximumAndReset(t *testing.T) {
	delays := Exponential{Min: 5, Max: 30}
	var got []time.Duration
	for range 5 {
		got = append(got, delays.Next())
	}
	delays.Reset()
	got = append(got, delays.Next())
	if want := []time.Duration{5, 10, 20, 30, 30, 5}; !slices.Equal(got, want) {
		t.Errorf("delays are %v, want %v", got, want)
	}
}

func TestJitterStaysInTheUpperHalf(t *testing.T) {
	for d := range time.Duration(100) {
		if got := Jitter(d); got < d/2 || got > d {
			t.Errorf("Jitter(%d) = %d", d, got)
		}
	}
}

func TestSleepIsInterruptedByItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		start := time.Now()
		if !Sleep(ctx, time.Second) || time.Since(start) != time.Second {
			t.Errorf("a sleep of 1s was interrupted, or took %v", time.Since(start))
		}
		if Sleep(ctx, time.Hour) || time.Since(start) != 3*time.Second {
			t.Errorf("a sleep was not interrupted at the deadline: %v", time.Since(start))
		}
	})
}
