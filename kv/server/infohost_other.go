//go:build !linux

package server

import "runtime"

// osDescription returns the field os of INFO.
func osDescription() string { return runtime.GOOS + " " + runtime.GOARCH }

// hostMemory returns 0, which means that the machine's total memory is unknown.
func hostMemory() uint64 { return 0 }
