package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// notifications records the messages that a notifier sends to its service manager.
type notifications struct {
	mu   sync.Mutex
	sent []string
}

func (n *notifications) send(state string) (bool, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sent = append(n.sent, state)
	return true, nil
}

// expect lets d pass, and checks the messages that were sent since its last call.
func (n *notifications) expect(t *testing.T, d time.Duration, want ...string) {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.Equal(n.sent, want) {
		t.Errorf("within %v: got %q, want %q", d, n.sent, want)
	}
	n.sent = nil
}

// runNotifier runs s until the test ends.
func runNotifier(t *testing.T, s *serviceNotifier) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// unreadyReasons holds the reasons why a process cannot serve. A test changes them while a notifier
// reads them.
type unreadyReasons struct {
	mu  sync.Mutex
	all []string
}

func (r *unreadyReasons) get() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all
}

func (r *unreadyReasons) set(all ...string) {
	r.mu.Lock()
	r.all = all
	r.mu.Unlock()
}

// The notifier reports each change of the status to systemd, and sends READY=1 once, when no reason
// to wait is left. It polls every readyPollFast until then, and every readyPollSlow afterwards.
func TestNotifyReady(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		n, r := &notifications{}, &unreadyReasons{all: []string{"store: no leader known"}}
		runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), send: n.send, reasons: r.get, readyWait: time.Hour})
		n.expect(t, time.Second, "STATUS=starting", "STATUS=waiting: store: no leader known")
		r.set("store: no leader known", "proxy: no\nserver")
		n.expect(t, readyPollFast, "STATUS=waiting: store: no leader known; proxy: no server")
		r.set()
		n.expect(t, readyPollFast, "READY=1\nSTATUS=serving")
		r.set("store: no leader known")
		n.expect(t, readyPollSlow, "STATUS=waiting: store: no leader known")
	})
}

// The first of three machines is not ready until a second machine runs, and systemd must not wait
// for that. READY=1 is therefore sent after 15 seconds at the latest, the default of readyWait.
func TestNotifyReadyAfterAWhile(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		n := &notifications{}
		runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), send: n.send, reasons: func() []string { return []string{"alone"} }})
		n.expect(t, 15*time.Second-time.Millisecond, "STATUS=starting", "STATUS=waiting: alone")
		n.expect(t, time.Millisecond, "READY=1\nSTATUS=waiting: alone")
	})
}

// startWatchdog runs a notifier whose watchdog expects a ping every two seconds. Each status check
// returns the next value of the channel.
func startWatchdog(t *testing.T) (*notifications, chan<- error) {
	t.Helper()
	t.Setenv("WATCHDOG_USEC", "2000000")
	t.Setenv("WATCHDOG_PID", "")
	n, results := &notifications{}, make(chan error)
	runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), send: n.send, reasons: (&unreadyReasons{}).get, check: func() error { return <-results }})
	t.Cleanup(func() { close(results) })
	n.expect(t, 0, "STATUS=starting", "READY=1\nSTATUS=serving")
	return n, results
}

func TestWatchdogIsFedWhileTheStatusCheckReturns(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		n, results := startWatchdog(t)
		for range 3 {
			results <- nil
			n.expect(t, time.Second, "WATCHDOG=1")
		}
		n.expect(t, time.Minute) // the check hangs
		results <- nil
		n.expect(t, time.Second, "WATCHDOG=1")
	})
}

func TestWatchdogIsNotFedAfterAFailedCheck(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		n, results := startWatchdog(t)
		for range 2 {
			results <- errors.New("locked")
			n.expect(t, time.Second)
			results <- nil
			n.expect(t, time.Second, "WATCHDOG=1")
		}
	})
}

// The watchdog is not fed if WATCHDOG_PID names another process, or if WATCHDOG_USEC is invalid or
// unset.
func TestWatchdogOfAnotherProcess(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		otherPID := strconv.Itoa(os.Getpid() + 1)
		for _, env := range [][2]string{{"20000", otherPID}, {"x", ""}, {"0", ""}, {"", ""}} {
			t.Setenv("WATCHDOG_USEC", env[0])
			t.Setenv("WATCHDOG_PID", env[1])
			s := &serviceNotifier{check: func() error { t.Error("the status was checked"); return nil }, log: slog.New(slog.DiscardHandler)}
			s.feedWatchdog(t.Context()) // returns at once
		}
	})
}

// Without a service manager nothing is checked and nothing sent.
func TestWithoutServiceManager(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		t.Setenv("NOTIFY_SOCKET", "")
		runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), reasons: func() []string { t.Error("readiness was checked"); return nil }})
		time.Sleep(time.Minute)
		notifyStopping()
	})
}
