package procs

import (
	"fmt"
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
