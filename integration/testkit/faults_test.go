package testkit_test

import (
	"context"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simnet"
)

// machines are two simulated machines, a and b, with a connection from a to b.
type machines struct {
	net            *simnet.Network
	a, b           *simnet.Host
	client, server net.Conn
}

func connectMachines(t *testing.T) machines {
	t.Helper()
	m := machines{net: testkit.Network(t)}
	m.a, m.b = m.net.Host("a"), m.net.Host("b")
	ln, err := m.b.Listen("b:1")
	if err == nil {
		m.client, err = m.a.Dial(t.Context(), "b:1")
	}
	if err == nil {
		m.server, err = ln.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// deliveryTime sends a byte and returns how long it took to arrive, or an hour if it did not.
func deliveryTime(t *testing.T, from, to net.Conn) time.Duration {
	t.Helper()
	began := time.Now()
	if _, err := io.WriteString(from, "x"); err != nil {
		t.Fatal(err)
	}
	_ = to.SetReadDeadline(began.Add(time.Hour))
	if err := readByte(to); err != nil {
		expectError(t, "read", err, os.ErrDeadlineExceeded)
	}
	return time.Since(began)
}

// Faults of the simulated network delay bytes but do not lose them. Each fault is ended after a
// minute. there is the expected delay from a to b, and back from b to a.
func TestFaultsDelayBytes(t *testing.T) {
	for name, tc := range map[string]struct {
		begin, end  func(*simnet.Network)
		there, back time.Duration
	}{
		"latency":   {func(n *simnet.Network) { n.SetLatency(time.Second, 0) }, (*simnet.Network).HealAll, time.Second, time.Second},
		"cut":       {func(n *simnet.Network) { n.Cut("a", "b") }, func(n *simnet.Network) { n.Heal("a", "b") }, time.Minute, 0},
		"partition": {func(n *simnet.Network) { n.Partition("a", "b") }, (*simnet.Network).HealAll, time.Minute, time.Minute},
		"frozen":    {func(n *simnet.Network) { n.Freeze("b") }, func(n *simnet.Network) { n.Thaw("b") }, time.Minute, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				m := connectMachines(t)
				measure := func(from, to net.Conn) time.Duration {
					tc.begin(m.net)
					defer time.AfterFunc(time.Minute, func() { tc.end(m.net) }).Stop()
					return deliveryTime(t, from, to)
				}
				if there, back := measure(m.client, m.server), measure(m.server, m.client); there != tc.there || back != tc.back {
					t.Errorf("bytes took %s there and %s back, want %s and %s", there, back, tc.there, tc.back)
				}
			})
		})
	}
}

// A connection needs both directions, so a dial waits even if only the return path is cut.
func TestDialWaitsWhileTheReturnPathIsCut(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		m := connectMachines(t)
		m.net.Cut("b", "a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := m.a.Dial(ctx, "b:1")
		expectError(t, "dial", err, context.DeadlineExceeded)
	})
}

// After a kill, the peer gets a reset and new connections are refused.
func TestKilledProcessResetsItsConnections(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		m := connectMachines(t)
		m.b.Kill()
		expectError(t, "read", readByte(m.client), syscall.ECONNRESET)
		_, err := m.a.Dial(t.Context(), "b:1")
		expectError(t, "dial", err, syscall.ECONNREFUSED)
	})
}

// After a power cut, the peer notices nothing until a process listens on the machine again.
func TestPowerCutIsSilentUntilTheMachineIsBack(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		m := connectMachines(t)
		m.b.PowerOff()
		_ = m.server.Close() // as the machine's goroutines do when they exit
		began := time.Now()
		time.AfterFunc(time.Hour, func() {
			if _, err := m.net.Host("b").Listen("b:1"); err != nil {
				t.Error(err)
			}
		})
		expectError(t, "read", readByte(m.client), syscall.ECONNRESET)
		if silent := time.Since(began); silent != time.Hour {
			t.Errorf("the peer noticed after %s", silent)
		}
	})
}
