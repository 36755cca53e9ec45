//go:build e2e

package procs

import (
	"context"
	"errors"
	"net"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// Tests of partitions rest on this: a cut stops one direction, and nothing else.
func TestCutsAreOneWay(t *testing.T) {
	server, cli := testkit.Need(t, "redis-server", "redis-server"), testkit.Need(t, "redis-cli", "redis-tools")
	nt := NewNetwork(t, 3)
	lab := ForTest(t)
	ctx := testkit.Context(t)
	for i, h := range nt.Hosts {
		args := slices.Concat(h.Under[1:], []string{server, "--bind", h.IP, "--port", "6379", "--protected-mode", "no", "--save", ""})
		if _, err := lab.Start(ctx, Spec{Name: string(rune('a' + i)), Path: h.Under[0], Args: args}); err != nil {
			t.Fatal(err)
		}
	}
	// This process reaches every host all the time.
	reached := func() {
		t.Helper()
		for _, h := range nt.Hosts {
			err := testkit.Poll(ctx, func(ctx context.Context) error {
				conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", net.JoinHostPort(h.IP, "6379"))
				if err == nil {
					err = conn.Close()
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	// talks reports whether one host answers a request of another, which needs both directions.
	talks := func(from, to int) bool {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		args := slices.Concat(nt.Hosts[from].Under[1:], []string{"timeout", "-k", "1", "0.7", cli, "-h", nt.Hosts[to].IP, "PING"})
		out, err := exec.CommandContext(ctx, nt.Hosts[from].Under[0], args...).Output()
		return err == nil && string(out) == "PONG\n"
	}
	// An expected answer may need several attempts on a slow machine.
	one := func(what string, from, to int, open bool) {
		if !open {
			if talks(from, to) {
				t.Errorf("%s: %d reaches %d", what, from, to)
			}
			return
		}
		err := testkit.Poll(ctx, func(context.Context) error {
			if !talks(from, to) {
				return errors.New("no answer")
			}
			return nil
		})
		if err != nil {
			t.Errorf("%s: %d does not reach %d: %v", what, from, to, err)
		}
	}
	check := func(what string, ways ...[2]int) {
		t.Helper()
		reached()
		var asked sync.WaitGroup
		for from := range 3 {
			for to := range 3 {
				if from != to {
					asked.Go(func() { one(what, from, to, slices.Contains(ways, [2]int{from, to})) })
				}
			}
		}
		asked.Wait()
	}
	all := [][2]int{{0, 1}, {0, 2}, {1, 0}, {1, 2}, {2, 0}, {2, 1}}
	check("whole", all...)
	if err := nt.Isolate(0); err != nil {
		t.Fatal(err)
	}
	check("one is alone", [2]int{1, 2}, [2]int{2, 1})
	if err := errors.Join(nt.Heal(), nt.Cut(0, 1)); err != nil {
		t.Fatal(err)
	}
	check("cut one way", [2]int{0, 2}, [2]int{1, 2}, [2]int{2, 0}, [2]int{2, 1})
	if err := nt.Heal(); err != nil {
		t.Fatal(err)
	}
	check("healed", all...)
}
