package peers

import (
	"context"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeStore is an in-memory Store whose keys expire in fake time.
type fakeStore struct {
	mu     sync.Mutex
	values map[string]string
	expiry map[string]time.Time
	// the wake-up channel of each watch, and its prefix
	watchers    map[chan struct{}]string
	unavailable bool // makes Set fail
}

func newFakeStore() *fakeStore {
	return &fakeStore{values: map[string]string{}, expiry: map[string]time.Time{}, watchers: map[chan struct{}]string{}}
}

// currentValues deletes the expired keys, and returns the remaining keys that begin with prefix.
func (m *fakeStore) currentValues(prefix string) map[string]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[string]string{}
	for k, v := range m.values {
		if e := m.expiry[k]; !e.IsZero() && !time.Now().Before(e) {
			delete(m.values, k)
			continue
		}
		if strings.HasPrefix(k, prefix) {
			out[k] = v
		}
	}
	return out
}

func (m *fakeStore) Watch(ctx context.Context, prefix string, fn func(map[string]string)) error {
	wake := make(chan struct{}, 1)
	m.mu.Lock()
	m.watchers[wake] = prefix
	m.mu.Unlock()
	defer func() { m.mu.Lock(); delete(m.watchers, wake); m.mu.Unlock() }()
	tick := time.NewTicker(5 * time.Second) // for expired keys
	defer tick.Stop()
	var last map[string]string
	for {
		if v := m.currentValues(prefix); last == nil || !maps.Equal(v, last) {
			last = v
			fn(maps.Clone(v))
		}
		select {
		case <-wake:
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (m *fakeStore) Set(ctx context.Context, key, value string, life time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unavailable {
		return context.DeadlineExceeded
	}
	m.values[key] = value
	delete(m.expiry, key)
	if life > 0 {
		m.expiry[key] = time.Now().Add(life)
	}
	m.notifyWatchers(key)
	return nil
}

func (m *fakeStore) notifyWatchers(key string) {
	for c, prefix := range m.watchers {
		if strings.HasPrefix(key, prefix) {
			select {
			case c <- struct{}{}:
			default:
			}
		}
	}
}

func (m *fakeStore) Add(ctx context.Context, key, value string, life time.Duration) (bool, error) {
	if _, exists := m.currentValues(key)[key]; exists {
		return false, nil
	}
	return true, m.Set(ctx, key, value, life)
}

func (m *fakeStore) Delete(_ context.Context, key string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.values, key)
	m.notifyWatchers(key)
	return nil
}

// expiryOf returns the expiry time of a key.
func (m *fakeStore) expiryOf(key string) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.expiry[key]
}

func (m *fakeStore) setUnavailable(unavailable bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unavailable = unavailable
}
