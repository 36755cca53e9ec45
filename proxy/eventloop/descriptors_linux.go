//go:build amd64 || arm64

package eventloop

import "syscall"

// reservedDescriptors is the number of descriptors that backend connections leave for the rest of
// the process. The admin listener must respond even if the proxy has used up all others.
const reservedDescriptors = 128

// descriptorLimit returns how many descriptors the process may open. The Go runtime has already
// raised the soft limit to the hard limit.
func descriptorLimit() int {
	const unlimited = 1 << 30 // stands for no limit, and fits into an int32
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r); err != nil || r.Cur > unlimited {
		return unlimited
	}
	return int(r.Cur)
}
