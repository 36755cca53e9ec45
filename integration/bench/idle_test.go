//go:build e2e

package main

import (
	"os"
	"testing"
)

// contextSwitches adds the voluntary and involuntary switches in a status file of /proc, both in a
// sample and in this kernel's format.
func TestContextSwitches(t *testing.T) {
	const status = "Name:\tpingd\nThreads:\t9\nvoluntary_ctxt_switches:\t120\nnonvoluntary_ctxt_switches:\t7\n"
	if n := contextSwitches(status); n != 127 {
		t.Errorf("got %d context switches, want 127", n)
	}
	own, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	if n := contextSwitches(string(own)); n == 0 {
		t.Errorf("no context switch in\n%s", own)
	}
}
