package replica

import (
	"time"

	"golang.org/x/sys/unix"
)

// boottime reads a monotonic clock that, unlike Go's monotonic time, keeps running while the
// machine is suspended.
func boottime() time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) != nil {
		return time.Since(processStart) // cannot happen: Linux has had this clock since 2.6.39
	}
	return time.Duration(t.Nano())
}

var processStart = time.Now()
