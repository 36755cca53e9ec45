package node

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/monitor/clusterstatus"
)

// fakeLease fails a number of times. It then closes held, holds the key until its context ends, and
// returns finalErr.
type fakeLease struct {
	failures int
	finalErr error

	mu    sync.Mutex
	calls []string
	held  chan struct{}
}

func (f *fakeLease) Lease(ctx context.Context, key, value string, ttl time.Duration) error {
	f.mu.Lock()
	f.calls = append(f.calls, key+" "+value+" "+ttl.String())
	n := len(f.calls)
	f.mu.Unlock()
	if n <= f.failures {
		return errors.New("no store")
	}
	close(f.held)
	<-ctx.Done()
	return f.finalErr
}

// The announcer retries every five seconds until the store accepts the announcement. A failure to
// remove the announcement at the stop is not an error.
func TestAnnouncement(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := &fakeLease{failures: 2, held: make(chan struct{}), finalErr: errors.New("not removed")}
		a := &announcer{store: store, log: slog.New(slog.DiscardHandler), announcement: clusterstatus.Announcement{
			Name: "n1", Roles: []string{"proxy"}, Admin: "h1:19999", Addrs: map[string]string{"proxy": "h1:80"},
		}}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- a.run(ctx) }()
		began := time.Now()
		<-store.held
		if waited := time.Since(began); waited != 10*time.Second {
			t.Errorf("held after %v, want twice 5s", waited)
		}
		cancel()
		if err := <-done; err != nil {
			t.Errorf("a store that cannot be reached must not fail the process: %v", err)
		}
		want := `/pingd/nodes/n1 {"name":"n1","roles":["proxy"],"admin":"h1:19999","addrs":{"proxy":"h1:80"}} 10s`
		if got := store.calls[2]; got != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
	})
}

// A stop does not wait for the next retry: after seven seconds the announcer is in its second
// pause.
func TestAnnouncementStopsBetweenRetries(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a := &announcer{store: &fakeLease{failures: 1 << 30}, log: slog.New(slog.DiscardHandler)}
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		defer cancel()
		began := time.Now()
		if err := a.run(ctx); err != nil || time.Since(began) != 7*time.Second {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}
