package node

import "golang.org/x/sys/unix"

// installedMemory returns the memory of the machine in bytes, 0 if it is not known.
func installedMemory() int64 {
	bytes, _ := unix.SysctlUint64("hw.memsize")
	return int64(bytes)
}
