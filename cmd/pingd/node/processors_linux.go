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
	// usageInterval is the time between measurements. It bounds how long a slow command shares a
	// single P with all other work.
	usageInterval = 100 * time.Millisecond
	// While the process has used less than idleUsage of CPU time, the full measurement is made only
	// every idleInterval.
	idleInterval = time.Second
	idleUsage    = 5 * time.Millisecond
)

// tuneGOMAXPROCS switches GOMAXPROCS between 1 and the default until ctx ends. Under a light load,
// a single P (a processor of the Go scheduler) saves CPU time. This file measures the load, and a
// procsTuner decides. tuneGOMAXPROCS does nothing if the user has set GOMAXPROCS. syncs returns the
// total number and duration of the syncs of the Raft log.
func tuneGOMAXPROCS(ctx context.Context, syncs func() (n int64, took time.Duration)) {
	if os.Getenv("GOMAXPROCS") != "" || runtime.GOMAXPROCS(0) == 1 {
		return
	}
	defer runtime.SetDefaultGOMAXPROCS()
	meter := usageMeter{syncs: syncs, latencies: []metrics.Sample{{Name: "/sched/latencies:seconds"}}}
	meter.read()
	var tuner procsTuner
	for {
		// The wait ends at a multiple of usageInterval, so that it shares a wakeup with other timers.
		wakeAt := time.Now().Truncate(usageInterval).Add(usageInterval)
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(wakeAt)):
		}
		if time.Since(meter.at) < idleInterval && cpuTime()-meter.ran < idleUsage {
			continue
		}
		wasSingle := tuner.single
		single := tuner.next(meter.read())
		switch {
		case single && !wasSingle:
			runtime.GOMAXPROCS(1)
		case wasSingle && !single:
			runtime.SetDefaultGOMAXPROCS() // follows the cgroup's CPU limit again
		}
	}
}

// usageMeter measures the cpuUsage of this process.
type usageMeter struct {
	syncs     func() (n int64, took time.Duration)
	latencies []metrics.Sample

	// The time of the previous call to read, and the running totals at that time.
	at        time.Time
	ran       time.Duration // CPU time
	waited    time.Duration // time that runnable threads waited for a CPU
	late      uint64        // goroutines that waited too long for a P
	syncCount int64
	syncTime  time.Duration
}

// read returns the usage since the last call.
func (m *usageMeter) read() (u cpuUsage) {
	before := *m
	m.at = time.Now()
	m.ran = cpuTime()
	m.waited = runQueueWait("/proc/self/task")
	m.late = m.lateGoroutines()
	m.syncCount, m.syncTime = m.syncs()
	u = cpuUsage{interval: m.at.Sub(before.at), ran: m.ran - before.ran, waited: max(0, m.waited-before.waited), late: m.late > before.late}
	if n := m.syncCount - before.syncCount; n > 0 {
		u.sync = (m.syncTime - before.syncTime) / time.Duration(n)
	}
	return u
}

// cpuTime returns the total CPU time of this process.
func cpuTime() time.Duration {
	var r unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &r) != nil {
		return 0 // cannot happen
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// runQueueWait returns how long the threads in a /proc/PID/task directory have been runnable
// without running, in total. It returns 0 if the kernel does not report this.
func runQueueWait(threads string) (sum time.Duration) {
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
			continue // the thread has exited
		}
		n, _ := unix.Read(fd, text[:])
		_ = unix.Close(fd)
		if fields := bytes.Fields(text[:max(n, 0)]); len(fields) > 1 { // run time, wait time, number of time slices
			waited, _ := strconv.ParseInt(string(fields[1]), 10, 64) // the kernel writes a valid number
			sum += time.Duration(waited)
		}
	}
	return sum
}

// lateGoroutines returns how many times a goroutine was runnable for at least lateAfter before it
// ran. The runtime only samples these latencies.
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
