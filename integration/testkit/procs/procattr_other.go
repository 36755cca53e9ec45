//go:build !linux

package procs

import "syscall"

// childProcessAttr puts a child in its own process group. Unlike Linux, this system does not kill
// the child when this process is killed.
func childProcessAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
