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

// A cut blocks one direction between two hosts and nothing else. The tests of partitions rely on
// this.
func TestCutsAreOneWay(t *testing.T) {
	server, cli := testkit.Need(t, "redis-server", "redis-server"), testkit.Need(t, "redis-cli", "redis-tools")
	network := NewNetwork(t, 3)
	lab := ForTest(t)
	ctx := testkit.Context(t)
	// Start a Redis on each host. Host.Under is the command prefix that runs a program on that host.
	for i, h := range network.Hosts {
		args := slices.Concat(h.Under[1:], []string{server, "--bind", h.IP, "--port", "6379", "--protected-mode", "no", "--save", ""})
		if _, err := lab.Start(ctx, Spec{Name: string(rune('a' + i)), Path: h.Under[0], Args: args}); err != nil {
			t.Fatal(err)
		}
	}
	// The test process can reach every host regardless of cuts.
	checkHostsReachable := func() {
		t.Helper()
		for _, h := range network.Hosts {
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
	// canPing reports whether one host gets a reply from another, which needs both directions.
	canPing := func(from, to int) bool {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		args := slices.Concat(network.Hosts[from].Under[1:], []string{"timeout", "-k", "1", "0.7", cli, "-h", network.Hosts[to].IP, "PING"})
		out, err := exec.CommandContext(ctx, network.Hosts[from].Under[0], args...).Output()
		return err == nil && string(out) == "PONG\n"
	}
	// An expected reply may need several attempts on a slow machine.
	checkPair := func(what string, from, to int, wantReachable bool) {
		if !wantReachable {
			if canPing(from, to) {
				t.Errorf("%s: %d reaches %d", what, from, to)
			}
			return
		}
		err := testkit.Poll(ctx, func(context.Context) error {
			if !canPing(from, to) {
				return errors.New("no reply")
			}
			return nil
		})
		if err != nil {
			t.Errorf("%s: %d does not reach %d: %v", what, from, to, err)
		}
	}
	check := func(what string, reachablePairs ...[2]int) {
		t.Helper()
		checkHostsReachable()
		var checks sync.WaitGroup
		for from := range 3 {
			for to := range 3 {
				if from != to {
					checks.Go(func() { checkPair(what, from, to, slices.Contains(reachablePairs, [2]int{from, to})) })
				}
			}
		}
		checks.Wait()
	}
	all := [][2]int{{0, 1}, {0, 2}, {1, 0}, {1, 2}, {2, 0}, {2, 1}}
	check("no cut", all...)
	if err := network.Isolate(0); err != nil {
		t.Fatal(err)
	}
	check("host 0 isolated", [2]int{1, 2}, [2]int{2, 1})
	if err := errors.Join(network.Heal(), network.Cut(0, 1)); err != nil {
		t.Fatal(err)
	}
	// A ping needs both directions, so it fails between hosts 0 and 1 whichever of them sends it.
	check("cut one way", [2]int{0, 2}, [2]int{1, 2}, [2]int{2, 0}, [2]int{2, 1})
	if err := network.Heal(); err != nil {
		t.Fatal(err)
	}
	check("healed", all...)
}
