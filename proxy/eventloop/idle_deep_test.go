//go:build deep && linux && (amd64 || arm64)

package eventloop

import (
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// cpuTime returns the CPU time that the process has used.
func cpuTime(t *testing.T) time.Duration {
	t.Helper()
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		t.Fatal(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// TestIdleLoopsSleep: while all clients are silent, the loops use no CPU time.
func TestIdleLoopsSleep(t *testing.T) {
	l := newTestEngine(t, 2 /* loops */, nil /* change */)
	for range 100 {
		l.dial()
	}
	testkit.Eventually(t, "all to be accepted", func() bool { return l.gate.Stats().Connections == 100 })
	before := cpuTime(t)
	time.Sleep(2 * time.Second)
	if used := cpuTime(t) - before; used > 400*time.Millisecond {
		t.Errorf("%v of CPU time in 2 s", used)
	}
}
