//go:build e2e

package procs

import (
	"context"
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pingd/integration/testkit"
)

// Of two busy processes that share a processor, each waits for half of the time.
func TestStarved(t *testing.T) {
	var allowed, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		t.Fatal(err)
	}
	for cpu := 0; one.Count() == 0; cpu++ {
		if allowed.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	lab, ctx := ForTest(t), testkit.Context(t)
	var p *Process
	for _, name := range []string{"busy1", "busy2"} {
		var err error
		if p, err = lab.Start(ctx, sh(name, "while :; do :; done")); err != nil {
			t.Fatal(err)
		}
		if err := unix.SchedSetaffinity(p.PID(), &one); err != nil {
			t.Fatal(err)
		}
	}
	err := testkit.Poll(ctx, func(context.Context) error {
		if p.Starved() < 50*time.Millisecond {
			return errors.New("it has not waited")
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	if err := p.Kill(); err != nil {
		t.Fatal(err)
	}
	if got := p.Starved(); got != 0 {
		t.Errorf("%v for a process that has ended", got)
	}
}
