package procs

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// CPUTime returns the CPU time that the process has used, not counting its children. Its resolution
// is a nanosecond, while Usage has steps of 10 ms. It returns ErrNotRunning if the process has
// exited.
func (p *Process) CPUTime() (time.Duration, error) {
	if !p.Running() {
		return 0, fmt.Errorf("CPU time of %s: %w", p.Name(), ErrNotRunning)
	}
	const sched = 2 // the kernel's CPUCLOCK_SCHED; the clock ID is built as in clock_getcpuclockid(3)
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^p.PID())<<3|sched, &t); err != nil {
		return 0, fmt.Errorf("CPU time of %s: %w", p.Name(), err)
	}
	return time.Duration(t.Nano()), nil
}
