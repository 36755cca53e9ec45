package host

import "os"

// Usage is the CPU time and memory that a process uses.
type Usage struct {
	CPUSeconds float64 // since the process started
	Memory     float64 // resident bytes
	ReadAt     float64 // when the values were read, on the clock that is passed to Scan
}

// OwnUsage returns the current usage of this process. It reads the real /proc, because this
// process has a different PID in the /proc of a container's host.
func (t *ProcessTable) OwnUsage(now float64) (Usage, bool) {
	b, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		return Usage{}, false
	}
	var p Process
	ok := parseProcess(b, &p)
	return Usage{CPUSeconds: float64(p.ticks) / UserHZ, Memory: float64(p.RSS), ReadAt: now}, ok
}
