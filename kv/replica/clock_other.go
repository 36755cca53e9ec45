//go:build !linux

package replica

import "time"

// boottime reads a monotonic clock. On Linux that clock keeps running while the machine is
// suspended. Other systems use Go's monotonic time, which may stop.
func boottime() time.Duration { return time.Since(processStart) }

var processStart = time.Now()
