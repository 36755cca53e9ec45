package procs

import "syscall"

// childProcessAttr puts a child in its own process group, and makes the kernel kill it when this
// process exits.
func childProcessAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
