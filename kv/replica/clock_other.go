//go:build !linux

package replica

import "time"

// boottime reads a monotonic clock.
func boottime() time.Duration { return time.Since(processStart) }

var processStart = time.Now()
