//go:build !darwin

package node

import (
	"fmt"
	"os"
)

// installedMemory returns the memory of the machine in bytes, 0 if it is not known.
func installedMemory() int64 {
	text, err := os.ReadFile("/proc/meminfo")
	var kib int64
	if _, bad := fmt.Sscanf(string(text), "MemTotal: %d kB", &kib); err != nil || bad != nil {
		return 0
	}
	return kib << 10
}
