//go:build !linux

package supervisor

import "syscall"

// processAttributes gives a program a process group of its own, so that Ctrl-C in a terminal
// does not reach it before its requests are done.
func processAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func lockThread() {}
