package timerslack

import (
	"os"
	"runtime"
	"syscall"
)

// Timer slack values, in nanoseconds.
const (
	defaultSlack = 50_000 // the kernel's default
	daemonSlack  = 1_000_000
)

func init() {
	if !startsDaemon(os.Args) || getSlack() != defaultSlack || !setSlack(daemonSlack) {
		return
	}
	path, err := os.Executable()
	if err != nil { // without /proc
		return
	}
	_ = syscall.Exec(path, os.Args, os.Environ()) // if this fails, the process just continues
}

// WithDefault runs f with the default timer slack, so that a program that f starts does not inherit
// the daemon's slack.
func WithDefault(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if getSlack() == daemonSlack && setSlack(defaultSlack) {
		defer setSlack(daemonSlack)
	}
	return f()
}

// getSlack returns this thread's timer slack, or 0 if it cannot be read.
func getSlack() uintptr {
	slack, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
	if errno != 0 {
		return 0
	}
	return slack
}

func setSlack(slack uintptr) bool {
	_, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, slack, 0)
	return errno == 0
}
