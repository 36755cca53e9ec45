package node

import "golang.org/x/sys/unix"

// installedMemory returns the machine's memory in bytes, or 0 if it is unknown.
func installedMemory() int64 {
	bytes, _ := unix.SysctlUint64("hw.memsize")
	return int64(bytes)
}
