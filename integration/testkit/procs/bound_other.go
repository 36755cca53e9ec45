//go:build !linux

package procs

import "syscall"

// bound starts a process in a group of its own. Other systems than Linux do not kill it if
// this process is killed.
func bound() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
