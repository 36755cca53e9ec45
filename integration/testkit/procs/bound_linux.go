package procs

import "syscall"

// bound starts a process in a group of its own and kills it when this process ends.
func bound() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
