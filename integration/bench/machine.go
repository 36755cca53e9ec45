//go:build e2e

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"pingd/integration/loadgen"
)

// machine describes the machine that the benchmark runs on.
type machine struct {
	Cores  int     `json:"cores"`
	Kernel string  `json:"kernel"`
	Go     string  `json:"go"`
	Load   string  `json:"load"`    // one-minute load average before the benchmark
	SyncMS float64 `json:"sync_ms"` // median time of a 4 KiB write with O_DSYNC
	Jitter float64 `json:"jitter"`  // see measureJitter
	Noisy  bool    `json:"noisy"`
}

// noisyJitter is the jitter above which only ratios are meaningful.
const noisyJitter = 1.25

// inspectMachine measures the machine. dir must be on the disk that the stores use.
func inspectMachine(dir string) (machine, error) {
	sync, err := measureSyncTime(dir)
	if err != nil {
		return machine{}, err
	}
	m := machine{
		Cores: runtime.NumCPU(), Kernel: readFirstWord("/proc/sys/kernel/osrelease"), Go: runtime.Version(),
		Load: readFirstWord("/proc/loadavg"), SyncMS: float64(sync) / float64(time.Millisecond), Jitter: measureJitter(),
	}
	m.Noisy = m.Jitter > noisyJitter
	return m, nil
}

// String returns the line that is printed above every table.
func (m machine) String() string {
	noise := "calm"
	if m.Noisy {
		noise = "noisy: trust the ratios"
	}
	return fmt.Sprintf("machine: %d cores, Linux %s, %s, load %s, 4 KiB synced write %.2f ms, jitter %.2f (%s)",
		m.Cores, m.Kernel, m.Go, m.Load, m.SyncMS, m.Jitter, noise)
}

// readFirstWord returns the first word of a file, or "unknown" if the file cannot be read.
func readFirstWord(path string) string {
	text, err := os.ReadFile(path)
	words := strings.Fields(string(text))
	if err != nil || len(words) == 0 {
		return "unknown"
	}
	return words[0]
}

// measureSyncTime returns the median time of a synced write of 4 KiB.
func measureSyncTime(dir string) (time.Duration, error) {
	path := filepath.Join(dir, "sync-time")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|syscall.O_DSYNC, 0o600)
	if err != nil {
		return 0, fmt.Errorf("measure disk: %w", err)
	}
	defer os.Remove(path)
	defer f.Close()
	block := make([]byte, 4<<10)
	var times []time.Duration
	for range 60 {
		start := time.Now()
		if _, err := f.Write(block); err != nil {
			return 0, fmt.Errorf("measure disk: %w", err)
		}
		times = append(times, time.Since(start))
	}
	return loadgen.Median(times), nil
}

// measureJitter times the same computation repeatedly and returns the ratio of the 90th percentile
// to the shortest time. The ratio is close to 1 unless other programs compete for the CPU.
func measureJitter() float64 {
	var h loadgen.Histogram
	shortest := time.Hour
	x := uint64(1)
	for range 100 {
		start := time.Now()
		for range 500_000 { // about a millisecond
			x = x*6364136223846793005 + 1442695040888963407 // arbitrary work: a step of a random number generator
		}
		took := time.Since(start)
		shortest = min(shortest, took)
		h.Record(took)
	}
	runtime.KeepAlive(x)
	return float64(h.Quantile(0.9)) / float64(shortest)
}
