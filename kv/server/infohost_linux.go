package server

import (
	"runtime"
	"strings"
	"syscall"
)

// osDescription returns the field os of INFO, such as "Linux 6.1.0 x86_64".
func osDescription() string {
	var u syscall.Utsname
	if syscall.Uname(&u) != nil {
		return runtime.GOOS + " " + runtime.GOARCH
	}
	return cstring(u.Sysname[:]) + " " + cstring(u.Release[:]) + " " + cstring(u.Machine[:])
}

// cstring converts a NUL-terminated string. The element type of Utsname differs between
// architectures.
func cstring[T int8 | uint8](b []T) string {
	var s strings.Builder
	for _, c := range b {
		if c == 0 {
			break
		}
		s.WriteByte(byte(c))
	}
	return s.String()
}

// hostMemory returns the machine's total memory in bytes, or 0 if it is unknown.
func hostMemory() uint64 {
	var s syscall.Sysinfo_t
	if syscall.Sysinfo(&s) != nil {
		return 0
	}
	return uint64(s.Totalram) * uint64(s.Unit)
}
