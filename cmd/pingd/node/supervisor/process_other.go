//go:build !linux

package supervisor

import "syscall"

// processAttributes puts a program in its own process group, so that Ctrl-C in a terminal does not
// reach it before its requests are done.
func processAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// lockThread does nothing. Only on Linux is a child process tied to the thread that started it.
func lockThread() {}
