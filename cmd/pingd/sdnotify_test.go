package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// serviceManager reads the messages that the process sends to its service manager.
type serviceManager struct {
	t    *testing.T
	conn *net.UnixConn
}

func newServiceManager(t *testing.T) *serviceManager {
	t.Helper()
	path := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	t.Setenv("NOTIFY_SOCKET", path)
	return &serviceManager{t, conn}
}

// next returns the lines of the next message.
func (m *serviceManager) next() []string {
	m.t.Helper()
	b := make([]byte, 4096)
	_ = m.conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	n, err := m.conn.Read(b)
	if err != nil {
		m.t.Fatalf("no message: %v", err)
	}
	return strings.Split(string(b[:n]), "\n")
}

// until returns the first message with the line.
func (m *serviceManager) until(line string) []string {
	m.t.Helper()
	for {
		if got := m.next(); slices.Contains(got, line) {
			return got
		}
	}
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

// reasons is a list of reasons that a test changes.
type reasons struct {
	mu  sync.Mutex
	all []string
}

func (r *reasons) get() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all
}

func (r *reasons) set(all ...string) {
	r.mu.Lock()
	r.all = all
	r.mu.Unlock()
}

func TestNotifyReady(t *testing.T) {
	m, r := newServiceManager(t), &reasons{all: []string{"store: no leader known"}}
	runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), reasons: r.get, readyWait: time.Hour})
	if got := m.until("STATUS=waiting: store: no leader known"); slices.Contains(got, "READY=1") {
		t.Errorf("ready too early: %q", got)
	}
	r.set("store: no leader known", "proxy: no\nserver")
	m.until("STATUS=waiting: store: no leader known; proxy: no server")
	r.set()
	if got := m.until("READY=1"); !slices.Contains(got, "STATUS=serving") {
		t.Errorf("ready: %q", got)
	}
	r.set("store: no leader known")
	if got := m.until("STATUS=waiting: store: no leader known"); slices.Contains(got, "READY=1") {
		t.Errorf("ready twice: %q", got)
	}
}

// The first of three machines is not ready before a second one runs, and systemd would wait
// for it.
func TestNotifyReadyAfterAWhile(t *testing.T) {
	m := newServiceManager(t)
	runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), reasons: func() []string { return []string{"alone"} }, readyWait: 100 * time.Millisecond})
	if got := m.until("READY=1"); !slices.Contains(got, "STATUS=waiting: alone") {
		t.Errorf("ready: %q", got)
	}
}

func TestNotifyStopping(t *testing.T) {
	m := newServiceManager(t)
	notifyStopping()
	if got := m.next(); got[0] != "STOPPING=1" {
		t.Errorf("%q", got)
	}
}

func TestWatchdogIsFedWhileTheStatusCheckReturns(t *testing.T) {
	m := newServiceManager(t)
	t.Setenv("WATCHDOG_USEC", "20000")
	stuck, asked := make(chan struct{}), make(chan struct{}, 1)
	var mu sync.Mutex
	block := false
	runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), reasons: (&reasons{}).get, check: func() error {
		mu.Lock()
		wait := block
		mu.Unlock()
		if wait {
			select {
			case asked <- struct{}{}:
			default:
			}
			<-stuck
		}
		return nil
	}})
	for range 3 {
		m.until("WATCHDOG=1")
	}
	mu.Lock()
	block = true
	mu.Unlock()
	<-asked
	// Read what was sent before; then nothing more may come for ten times the watchdog's
	// time.
	for {
		_ = m.conn.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
		if _, err := m.conn.Read(make([]byte, 100)); err != nil {
			break
		}
	}
	mu.Lock()
	block = false
	mu.Unlock()
	close(stuck)
	m.until("WATCHDOG=1")
}

func TestWatchdogIsNotFedAfterAFailedCheck(t *testing.T) {
	m := newServiceManager(t)
	t.Setenv("WATCHDOG_USEC", "2000")
	results := make(chan error)
	runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), reasons: (&reasons{}).get, check: func() error { return <-results }})
	defer close(results)
	// Each result is handled before the next check begins.
	for _, result := range []error{errors.New("locked"), nil, errors.New("locked"), errors.New("locked")} {
		results <- result
	}
	notifyStopping()
	pings := 0
	for got := m.next(); got[0] != "STOPPING=1"; got = m.next() {
		if got[0] == "WATCHDOG=1" {
			pings++
		}
	}
	if pings != 1 {
		t.Errorf("%d pings after one successful check", pings)
	}
}

func TestWatchdogOfAnotherProcess(t *testing.T) {
	for _, env := range [][2]string{{"20000", "1"}, {"x", ""}, {"0", ""}, {"", ""}} {
		newServiceManager(t)
		t.Setenv("WATCHDOG_USEC", env[0])
		t.Setenv("WATCHDOG_PID", env[1])
		s := &serviceNotifier{check: func() error { t.Error("asked"); return nil }, log: slog.New(slog.DiscardHandler)}
		s.feedWatchdog(t.Context()) // returns at once
	}
}

// Without a service manager nothing is checked and nothing sent.
func TestWithoutServiceManager(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), reasons: func() []string { t.Error("asked"); return nil }})
	notifyStopping()
}

// A service manager that is gone must not fail the process.
func TestServiceManagerIsGone(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", filepath.Join(t.TempDir(), "gone"))
	r := &reasons{}
	runNotifier(t, &serviceNotifier{log: slog.New(slog.DiscardHandler), reasons: r.get})
	notifyStopping()
}
