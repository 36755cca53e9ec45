package liveness

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// These tests run a Watcher in fake time against a world, the model of one remote machine.
// addBackend(port) adds a backend to it. request starts a request that never gets a response.
// open(phase, accepted) returns a connection without a request, where accepted says whether the
// backend has accepted it, and send starts a request on it. An "owned" backend has been registered by
// a pingd process on that machine.

const ms = time.Millisecond

// simulate runs test with a timeout of one second.
func simulate(t *testing.T, name string, test func(*testing.T, *world)) {
	t.Run(name, func(t *testing.T) {
		testkit.Simulate(t, func(t *testing.T) { test(t, newWorld(time.Second)) })
	})
}

// advance lets fake time pass, and waits until the Watcher has caught up.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// wantReset lets time pass, and checks that the sockets are reset between earliest and latest from now.
func wantReset(t *testing.T, earliest, latest time.Duration, sockets ...*fakeSocket) {
	t.Helper()
	began := time.Now()
	advance(latest)
	for i, s := range sockets {
		var at time.Time
		s.backend.world.withLock(func() { at = s.resetAt })
		if at.IsZero() {
			t.Fatalf("socket %d is open after %v", i, latest)
		}
		if took := at.Sub(began); took < earliest {
			t.Fatalf("socket %d was reset after %v, want at least %v", i, took, earliest)
		}
	}
}

// wantOpen lets time pass, and checks that the sockets are not reset.
func wantOpen(t *testing.T, d time.Duration, sockets ...*fakeSocket) {
	t.Helper()
	advance(d)
	for i, s := range sockets {
		if s.isClosed() {
			t.Fatalf("socket %d was reset", i)
		}
	}
}

// wantVerdicts checks all changes of the backend's verdict so far.
func (b *fakeBackend) wantVerdicts(t *testing.T, want ...Verdict) {
	t.Helper()
	b.world.withLock(func() {
		if !slices.Equal(b.verdicts, want) {
			t.Errorf("verdicts of port %d are %q, want %q", b.port, b.verdicts, want)
		}
	})
}

// TestSilentMachineIsReset: when a machine loses power, the connections to it are reset in time,
// whatever they were doing.
func TestSilentMachineIsReset(t *testing.T) {
	simulate(t, "request on a kept connection", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		idle, busy := b.open(established, true), b.open(established, true)
		advance(time.Minute)
		w.withLock(func() { w.poweredOff = true })
		wantReset(t, time.Second, time.Second, busy.send(), idle)
		b.wantVerdicts(t, Unreachable, Lost)
	})
	simulate(t, "connecting", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		w.withLock(func() { w.poweredOff = true })
		wantReset(t, 500*ms, 500*ms, b.open(connecting, false).send())
		b.wantVerdicts(t, Unreachable)
	})
	simulate(t, "connecting to the only backend", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		w.withLock(func() { w.poweredOff, b.alternative = true, false })
		waiting := b.open(connecting, false).send()
		wantReset(t, time.Second, 1100*ms, b.request())
		wantOpen(t, time.Minute, waiting)
	})
	for offset := 3 * time.Second; offset < 4200*ms; offset += 70 * ms {
		simulate(t, fmt.Sprint("awaiting a response for ", offset), func(t *testing.T, w *world) {
			s := w.addBackend(80).request()
			wantOpen(t, offset, s)
			w.withLock(func() { w.poweredOff = true })
			wantReset(t, 400*ms, 1600*ms, s)
		})
	}
	simulate(t, "among many idle tunnels", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		var tunnels []*fakeSocket
		for range 1000 {
			tunnels = append(tunnels, b.request())
		}
		advance(10 * time.Second)
		w.withLock(func() {
			if most := 100 * sampleSize; w.reads > most {
				t.Errorf("%d states were read in 100 rounds, want at most %d", w.reads, most)
			}
			w.poweredOff = true
		})
		wantReset(t, 400*ms, 1600*ms, tunnels...)
	})
	simulate(t, "just after the handshake", func(t *testing.T, w *world) {
		plain, owned := w.addBackend(80), w.addBackend(81)
		w.withLock(func() { w.poweredOff, owned.owned = true, true })
		late := plain.open(established, false).send()
		// A connection that the backend has not accepted may only be in a full accept queue, so it
		// gets five timeouts (unacceptedTicks). Here only the connection to the owned backend is
		// reset earlier.
		wantReset(t, time.Second, 1100*ms, owned.open(established, false).send())
		wantReset(t, 3900*ms, 4000*ms, late)
	})
	simulate(t, "after its removal", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		s := b.request()
		b.Remove()
		wantOpen(t, 5*time.Second, s)
		w.withLock(func() { w.poweredOff = true })
		wantReset(t, 400*ms, 1600*ms, s)
	})
	simulate(t, "with its idle backends", func(t *testing.T, w *world) {
		busy, idle := w.addBackend(80), w.addBackend(81)
		w.withLock(func() { w.poweredOff = true })
		wantReset(t, time.Second, 1100*ms, busy.request())
		idle.wantVerdicts(t, Unreachable)
	})
}

// TestLiveBackendIsNotCutOff: a backend that is slow, overloaded or hard to reach keeps the
// connections that it has accepted.
func TestLiveBackendIsNotCutOff(t *testing.T) {
	simulate(t, "slow", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		w.withLock(func() { b.owned = true })
		wantOpen(t, time.Minute, b.request())
		b.wantVerdicts(t)
		w.withLock(func() {
			if w.probes[80] != 0 || w.probes[ownerPort] > 3*60 {
				t.Errorf("probes by port in a minute: %v", w.probes)
			}
		})
	})
	simulate(t, "slow with a full accept queue", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		w.withLock(func() { w.dropsSYN[80], b.alternative = true, false })
		wantOpen(t, time.Minute, b.request(), b.open(connecting, false).send(), b.open(established, false).send())
	})
	simulate(t, "not reading an upload, with a full accept queue", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		upload := b.request()
		advance(10 * ms)
		w.withLock(func() { w.dropsSYN[80], upload.windowClosed = true, true })
		wantReset(t, 500*ms, 600*ms, b.open(connecting, false).send())
		wantOpen(t, time.Minute, upload)
	})
	simulate(t, "with a firewall in front of its owner", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		w.withLock(func() { w.dropsSYN[ownerPort], b.owned = true, true })
		wantOpen(t, time.Minute, b.request())
		b.wantVerdicts(t)
	})
	simulate(t, "next to a port that drops everything", func(t *testing.T, w *world) {
		dropping, b := w.addBackend(80), w.addBackend(81)
		w.withLock(func() { w.dropsSYN[80], dropping.alternative = true, false })
		dropping.open(connecting, false).send()
		wantOpen(t, time.Minute, b.request())
		b.wantVerdicts(t)
		w.withLock(func() {
			if w.probes[81] != 1 {
				t.Errorf("the neighbor got %d probes, want 1", w.probes[81])
			}
		})
	})
	simulate(t, "far away", func(t *testing.T, w *world) {
		w.roundTrip = 700 * ms
		b := w.addBackend(80)
		w.withLock(func() { b.owned = true })
		s := b.request()
		wantOpen(t, time.Minute, s)
		b.wantVerdicts(t)
		w.withLock(func() { w.poweredOff = true })
		wantReset(t, 2*time.Second, 7*time.Second, s)
	})
	simulate(t, "with a short interruption", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		w.withLock(func() { w.poweredOff = true })
		s := b.request()
		advance(800 * ms)
		w.withLock(func() { w.poweredOff = false })
		wantOpen(t, time.Minute, s)
		b.wantVerdicts(t, Unreachable, Alive)
	})
	simulate(t, "with 10 % packet loss in each direction", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		w.withLock(func() { w.loss, b.owned = 0.1, true })
		wantOpen(t, time.Duration(testkit.Cases(20, 600))*time.Minute, b.request())
	})
}

// TestLongerTimeout: the time until the reset follows the configured timeout.
func TestLongerTimeout(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		w := newWorld(20 * time.Second)
		b := w.addBackend(80)
		s := b.open(established, true)
		advance(time.Minute)
		w.withLock(func() { w.poweredOff = true })
		wantReset(t, 20*time.Second, 20*time.Second, s.send())
	})
}

// TestFrozenOwner: if the kernel responds but the owning pingd process does not, its backends are
// Frozen until it responds again. Connections are reset only if the backend sends no data and
// another backend is available.
func TestFrozenOwner(t *testing.T) {
	for offset := time.Duration(0); offset < 800*ms; offset += 90 * ms {
		simulate(t, fmt.Sprint("after ", offset), func(t *testing.T, w *world) {
			b, idle, foreign := w.addBackend(80), w.addBackend(81), w.addBackend(82)
			w.withLock(func() { b.owned, idle.owned = true, true })
			s, other := b.request(), foreign.request()
			wantOpen(t, offset, s)
			w.withLock(func() { w.frozen = true })
			wantReset(t, 600*ms, 1200*ms, s)

			// Checks still connect, which must not end the verdict.
			b.noteReached(ms)
			wantOpen(t, 5*time.Second, other)
			b.wantVerdicts(t, Frozen)
			idle.wantVerdicts(t, Frozen)

			w.withLock(func() { w.frozen = false })
			advance(time.Second)
			b.wantVerdicts(t, Frozen, Alive)
			idle.wantVerdicts(t, Frozen, Alive)
			foreign.wantVerdicts(t)
		})
	}
	simulate(t, "of an idle backend after an alert", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		w.withLock(func() { b.owned = true })
		b.Alert()
		advance(2 * time.Second)
		b.wantVerdicts(t)
		w.withLock(func() { w.frozen = true })
		b.Alert()
		advance(time.Second)
		b.wantVerdicts(t, Frozen)
	})
	simulate(t, "of the only backend", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		w.withLock(func() { w.frozen, b.owned, b.alternative = true, true, false })
		wantOpen(t, time.Minute, b.request())
	})
	simulate(t, "of a backend that sends data", func(t *testing.T, w *world) {
		stalled, b := w.addBackend(80), w.addBackend(81)
		w.withLock(func() { w.frozen, stalled.owned, b.owned = true, true, true })
		stalled.request()
		s := b.request()
		for range 20 {
			wantOpen(t, 750*ms, s)
			w.withLock(func() { s.lastData, s.lastPacket = time.Now(), time.Now() })
		}
		b.wantVerdicts(t)
	})
}

// TestIdleWatcherCostsNothing: the Watcher does no work for a backend that responds, and keeps no
// resources afterwards.
func TestIdleWatcherCostsNothing(t *testing.T) {
	simulate(t, "responses cost no system call", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		b.request()
		for range 100 {
			w.withLock(func() { b.responses++ })
			advance(70 * ms)
		}
		w.withLock(func() {
			if w.reads != 0 || len(w.probes) != 0 {
				t.Errorf("%d states were read, and the probes are %v", w.reads, w.probes)
			}
		})
	})
	simulate(t, "a verdict leaves no timer, probe or keepalive", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		w.addBackend(81)
		w.withLock(func() { w.poweredOff, b.owned = true, true })
		idle := b.open(established, true)
		wantReset(t, time.Second, 1100*ms, b.request())
		advance(time.Second)
		w.watcher.mu.Lock()
		running := w.watcher.running
		w.watcher.mu.Unlock()
		w.withLock(func() {
			if running || w.openProbes != 0 || idle.urgent {
				t.Errorf("running: %t, open probes: %d, urgent keepalive: %t", running, w.openProbes, idle.urgent)
			}
		})

		b.noteReached(ms)
		advance(100 * ms)
		b.wantVerdicts(t, Unreachable, Lost, Alive)
	})
	simulate(t, "closed sockets are forgotten", func(t *testing.T, w *world) {
		b := w.addBackend(80)
		for range 10_000 {
			w.withLock(b.open(established, true).finish)
		}
		if n := len(b.sockets); n > sampleSize {
			t.Errorf("%d closed sockets are remembered", n)
		}
	})
}
