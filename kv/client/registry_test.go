package client

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// fakeProxies stands for the proxies of a cluster, one of which may run an earlier release.
type fakeProxies struct {
	mu      sync.Mutex
	whole   bool
	known   bool
	changed chan struct{}
}

func (r *fakeProxies) needOptionsInline() (whole, known bool, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.whole, r.known, r.changed
}

func (r *fakeProxies) set(whole bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.changed)
	r.whole, r.known, r.changed = whole, true, make(chan struct{})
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
		done <- c.Register(ctx, Registration{Key: "/app/a", Addr: "h:1", Options: "weight=2 check=/ok", Whole: proxies.needOptionsInline}, time.Minute)
	}()
	seen, last := sync.Mutex{}, map[string]string{}
	watching, end := context.WithCancel(t.Context())
	go func() {
		watched <- c.WatchServers(watching, "/app/", func(m map[string]string) {
			seen.Lock()
			last = m
			seen.Unlock()
		})
	}()
	shows := func(key, want string) {
		t.Helper()
		testkit.Eventually(t, key+" = "+want, func() bool {
			seen.Lock()
			defer seen.Unlock()
			return last[key] == want
		})
	}
	holds := func(key string, want any) {
		t.Helper()
		testkit.Eventually(t, key, func() bool { return mustDo(t, c, "GET", key) == want })
	}

	mustDo(t, c, "SET", "/app/old", "h:2 weight=3")
	shows("/app/old", "h:2 weight=3")
	holds("/app/a", nil) // it is not yet known what the proxies need
	proxies.set(false)
	shows("/app/a", "h:1 weight=2 check=/ok")
	holds("/app/a", "h:1")
	proxies.set(true)
	holds("/app/a", "h:1 weight=2 check=/ok")
	proxies.set(false)
	holds("/app/a", "h:1")
	shows("/app/a", "h:1 weight=2 check=/ok")

	// With manual registration, the options may arrive later, and they apply to one address only.
	mustDo(t, c, "SET", "/app/b", "h:3")
	shows("/app/b", "h:3")
	mustDo(t, c, "SET", OptionsPrefix+"/app/b", "h:3 weight=9")
	shows("/app/b", "h:3 weight=9")
	mustDo(t, c, "SET", "/app/b", "h:33")
	shows("/app/b", "h:33")
	mustDo(t, c, "SET", "/app/b", "h:3 weight=1")
	shows("/app/b", "h:3 weight=1")

	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
	shows("/app/a", "")
	holds("/app/a", nil)
	holds(OptionsPrefix+"/app/a", nil)
	end()
	if err := <-watched; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
