package client

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// fakeProxies stands for the proxies of a cluster. A proxy of an earlier release needs a backend's
// options inline, in the backend's own key after the address.
type fakeProxies struct {
	mu      sync.Mutex
	inline  bool
	known   bool
	changed chan struct{}
}

func (r *fakeProxies) needOptionsInline() (inline, known bool, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.inline, r.known, r.changed
}

// set makes it known whether the options are needed inline, and notifies the registration.
func (r *fakeProxies) set(inline bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.changed)
	r.inline, r.known, r.changed = inline, true, make(chan struct{})
}

// A backend's key holds only its address, as programs written for etcd's registry expect, unless a
// proxy needs the options there. WatchServers reports the options either way.
func TestServersWithOptions(t *testing.T) { withSimRedis(t, checkServersWithOptions) }

func checkServersWithOptions(t *testing.T, addr string) {
	c := connectWithoutResync(t, addr)
	proxies := &fakeProxies{changed: make(chan struct{})}
	ctx, stop := context.WithCancel(t.Context())
	done, watched := make(chan error, 1), make(chan error, 1)
	go func() {
		done <- c.Register(ctx, Registration{Key: "/app/a", Addr: "h:1", Options: "weight=2 check=/ok", InlineOptions: proxies.needOptionsInline}, time.Minute)
	}()
	mu, last := sync.Mutex{}, map[string]string{}
	watching, stopWatching := context.WithCancel(t.Context())
	go func() {
		watched <- c.WatchServers(watching, "/app/", func(m map[string]string) {
			mu.Lock()
			last = m
			mu.Unlock()
		})
	}()
	awaitWatched := func(key, want string) {
		t.Helper()
		testkit.Eventually(t, key+" = "+want, func() bool {
			mu.Lock()
			defer mu.Unlock()
			return last[key] == want
		})
	}
	awaitStored := func(key string, want any) {
		t.Helper()
		testkit.Eventually(t, key, func() bool { return mustDo(t, c, "GET", key) == want })
	}

	mustDo(t, c, "SET", "/app/old", "h:2 weight=3")
	awaitWatched("/app/old", "h:2 weight=3")
	awaitStored("/app/a", nil) // it is not yet known what the proxies need
	proxies.set(false /* inline */)
	awaitWatched("/app/a", "h:1 weight=2 check=/ok")
	awaitStored("/app/a", "h:1")
	proxies.set(true /* inline */)
	awaitStored("/app/a", "h:1 weight=2 check=/ok")
	proxies.set(false /* inline */)
	awaitStored("/app/a", "h:1")
	awaitWatched("/app/a", "h:1 weight=2 check=/ok")

	// With manual registration, the options may arrive later, and they apply to one address only.
	mustDo(t, c, "SET", "/app/b", "h:3")
	awaitWatched("/app/b", "h:3")
	mustDo(t, c, "SET", OptionsPrefix+"/app/b", "h:3 weight=9")
	awaitWatched("/app/b", "h:3 weight=9")
	mustDo(t, c, "SET", "/app/b", "h:33")
	awaitWatched("/app/b", "h:33")
	mustDo(t, c, "SET", "/app/b", "h:3 weight=1")
	awaitWatched("/app/b", "h:3 weight=1")

	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
	awaitWatched("/app/a", "")
	awaitStored("/app/a", nil)
	awaitStored(OptionsPrefix+"/app/a", nil)
	stopWatching()
	if err := <-watched; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
