package supervisor

import (
	"runtime"
	"syscall"
)

// processAttributes puts a program in its own process group, so that Ctrl-C in a terminal does not
// reach it before its requests are done. It also has the kernel terminate the program if pingd is
// killed.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}

// lockThread locks the calling goroutine to its thread. The kernel sends Pdeathsig when the thread
// that started a process exits, so that thread must live as long as the process.
func lockThread() { runtime.LockOSThread() }
