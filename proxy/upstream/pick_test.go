package upstream

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/proxy/balance"
	"pingd/proxy/health"
)

// withFakeTimeSet runs a Set in fake time on a fakeNetwork, in which setDown makes an address refuse
// connections. synctest.Wait after Update lets the first health checks finish, and ten seconds are
// enough for the checks to find a backend down or up again.

// hashing is a Config.Balance that selects consistent hashing.
func hashing(load func(*Server) int64) balance.Balancer[*Server] {
	return balance.NewHash((*Server).ID)
}

// picks returns how often each backend is picked in n requests, each of which ends at once. w holds
// a request's wishes, such as its hash key or the backend that its sticky cookie names.
func picks(t *testing.T, s *Set, w Want, n int) map[string]int {
	t.Helper()
	got := map[string]int{}
	for range n {
		m, err := s.Acquire(t.Context(), &w)
		if err != nil {
			t.Fatal(err)
		}
		got[m.Name()]++
		s.Release(m)
	}
	return got
}

// TestHashSticksToAServer: a key always gets the same backend, moves to one other while that
// backend is down, and then returns.
func TestHashSticksToAServer(t *testing.T) {
	withFakeTimeSet(t, Config{Balance: hashing}, func(t *testing.T, s *Set, n *fakeNetwork) {
		s.Update(parseBackends("a:1", "b:1", "c:1"))
		synctest.Wait()
		var first string
		for name, k := range picks(t, s, Want{Key: 7}, 20) {
			first = name
			if k != 20 {
				t.Errorf("%s got %d of 20", name, k)
			}
		}
		spread := map[string]bool{}
		for key := range uint64(50) {
			for name := range picks(t, s, Want{Key: key}, 1) {
				spread[name] = true
			}
		}
		if len(spread) != 3 {
			t.Errorf("50 keys went to %v", spread)
		}
		n.setDown(first, true)
		<-time.After(10 * time.Second)
		for name, k := range picks(t, s, Want{Key: 7}, 20) {
			if name == first || k != 20 {
				t.Errorf("while %s is down, %s got %d", first, name, k)
			}
		}
		n.setDown(first, false)
		<-time.After(10 * time.Second)
		if got := picks(t, s, Want{Key: 7}, 1); got[first] != 1 {
			t.Errorf("not back at %s: %v", first, got)
		}
	})
}

// TestPreferredServer: a request goes to the backend that its sticky cookie names, or waits for it,
// unless that backend is drained or down.
func TestPreferredServer(t *testing.T) {
	withFakeTimeSet(t, Config{StickyKeys: []string{"k", "old"}, Queue: time.Second}, func(t *testing.T, s *Set, n *fakeNetwork) {
		s.Update(parseBackends("a:1", "b:1 maxconn=1", "c:1 weight=0"))
		synctest.Wait()
		b, c := s.Servers()[1], s.Servers()[2]
		// A mark is the value of a sticky cookie. A backend has one for each of the StickyKeys.
		if s.ServerByMark(b.Mark()[:]) != b || s.ServerByMark(b.stickyMarks[1][:]) != b || s.ServerByMark([]byte("0123456789abcdef")) != nil || s.ServerByMark(nil) != nil {
			t.Fatal("ServerByMark returns the wrong backend")
		}
		if got := picks(t, s, Want{Prefer: b}, 5); got["b:1"] != 5 {
			t.Error(got)
		}
		if got := picks(t, s, Want{Prefer: c}, 5); got["c:1"] != 5 {
			t.Error("a backend of weight 0 does not get requests with its cookie:", got)
		}
		// While the preferred backend's slot is taken, the request waits, and other requests are
		// served.
		m, _ := s.Acquire(t.Context(), &Want{Prefer: b})
		began := time.Now()
		if _, err := s.Acquire(t.Context(), &Want{Prefer: b}); !errors.Is(err, ErrQueue) || time.Since(began) != time.Second {
			t.Error(err, time.Since(began))
		}
		got := make(chan *Server)
		go func() { m, _ := s.Acquire(t.Context(), &Want{Prefer: b}); got <- m }()
		synctest.Wait()
		if g := picks(t, s, Want{}, 3); g["a:1"] != 3 {
			t.Error("a request that waits for its backend blocks others:", g)
		}
		s.Release(m)
		if m := <-got; m != b {
			t.Error(m)
		}
		s.Release(b)
		s.Override(map[string]Override{"b:1": {Drain: true}})
		if got := picks(t, s, Want{Prefer: b}, 5); got["b:1"] != 0 {
			t.Error("a drained backend gets new requests:", got)
		}
		s.Override(nil)
		n.setDown("b:1", true)
		<-time.After(10 * time.Second)
		if got := picks(t, s, Want{Prefer: b}, 5); got["a:1"] != 5 {
			t.Error("a backend that is down is preferred:", got)
		}
	})
}

// TestOverride: an operator can drain a backend or change its weight, and the setting survives
// updates of the list.
func TestOverride(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, _ *fakeNetwork) {
		s.Override(map[string]Override{"b:1": {Drain: true}}) // before the backend exists
		s.Update(parseBackends("a:1", "b:1"))
		synctest.Wait()
		if got := picks(t, s, Want{}, 4); got["a:1"] != 4 {
			t.Error(got)
		}
		if v := s.Servers()[1].View(); !v.Draining || v.Weight != 0 || v.State != health.Up {
			t.Errorf("%+v", v)
		}
		s.Override(map[string]Override{"b:1": {Weighted: true, Weight: 3}})
		if got := picks(t, s, Want{}, 4); got["b:1"] != 3 {
			t.Error(got)
		}
		s.Update(parseBackends("a:1", "b:1 weight=7")) // the backend's own weight is ignored
		if got := picks(t, s, Want{}, 4); got["b:1"] != 3 {
			t.Error(got)
		}
		s.Override(nil)
		if got := picks(t, s, Want{}, 8); got["b:1"] != 7 {
			t.Error(got)
		}
		s.Override(map[string]Override{"a:1": {Drain: true}, "b:1": {Drain: true}})
		began := time.Now()
		if _, err := s.Acquire(t.Context(), &Want{}); err != ErrNoServer || time.Since(began) > 0 {
			t.Error("all drained:", err)
		}
	})
}

// TestSlowStart: the share of a backend that has come up grows to its full half within ten seconds.
// Each row has a further wait, and the range of its share of 1,000 requests.
func TestSlowStart(t *testing.T) {
	withFakeTimeSet(t, Config{SlowStart: 10 * time.Second}, func(t *testing.T, s *Set, n *fakeNetwork) {
		n.setDown("b:1", true)
		s.Update(parseBackends("a:1", "b:1 check-down-interval=10ms check-fast-interval=10ms"))
		synctest.Wait()
		if got := picks(t, s, Want{}, 10); got["a:1"] != 10 {
			t.Error(got)
		}
		n.setDown("b:1", false)
		<-time.After(50 * time.Millisecond) // up
		for _, c := range []struct {
			after time.Duration
			least int
			most  int
		}{{0, 0, 20}, {5 * time.Second, 300, 360}, {6 * time.Second, 500, 500}} {
			<-time.After(c.after)
			if got := picks(t, s, Want{}, 1000); got["b:1"] < c.least || got["b:1"] > c.most {
				t.Errorf("after %v more: %v", c.after, got)
			}
		}
	})
}

// TestVotes: with two other proxies, the majority decides whether a backend is down. A backend that
// only this proxy finds down is Refusing, which means that it is used only as a last resort.
// DownNames and Config.Changed report this proxy's own checks, whatever the others say.
func TestVotes(t *testing.T) {
	changes := 0
	withFakeTimeSet(t, Config{Changed: func() { changes++ }}, func(t *testing.T, s *Set, n *fakeNetwork) {
		// votes makes that many of the two other proxies report the backends a and c as down.
		votes := func(down int) {
			s.ApplyVotes(func(server string) health.Votes {
				if server != "b:1" {
					return health.Votes{Others: 2, Down: down}
				}
				return health.Votes{}
			})
		}
		l := parseBackends("a:1", "b:1", "c:1")
		l[2].Local = true // from this proxy's own configuration, so votes do not apply
		s.Update(l)
		synctest.Wait()
		a := s.Servers()[0]
		votes(0)
		n.setDown("a:1", true)
		<-time.After(10 * time.Second)
		if a.State() != health.Refusing || len(s.DownNames()) != 1 || changes != 1 {
			t.Errorf("%v alone, down %v, %d changes", a.State(), s.DownNames(), changes)
		}
		votes(1)
		if a.State() != health.Down {
			t.Errorf("%v for two of three", a.State())
		}
		n.setDown("a:1", false)
		<-time.After(10 * time.Second)
		if a.State() != health.Up || len(s.DownNames()) != 0 || changes != 2 {
			t.Errorf("%v while one of three says down, %d changes", a.State(), changes)
		}
		votes(2)
		if c := s.Servers()[2]; c.State() != health.Up {
			t.Errorf("%v: other proxies decide about a local backend", c.State())
		}
		if a.State() != health.Down || changes != 2 {
			t.Errorf("%v while the others say down, %d changes", a.State(), changes)
		}
		votes(0)
		if a.State() != health.Up {
			t.Error(a.State())
		}
	})
}

// TestRestore: a backend that was down before a restart needs two passed checks, while a new
// backend needs one.
func TestRestore(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, _ *fakeNetwork) {
		s.Restore(map[string]bool{"a:1": true})
		s.Update(parseBackends("a:1", "b:1"))
		synctest.Wait()
		a, b := s.Servers()[0], s.Servers()[1]
		if a.State() != health.Down || b.State() != health.Up {
			t.Errorf("%v, %v", a.State(), b.State())
		}
		<-time.After(time.Second) // a second passed check
		if a.State() != health.Up {
			t.Error(a.State())
		}
	})
}

// TestCheckTimingPerBackend: a backend's own check options override the defaults of the Set.
func TestCheckTimingPerBackend(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, n *fakeNetwork) {
		s.Update(parseBackends("a:1 check-interval=100ms check-fall=1", "b:1"))
		<-time.After(10 * time.Second)
		if a, b := n.dialCount("a:1"), n.dialCount("b:1"); a < 85 || a > 115 || b > 7 {
			t.Errorf("%d and %d checks in 10 s", a, b)
		}
		n.setDown("a:1", true)
		<-time.After(120 * time.Millisecond)
		if m := s.Servers()[0]; m.State() != health.Down {
			t.Errorf("%v after one failure", m.State())
		}
	})
}

// TestConcurrentQueue is for the race detector: waiting requests and those that free a slot
// use the queue concurrently.
func TestConcurrentQueue(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, _ *fakeNetwork) {
		s.Update(parseBackends("a:1 maxconn=1"))
		synctest.Wait()
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range 300 {
					var w Want
					m, err := s.Acquire(t.Context(), &w)
					if err != nil || w.Why != ByTurn {
						t.Errorf("%v, %v", err, w.Why)
						return
					}
					s.Release(m)
				}
			})
		}
		wg.Wait()
	})
}

// TestBackupServers: a backup gets requests only while no other backend can.
func TestBackupServers(t *testing.T) {
	for name, balancer := range map[string]func(func(*Server) int64) balance.Balancer[*Server]{"turns": nil, "hash": hashing} {
		t.Run(name, func(t *testing.T) {
			withFakeTimeSet(t, Config{Balance: balancer}, func(t *testing.T, s *Set, n *fakeNetwork) {
				s.Update(parseBackends("a:1", "b:1 backup", "c:1 backup", "d:1 maxconn=1"))
				synctest.Wait()
				if got := picks(t, s, Want{}, 20); got["b:1"]+got["c:1"] > 0 {
					t.Errorf("all are up: %v", got)
				}
				var tried Want
				tried.Tried.Add(s.Servers()[0])
				tried.Tried.Add(s.Servers()[3])
				if got := picks(t, s, tried, 1); got["b:1"]+got["c:1"] != 1 {
					t.Errorf("the others have failed: %v", got)
				}
				n.setDown("a:1", true)
				n.setDown("d:1", true)
				<-time.After(10 * time.Second)
				if got := picks(t, s, Want{}, 20); got["b:1"]+got["c:1"] != 20 {
					t.Errorf("the others are down: %v", got)
				}
				s.Update(parseBackends("a:1", "b:1", "c:1 backup", "d:1"))
				if got := picks(t, s, Want{}, 20); got["b:1"] != 20 {
					t.Errorf("b is no backup any more: %v", got)
				}
				n.setDown("a:1", false)
				s.Update(parseBackends("a:1", "b:1 backup", "c:1 backup"))
				<-time.After(10 * time.Second)
				if got := picks(t, s, Want{}, 20); got["a:1"] != 20 {
					t.Errorf("a is back: %v", got)
				}
			})
		})
	}
}

// TestCheckPort: checks go to their own port, requests to the backend's.
func TestCheckPort(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, n *fakeNetwork) {
		s.Update(parseBackends("https://a:1 check-port=8008"))
		synctest.Wait()
		if m := s.Servers()[0]; m.State() != health.Up || n.dialCount("a:8008") != 1 || n.dialCount("a:1") != 0 {
			t.Errorf("%v after %d checks", m.State(), n.dialCount("a:8008"))
		}
	})
}
