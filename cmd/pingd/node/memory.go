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

// softPercent is how much of its memory limit the process may use before garbage is collected
// more often.
const softPercent = 90

// memoryLimits are how many bytes the process may use.
type memoryLimits struct {
	hard int64 // beyond it the process is killed; 0: not known
	soft int64 // buffers are sized by it, and the garbage collector tries to stay below it
}

// limitMemory finds the limits of the process, from the machine, the cgroup and ulimit -d. It tells
// the garbage collector of them, unless the user has set GOMEMLIMIT.
func limitMemory() memoryLimits {
	limit := lowestLimit(cgroupMemory("/proc/self/cgroup", "/sys/fs/cgroup"), dataSegmentLimit())
	if limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(limit / 100 * softPercent)
	}
	machine := installedMemory()
	return memoryLimits{hard: lowestLimit(limit, machine), soft: lowestLimit(debug.SetMemoryLimit(-1), machine)}
}

// lowestLimit returns the lower of two limits, of which 0 is none.
func lowestLimit(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// dataSegmentLimit returns what ulimit -d, or LimitDATA= of systemd, leaves for the heap; 0 if
// there is no limit. It counts address space, which Go maps in large pieces and never returns, so half
// is set aside for fragmentation.
func dataSegmentLimit() int64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_DATA, &limit); err != nil || limit.Cur >= noLimit {
		return 0
	}
	return int64(limit.Cur) / 2
}

// cgroupMemory returns the lowest memory limit of the process's control groups (version 1 or
// 2) and those above them, 0 if there is none. file is /proc/self/cgroup, root where the groups
// are mounted. A container finds its own group at the root.
func cgroupMemory(file, root string) int64 {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	lowest := int64(0)
	for line := range strings.Lines(string(text)) {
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
			n, bad := strconv.ParseInt(strings.TrimSpace(string(limit)), 10, 64)
			if err == nil && bad == nil && n < noLimit && (lowest == 0 || n < lowest) {
				lowest = n
			}
			if dir == "/" {
				break
			}
		}
	}
	return lowest
}

// noLimit is less than what version 1 has in the place of no limit.
const noLimit = 1 << 60
