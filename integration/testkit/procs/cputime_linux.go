package procs

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// CPUTime returns the processor time of the process since its start, in nanoseconds where Usage has
// steps of 10 ms, without that of its children. It returns ErrNotRunning if the process has ended.
func (p *Process) CPUTime() (time.Duration, error) {
	if !p.Running() {
		return 0, fmt.Errorf("processor time of %s: %w", p.Name(), ErrNotRunning)
	}
	const sched = 2 // CPUCLOCK_SCHED of the kernel; clock_getcpuclockid(3) makes the same number
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^p.PID())<<3|sched, &t); err != nil {
		return 0, fmt.Errorf("processor time of %s: %w", p.Name(), err)
	}
	return time.Duration(t.Nano()), nil
}

// Starved returns how long the threads of the process have waited for a processor, added up. A measured
// time without it is what pingd needs, whatever else the machine does.
func (p *Process) Starved() (sum time.Duration) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.PID())) // fails only for a malformed pattern
	for _, thread := range threads {
		text, err := os.ReadFile(thread)
		if fields := strings.Fields(string(text)); err == nil && len(fields) == 3 { // running, waiting, turns
			ns, _ := strconv.ParseInt(fields[1], 10, 64)
			sum += time.Duration(ns)
		}
	}
	return sum
}
