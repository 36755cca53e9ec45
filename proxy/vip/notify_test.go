package vip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// In a cloud, ARP cannot move an address. There the Keeper calls Config.Notify (--vip-notify) when
// it takes or releases an address, which tells the cloud's API where to send the packets.

// cloudMachine is a machine whose Notify calls a simulated API.
type cloudMachine struct {
	*machine
	keeper *Keeper
	stop   func() // returns when the Keeper has stopped

	// simulation.mu protects these fields.
	apiErr   error
	apiHangs bool
	calls    []string // "held" or "released", with the time since the start
	running  bool     // a call of Notify is in progress
}

// startInCloud starts a machine whose calls of the API fail with apiErr, if that is not nil.
func (sim *simulation) startInCloud(name string, apiErr error) *cloudMachine {
	m := &cloudMachine{machine: sim.machine(name), apiErr: apiErr}
	began := time.Now()
	cfg := m.machine.keeper(1 /* addresses */, slog.New(slog.DiscardHandler)).cfg
	cfg.Notify = func(ctx context.Context, _ Address, held bool) (err error) {
		var hangs bool
		sim.withLock(func() {
			if m.running {
				sim.t.Errorf("%s: two calls at once", name)
			}
			m.running, hangs, err = true, m.apiHangs, m.apiErr
			m.calls = append(m.calls, fmt.Sprint(StateName(held), " ", time.Since(began).Round(500*time.Millisecond)))
		})
		if hangs {
			<-ctx.Done()
			err = context.Cause(ctx)
		}
		sim.withLock(func() {
			m.running = false
			if held && err == nil {
				sim.cloud = name
			}
		})
		return err
	}
	m.keeper = New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() { _ = m.keeper.Run(ctx); close(stopped) }()
	m.stop = func() { cancel(); <-stopped }
	return m
}

func (m *cloudMachine) status() Status { return m.keeper.Status().(*Statuses).Addresses[0] }

// wantCalls checks the calls of Notify so far. Each is written as its state and the time since the
// machine started.
func (m *cloudMachine) wantCalls(want ...string) {
	m.t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Equal(m.calls, want) {
		m.t.Errorf("calls: %q, want %q", m.calls, want)
	}
}

// errAPI is the error of a failed command. Its output must not appear in the lease.
var errAPI = errors.New("exit status 1\noutput: token=secret")

// A failing call is retried with growing pauses, and the lease shows the failure until a call
// succeeds. The pause doubles from half a second up to 15 s (maxNotifyPause).
func TestNotifyIsRetriedUntilItSucceeds(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		sim := newSimulation(t, 1 /* seed */)
		m := sim.startInCloud("h1", errAPI)
		time.Sleep(40 * time.Second)
		if lease := m.status().Lease; !lease.Pending || lease.NotifyError != "--vip-notify failed on h1: exit status 1" {
			t.Errorf("while it fails: %+v", lease)
		}
		sim.withLock(func() { m.apiErr = nil })
		time.Sleep(time.Minute)
		if lease := m.status().Lease; lease.Pending || lease.NotifyError != "" {
			t.Errorf("after it succeeded: %+v", lease)
		}
		m.stop()
		m.wantCalls("held 0s", "held 500ms", "held 1.5s", "held 3.5s", "held 7.5s", "held 15.5s", "held 30.5s", "held 45.5s", "released 1m40s")
	})
}

// A call that hangs is reported after 15 seconds, is retried after a minute, and does not keep the
// Keeper from stopping.
func TestHangingNotify(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		sim := newSimulation(t, 1 /* seed */)
		m := sim.startInCloud("h1", nil)
		sim.withLock(func() { m.apiHangs = true })
		time.Sleep(time.Second)
		if lease := m.status().Lease; !lease.Pending || lease.NotifyError != "" {
			t.Errorf("after a second: %+v", lease)
		}
		time.Sleep(19 * time.Second)
		if lease := m.status().Lease; !strings.Contains(lease.NotifyError, "running for more than 15 s") {
			t.Errorf("after 20 s: %+v", lease)
		}
		time.Sleep(50 * time.Second)
		// Without a backend, the machine releases the address. The second call is then cancelled,
		// so that it cannot take the address from the next holder.
		sim.withLock(func() { m.servesErr = errors.New("no backend is up") })
		time.Sleep(2 * time.Second)
		began := time.Now()
		m.stop()
		if took := time.Since(began); took > lastNotifyTime+time.Second {
			t.Errorf("the stop took %s", took)
		}
		m.wantCalls("held 0s", "held 1m0.5s", "released 1m11s")
	})
}

// A failed report of a release appears in the status and is retried, until the machine holds the
// address again.
func TestFailedReleaseIsRetriedUntilTheAddressReturns(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		sim := newSimulation(t, 1 /* seed */)
		m := sim.startInCloud("h1", nil)
		defer m.stop()
		time.Sleep(10 * time.Second)
		sim.withLock(func() { m.servesErr, m.apiErr = errors.New("no backend is up"), errAPI }) // the machine releases the address
		time.Sleep(3 * time.Second)
		if got := m.status().ReleaseError; got != "--vip-notify failed on h1: exit status 1" {
			t.Errorf("ReleaseError is %q", got)
		}
		sim.withLock(func() { m.servesErr, m.apiErr = nil, nil })
		time.Sleep(time.Minute)
		if status := m.status(); status.ReleaseError != "" || status.Lease.Pending {
			t.Errorf("%+v", status)
		}
		m.wantCalls("held 0s", "released 10s", "released 10.5s", "released 11.5s", "held 13s")
	})
}

// A holder that cannot move the address in the cloud passes it to another machine after
// notifyGiveUpTime.
func TestLastingNotifyFailureHandsTheAddressOver(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		sim := newSimulation(t, 1 /* seed */)
		h1 := sim.startInCloud("h1", errAPI)
		defer h1.stop()
		sim.timeUntil(func() bool { return sim.holder() == "h1" })
		h2 := sim.startInCloud("h2", nil)
		defer h2.stop()
		took := sim.timeUntil(func() bool { return sim.holder() == "h2" })
		if took < notifyGiveUpTime-time.Second || took > notifyGiveUpTime+time.Second {
			t.Errorf("handed over after %s", took)
		}
		time.Sleep(time.Second)
		sim.withLock(func() {
			if sim.cloud != "h2" {
				t.Errorf("the cloud sends packets to %q", sim.cloud)
			}
		})

		// Now the API fails for everyone. Once the address is back where the cloud sends packets, it stays.
		sim.withLock(func() { h2.apiErr, h2.servesErr = errAPI, errors.New("no backend is up") })
		sim.timeUntil(func() bool { return sim.holder() == "h1" })
		sim.withLock(func() { h2.servesErr = nil })
		time.Sleep(3 * time.Minute)
		sim.withLock(func() {
			if want := []string{"h1", "h2", "h1", "h2"}; !slices.Equal(sim.moves, want) {
				t.Errorf("moves: %v, want %v", sim.moves, want)
			}
		})
		if lease := h1.status().Lease; !lease.Pending || lease.NotifyError == "" {
			t.Errorf("the failure is not reported: %+v", lease)
		}
	})
}
