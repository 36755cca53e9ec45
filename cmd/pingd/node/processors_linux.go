package node

import (
	"bytes"
	"context"
	"math"
	"os"
	"runtime"
	"runtime/metrics"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// usageInterval is the time between two looks: a command that takes long shares one processor
	// with all others until the next.
	usageInterval = 100 * time.Millisecond
	// An idle process only looks at its processor time, and at the rest after idleInterval.
	idleInterval = time.Second
	idleUsage    = 5 * time.Millisecond
)

// adaptProcessors sets the number of Go's processors until ctx ends, unless the user has. syncs
// returns the number of syncs of the log since the start, and their duration.
func adaptProcessors(ctx context.Context, syncs func() (n int64, took time.Duration)) {
	if os.Getenv("GOMAXPROCS") != "" || runtime.GOMAXPROCS(0) == 1 {
		return
	}
	defer runtime.SetDefaultGOMAXPROCS()
	meter := usageMeter{syncs: syncs, latencies: []metrics.Sample{{Name: "/sched/latencies:seconds"}}}
	meter.read()
	for p := (processors{}); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(time.Now().Truncate(usageInterval).Add(usageInterval))): // with other timers
		}
		if time.Since(meter.at) < idleInterval && processorTime()-meter.ran < idleUsage {
			continue
		}
		before := p.one
		switch one := p.next(meter.read()); {
		case one && !before:
			runtime.GOMAXPROCS(1)
		case before && !one:
			runtime.SetDefaultGOMAXPROCS() // follows the limits of the control group from then on
		}
	}
}

// usageMeter measures the usage of this process.
type usageMeter struct {
	syncs     func() (n int64, took time.Duration)
	latencies []metrics.Sample

	at     time.Time
	ran    time.Duration
	waited time.Duration
	late   uint64
	synced int64
	sync   time.Duration
}

// read returns the usage since the last call.
func (m *usageMeter) read() (u usage) {
	before := *m
	m.at, m.ran, m.waited, m.late = time.Now(), processorTime(), waitedForProcessor("/proc/self/task"), m.lateGoroutines()
	m.synced, m.sync = m.syncs()
	u = usage{took: m.at.Sub(before.at), ran: m.ran - before.ran, waited: max(0, m.waited-before.waited), late: m.late > before.late}
	if n := m.synced - before.synced; n > 0 {
		u.sync = (m.sync - before.sync) / time.Duration(n)
	}
	return u
}

// processorTime returns how long the threads of this process have run.
func processorTime() time.Duration {
	var r unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &r) != nil {
		return 0 // cannot happen
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// waitedForProcessor returns how long the threads in a folder of /proc have been ready and did not
// run. It is 0 if the kernel does not tell.
func waitedForProcessor(threads string) (sum time.Duration) {
	dir, err := os.Open(threads)
	if err != nil {
		return 0
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(0)
	var text [64]byte
	for _, name := range names {
		// os.ReadFile would take three times as long.
		fd, err := unix.Open(threads+"/"+name+"/schedstat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			continue // the thread has ended
		}
		n, _ := unix.Read(fd, text[:])
		_ = unix.Close(fd)
		if fields := bytes.Fields(text[:max(n, 0)]); len(fields) > 1 { // ran, waited, turns
			waited, _ := strconv.ParseInt(string(fields[1]), 10, 64) // the kernel's own number
			sum += time.Duration(waited)
		}
	}
	return sum
}

// lateGoroutines returns how many goroutines were ready for lateAfter before they ran, of those that
// Go has looked at.
func (m *usageMeter) lateGoroutines() (n uint64) {
	metrics.Read(m.latencies)
	if m.latencies[0].Value.Kind() != metrics.KindFloat64Histogram {
		return 0 // a later version of Go may have no such metric
	}
	h := m.latencies[0].Value.Float64Histogram()
	for i, count := range h.Counts {
		if from := h.Buckets[i]; !math.IsInf(from, -1) && from >= lateAfter.Seconds() {
			n += count
		}
	}
	return n
}
