package node

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// softLimitPercent is the share of its memory limit that the process may use before garbage is
// collected more often.
const softLimitPercent = 90

// memoryLimits holds how many bytes the process may use.
type memoryLimits struct {
	hard int64 // the process is killed above this limit; 0 if unknown
	soft int64 // buffers are sized by it, and the garbage collector tries to stay below it
}

// limitMemory determines the memory limits from the installed memory, the cgroup and ulimit -d. It
// also sets the garbage collector's limit, unless the user has set GOMEMLIMIT.
func limitMemory() memoryLimits {
	limit := lowestLimit(cgroupMemory("/proc/self/cgroup", "/sys/fs/cgroup"), dataSegmentLimit())
	if limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(limit / 100 * softLimitPercent)
	}
	machine := installedMemory()
	gcLimit := debug.SetMemoryLimit(-1) // a negative value only reads the limit
	return memoryLimits{hard: lowestLimit(limit, machine), soft: lowestLimit(gcLimit, machine)}
}

// lowestLimit returns the lower of two limits, where 0 means no limit.
func lowestLimit(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// dataSegmentLimit returns how much heap ulimit -d (LimitDATA= in systemd) allows, or 0 if there is
// no limit. That limit counts address space, which Go maps in large chunks and never unmaps, so
// half of it is set aside for fragmentation.
func dataSegmentLimit() int64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_DATA, &limit); err != nil || limit.Cur >= noLimit {
		return 0
	}
	return int64(limit.Cur) / 2
}

// cgroupMemory returns the lowest memory limit of the process's cgroups (v1 or v2) and their
// ancestors, or 0 if there is none. file is /proc/self/cgroup, and root is where the cgroups are
// mounted. In a container, the process's own cgroup is at the root.
func cgroupMemory(file, root string) int64 {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	lowest := int64(0)
	for line := range strings.Lines(string(text)) {
		// A line is "ID:CONTROLLERS:PATH". In cgroup v2, CONTROLLERS is empty.
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, ok := strings.Cut(line, ":")
		mount, name := root, "memory.max"
		switch {
		case !ok:
			continue
		case slices.Contains(strings.Split(controllers, ","), "memory"):
			mount, name = filepath.Join(root, "memory"), "memory.limit_in_bytes"
		case controllers != "":
			continue
		}
		for dir := filepath.Clean("/" + group); ; dir = filepath.Dir(dir) {
			limit, err := os.ReadFile(filepath.Join(mount, dir, name))
			n, parseErr := strconv.ParseInt(strings.TrimSpace(string(limit)), 10, 64)
			isLimit := err == nil && parseErr == nil && n < noLimit // cgroup v2 writes "max" for no limit
			if isLimit && (lowest == 0 || n < lowest) {
				lowest = n
			}
			if dir == "/" {
				break
			}
		}
	}
	return lowest
}

// noLimit is the value from which a limit counts as absent. cgroup v1 reports "no limit" as a
// larger number.
const noLimit = 1 << 60
