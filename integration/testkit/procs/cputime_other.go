//go:build !linux

package procs

import "time"

// CPUTime returns the processor time of the process since its start.
func (p *Process) CPUTime() (time.Duration, error) {
	u, err := p.Usage()
	return u.CPU(), err
}
