package kv

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// By default, Go lets the heap grow to twice the size of the live data before it collects garbage.
// That is cheap for a small heap, but a store may hold most of a machine's memory. So garbage is
// limited to baseGarbageBytes plus garbagePercent of the live data, and never exceeds Go's default.
const (
	baseGarbageBytes = 32 << 20
	garbagePercent   = 25

	defaultGCPercent = 100
	// gcInterval is how often GOGC is adjusted to the size of the data.
	gcInterval = time.Second
)

// gcTolerance is how far the wanted GOGC must be from the current value before it is changed.
const gcTolerance = 2

// gcPercent returns the value of GOGC for the given number of live bytes.
func gcPercent(live uint64) int {
	return int(min(garbagePercent+baseGarbageBytes*100/max(live, 1), defaultGCPercent))
}

// limitGarbage adjusts the garbage collector to the size of the data until ctx is done. It does
// nothing if the user has set GOGC.
func limitGarbage(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	defer debug.SetGCPercent(defaultGCPercent)
	tick := time.NewTicker(gcInterval)
	defer tick.Stop()
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for current := defaultGCPercent; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		metrics.Read(live)
		// Small differences are ignored, because each change briefly stops the process.
		if want := gcPercent(live[0].Value.Uint64()); want > current+gcTolerance || want < current-gcTolerance {
			debug.SetGCPercent(want)
			current = want
		}
	}
}
