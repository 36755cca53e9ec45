package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/health"
	"pingd/proxy/ratelimit"
	"pingd/proxy/tlscert"
	"pingd/proxy/upstream"
)

// testProxy is a proxy with its own simulated network.
type testProxy struct {
	*Sync
	set    *upstream.Set
	limit  *ratelimit.Limiter
	stop   func()
	mu     sync.Mutex
	broken map[string]bool // addresses that the proxy cannot connect to
	keys   tlscert.TicketKeys
	now    func() time.Duration
}

func (s *testProxy) setReachable(addr string, reachable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.broken[addr] = !reachable
}

func (s *testProxy) dial(_ context.Context, addr string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken[addr] {
		return nil, errors.New("no route")
	}
	a, b := net.Pipe()
	_ = b.Close()
	return a, nil
}

func (s *testProxy) state(server string) health.State {
	for _, m := range s.set.Servers() {
		if m.Name() == server {
			return m.State()
		}
	}
	return 99 // no such backend; this equals no real state
}

// startProxy starts a proxy with the service "app", whose backends a, b and c have the addresses
// a:1, b:1 and c:1. It limits each client to 100 requests a second. Call it in testkit.Simulate.
func startProxy(t *testing.T, store Store, name string) *testProxy {
	t.Helper()
	s := &testProxy{broken: map[string]bool{}}
	began := time.Now()
	s.now = func() time.Duration { return time.Since(began) + time.Hour }
	s.set = upstream.NewSet(upstream.Config{Name: "app", Dial: s.dial, Changed: func() { s.Publish() }})
	s.limit = ratelimit.NewLimiter(ratelimit.Rate{Every: 10 * time.Millisecond, Burst: 100}, 1 /* seed */, 250*time.Millisecond, 1 /* proxies */)
	var err error
	s.Sync, err = New(Config{
		Name: name, Store: store, Sets: map[string]*upstream.Set{"app": s.set}, Limit: s.limit, ReportInterval: 250 * time.Millisecond, Now: s.now, Secrets: tlscert.Secrets{Cluster: []string{"s"}},
		OnTicketKeys: func(k tlscert.TicketKeys) { s.mu.Lock(); s.keys = k; s.mu.Unlock() },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { s.Run(ctx) })
	synctest.Wait() // the watches have delivered their first results
	wg.Go(func() { s.set.Run(ctx) })
	var list []upstream.Backend
	for _, n := range []string{"a", "b", "c"} {
		list = append(list, upstream.Backend{Name: n, Addr: n + ":1", Weight: 1})
	}
	s.set.Update(list)
	s.stop = sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		s.set.Close()
	})
	t.Cleanup(s.stop)
	synctest.Wait()
	return s
}

// advance advances fake time by d and lets the proxies finish what is due.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// expectState checks that backend "a" has the state want at each of the proxies.
func expectState(t *testing.T, what string, want health.State, proxies ...*testProxy) {
	t.Helper()
	for i, s := range proxies {
		if got := s.state("a"); got != want {
			t.Errorf("%s: a is %v at proxy %d, want %v", what, got, i+1, want)
		}
	}
}

// One proxy with a broken link does not take a backend out of service for the others. It is
// outvoted and uses the backend only as a last resort (health.Refusing). The majority decides for
// all, and a stopped proxy has no vote.
func TestQuorum(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newFakeStore()
		p1, p2, p3 := startProxy(t, store, "p1"), startProxy(t, store, "p2"), startProxy(t, store, "p3")
		advance(10 * time.Second)
		expectState(t, "all links work", health.Up, p1, p2, p3)

		p1.setReachable("a:1", false)
		advance(15 * time.Second)
		expectState(t, "one proxy's link is bad", health.Refusing, p1)
		expectState(t, "one proxy's link is bad", health.Up, p2, p3)

		p2.setReachable("a:1", false)
		advance(15 * time.Second)
		expectState(t, "two of three cannot reach it", health.Down, p1, p2, p3)

		p1.setReachable("a:1", true)
		advance(15 * time.Second)
		expectState(t, "one of them can again", health.Up, p1, p3)
		expectState(t, "one of them can again", health.Refusing, p2)

		p1.stop()
		advance(time.Second)
		expectState(t, "one of the two remaining proxies cannot reach it", health.Refusing, p2)
		p3.stop()
		advance(time.Second)
		expectState(t, "the last proxy decides alone", health.Down, p2)
	})
}

// TestVotesExpire: a proxy that crashes has no vote after a while.
func TestVotesExpire(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newFakeStore()
		_ = store.Set(t.Context(), statePrefix+"crashed", proxyState{Services: []string{"app"}, Beat: 1}.Encode(), stateTTL)
		p := startProxy(t, store, "p1")
		p.setReachable("a:1", false)
		advance(6 * time.Second) // five failed checks
		expectState(t, "the crashed proxy still votes", health.Refusing, p)
		advance(20 * time.Second)
		expectState(t, "the vote of the crashed proxy has expired", health.Down, p)
	})
}

// TestRestart: a restarted proxy remembers which backends it found down.
func TestRestart(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newFakeStore()
		p := startProxy(t, store, "p1")
		p.setReachable("a:1", false)
		advance(15 * time.Second)
		expectState(t, "it went down", health.Down, p)
		p.stop()
		p = startProxy(t, store, "p1") // the backend is reachable now, but one passed check is not enough
		expectState(t, "right after the restart", health.Down, p)
		advance(3 * time.Second)
		expectState(t, "after two passed checks", health.Up, p)
	})
}

// TestOverridesAreShared: an override applies to all proxies at once, survives restarts, and lasts
// until it is deleted.
func TestOverridesAreShared(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newFakeStore()
		p1, p2 := startProxy(t, store, "p1"), startProxy(t, store, "p2")
		view := func(s *testProxy) upstream.View {
			for _, m := range s.set.Servers() {
				if m.Name() == "a" {
					return m.View()
				}
			}
			return upstream.View{}
		}
		if err := p1.Override(t.Context(), "app", "a", upstream.Override{Drain: true}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		for _, s := range []*testProxy{p1, p2} {
			if v := view(s); !v.Draining {
				t.Errorf("%+v", v)
			}
		}
		p2.stop()
		p2 = startProxy(t, store, "p2")
		if v := view(p2); !v.Draining {
			t.Errorf("after a restart: %+v", v)
		}
		if err := p2.Override(t.Context(), "app", "a", upstream.Override{Weighted: true, Weight: 9}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if v := view(p1); v.Draining || v.Weight != 9 {
			t.Errorf("%+v", v)
		}
		advance(time.Hour)
		key := serverKey("app", "a")
		before := store.expiryOf(key)
		p1.renewOverrides(t.Context())
		if after := store.expiryOf(key); after.Sub(before) != time.Hour {
			t.Errorf("an override in use expires at %v, then at %v", before, after)
		}
		if err := p2.Override(t.Context(), "app", "a", upstream.Override{}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if v := view(p1); v.Weight != 1 || len(store.currentValues(serversPrefix)) != 0 {
			t.Errorf("%+v, %v", v, store.currentValues(serversPrefix))
		}
		store.setUnavailable(true)
		if err := p1.Override(t.Context(), "app", "a", upstream.Override{Drain: true}); err == nil {
			t.Error("no error for an override that was not stored")
		}
	})
}

// TestTicketKeys: all proxies have the same ticket keys and rotate them, and the store
// holds them encrypted.
func TestTicketKeys(t *testing.T) {
	if testing.Short() {
		t.Skip("slow under the race detector")
	}
	testkit.Simulate(t, func(t *testing.T) {
		store := newFakeStore()
		p1, p2 := startProxy(t, store, "p1"), startProxy(t, store, "p2")
		newestKey := func(s *testProxy) string {
			s.mu.Lock()
			defer s.mu.Unlock()
			if len(s.keys) == 0 {
				return ""
			}
			return string(s.keys[0].Secret)
		}
		advance(2 * time.Second)
		p1.set.Update(nil) // simulating checks for four hours would take long
		p2.set.Update(nil)
		k := newestKey(p1)
		if k == "" || newestKey(p2) != k {
			t.Fatalf("%q and %q", k, newestKey(p2))
		}
		if text := store.currentValues(ticketsKey)[ticketsKey]; !strings.HasPrefix(text, "sealed:") {
			t.Errorf("%q", text)
		}
		advance(tlscert.RotateEvery + 2*time.Minute)
		if newestKey(p1) == k || newestKey(p1) != newestKey(p2) || string(p1.keys[len(p1.keys)-1].Secret) != k {
			t.Error("not rotated, not the same for all, or the old key was dropped")
		}
		p3 := startProxy(t, store, "p3")
		if newestKey(p3) != newestKey(p1) {
			t.Error("a new proxy has other keys")
		}
		_ = store.Set(t.Context(), ticketsKey, "open:AAAA", 0)
		synctest.Wait()
		if newestKey(p3) != newestKey(p1) || newestKey(p1) == "" {
			t.Error("unencrypted keys are accepted")
		}
	})
}

// TestSharedRateLimit: a client that uses several proxies is limited to about the
// configured rate.
func TestSharedRateLimit(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newFakeStore()
		proxies := []*testProxy{startProxy(t, store, "p1"), startProxy(t, store, "p2"), startProxy(t, store, "p3")}
		advance(5 * time.Second)
		got := 0
		for ms := range 10_000 { // 1,000 requests a second
			if s := proxies[ms%3]; s.limit.Take(7 /* any client */, s.now()) == 0 {
				got++
			}
			<-time.After(time.Millisecond)
		}
		if got < 900 || got > 2000 {
			t.Errorf("%d of 10,000 requests let through in 10 s, 1,100 are allowed", got)
		}
		advance(rateTTL + 5*time.Second)
		if left := store.currentValues(ratePrefix); len(left) != 0 {
			t.Errorf("reports remain in the store: %v", left)
		}
	})
}

// TestWithoutStore: while the store is unavailable, a proxy decides alone. It publishes its state
// when the store returns.
func TestWithoutStore(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newFakeStore()
		p := startProxy(t, store, "p1")
		store.setUnavailable(true)
		p.setReachable("a:1", false)
		advance(time.Minute)
		expectState(t, "alone", health.Down, p)
		store.setUnavailable(false)
		advance(5 * time.Second)
		if text := store.currentValues(statePrefix)[statePrefix+"p1"]; !strings.Contains(text, `"down":{"app":["a"]}`) {
			t.Errorf("%q", text)
		}
		p.stop()
		if text := fmt.Sprint(store.currentValues(statePrefix)); !strings.Contains(text, `"services":null`) || !strings.Contains(text, `"a"`) {
			t.Errorf("after the proxy has stopped: %s", text)
		}
	})
}

// TestUpdateOverride: a change keeps the other parts of an override.
func TestUpdateOverride(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newFakeStore()
		p := startProxy(t, store, "p1")
		update := func(change func(*upstream.Override)) {
			t.Helper()
			err := UpdateOverride(t.Context(), store, "app", "a", func(o upstream.Override) (upstream.Override, error) { change(&o); return o, nil })
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		update(func(o *upstream.Override) { o.Weight, o.Weighted = 7, true })
		update(func(o *upstream.Override) { o.Drain = true })
		if got := p.set.OverrideOf("a"); got != (upstream.Override{Drain: true, Weight: 7, Weighted: true}) {
			t.Errorf("%+v", got)
		}
		errRejected := errors.New("no")
		err := UpdateOverride(t.Context(), store, "app", "a", func(o upstream.Override) (upstream.Override, error) { return upstream.Override{}, errRejected })
		if !errors.Is(err, errRejected) || !p.set.OverrideOf("a").Drain {
			t.Errorf("%v, %+v", err, p.set.OverrideOf("a"))
		}
		update(func(o *upstream.Override) { *o = upstream.Override{} })
		if len(store.currentValues(serversPrefix)) != 0 || p.set.OverrideOf("a") != (upstream.Override{}) {
			t.Error("a deleted override is still in the store")
		}
		store.setUnavailable(true)
		if err := UpdateOverride(t.Context(), store, "app", "a", func(o upstream.Override) (upstream.Override, error) { o.Drain = true; return o, nil }); err == nil {
			t.Error("no error for an override that was not stored")
		}
	})
}
