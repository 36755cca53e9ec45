package supervisor

import (
	"runtime"
	"syscall"
)

// processAttributes gives a program a process group of its own, so that Ctrl-C in a terminal
// does not reach it before its requests are done, and ends it when pingd is killed.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}

// lockThread keeps the thread of a goroutine that starts a process until it returns: the
// kernel counts the end of that thread as the end of the parent.
func lockThread() { runtime.LockOSThread() }
