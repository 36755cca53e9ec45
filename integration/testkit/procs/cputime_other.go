//go:build !linux

package procs

import "time"

// CPUTime returns the CPU time that the process has used.
func (p *Process) CPUTime() (time.Duration, error) {
	u, err := p.Usage()
	return u.CPU(), err
}
