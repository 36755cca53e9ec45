//go:build !darwin

package node

import (
	"fmt"
	"os"
)

// installedMemory returns the machine's memory in bytes, or 0 if it is unknown.
func installedMemory() int64 {
	text, err := os.ReadFile("/proc/meminfo")
	var kib int64
	if _, scanErr := fmt.Sscanf(string(text), "MemTotal: %d kB", &kib); err != nil || scanErr != nil {
		return 0
	}
	return kib << 10
}
