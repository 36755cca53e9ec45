package upstream

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/health"
)

// upServers returns a Set whose members are all up, without health checks.
func upServers(t *testing.T, values ...string) *Set {
	t.Helper()
	s := NewSet(Config{Queue: 10 * time.Second})
	var list []Backend
	for _, v := range values {
		b, err := Parse("", v)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, b)
	}
	s.Update(list)
	for _, m := range s.Servers() {
		m.state.Store(uint32(health.Up))
		m.checked.Store(true)
	}
	return s
}

// TestPickersShareSlots: with many workers and queued requests there are never more than
// maxconn requests, and every request ends.
func TestPickersShareSlots(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := upServers(t, "10.0.0.1:1 maxconn=2", "10.0.0.2:1 maxconn=1", "10.0.0.3:1 maxconn=3")
		inFlight := map[*Server]*atomic.Int64{}
		for _, m := range s.Servers() {
			inFlight[m] = new(atomic.Int64)
		}
		use := func(m *Server) {
			if n := inFlight[m].Add(1); n > int64(m.Backend().MaxConn) {
				t.Errorf("%d at once on %s", n, m.Name())
			}
			inFlight[m].Add(-1)
			s.Release(m)
		}
		var wg sync.WaitGroup
		for worker := range 6 {
			wg.Go(func() {
				p := s.NewPicker()
				var anyBackend Want
				for range 500 {
					if !s.HasQueue() {
						if m, _ := p.Pick(&anyBackend); m != nil {
							use(m)
							continue
						}
					}
					if worker%2 == 0 {
						m, err := s.Acquire(t.Context(), &anyBackend)
						if err != nil {
							t.Error(err)
							return
						}
						use(m)
						continue
					}
					got := make(chan *Server, 1)
					w := &Waiter{Got: func(m *Server) { got <- m }}
					m, wait := s.Wait(w)
					if m == nil && wait > 0 {
						m = <-got
					}
					use(m)
				}
			})
		}
		wg.Wait()
		if s.Waiting() != 0 || s.HasQueue() {
			t.Errorf("%d still queued", s.Waiting())
		}
		for _, m := range s.Servers() {
			if v := m.View(); v.Active != 0 || v.Peak > int64(m.Backend().MaxConn) {
				t.Errorf("%s: %d active, peak %d", m.Name(), v.Active, v.Peak)
			}
		}
	})
}

// TestQueueLetsOthersPass: a request that only certain backends accept does not block later
// requests.
func TestQueueLetsOthersPass(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := upServers(t, "10.0.0.1:1 maxconn=1 idempotency=key", "10.0.0.2:1 maxconn=1")
		var anyBackend Want
		p := s.NewPicker()
		a, _ := p.Pick(&anyBackend)
		b, _ := p.Pick(&anyBackend)
		keyed, plain := a, b
		if !keyed.Backend().Keyed {
			keyed, plain = b, a
		}
		order := []string{}
		wait := func(name string, keyed bool) {
			w := &Waiter{Want: Want{Keyed: keyed}, Got: func(m *Server) { order = append(order, name) }}
			if m, d := s.Wait(w); m != nil || d <= 0 {
				t.Fatalf("%s is not queued", name)
			}
		}
		wait("keyed", true)
		wait("first", false)
		wait("second", false)
		s.Release(plain)
		s.Release(keyed)
		s.Release(plain)
		if !slices.Equal(order, []string{"first", "keyed", "second"}) {
			t.Errorf("served %v", order)
		}
	})
}

// TestLeaveTheQueue: a request that has left the queue is not called back, and the next request
// gets the slot.
func TestLeaveTheQueue(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := upServers(t, "10.0.0.1:1 maxconn=1")
		var anyBackend Want
		m, _ := s.NewPicker().Pick(&anyBackend)
		calls := 0
		gone, stays := &Waiter{Got: func(*Server) { t.Error("called after leaving") }}, &Waiter{Got: func(*Server) { calls++ }}
		s.Wait(gone)
		s.Wait(stays)
		if !s.Leave(gone) || s.Leave(gone) {
			t.Error("Leave did not succeed exactly once")
		}
		s.Release(m)
		if calls != 1 || s.Leave(stays) || s.HasQueue() {
			t.Errorf("called %d times, queue %v", calls, s.HasQueue())
		}
		// Without members, waiting requests get nil.
		got := make(chan *Server, 1)
		s.began = time.Now().Add(-time.Hour) // a new Set would wait for its first backend
		s.Wait(&Waiter{Got: func(m *Server) { got <- m }})
		s.Update(nil)
		if m := <-got; m != nil {
			t.Error("got a removed backend")
		}
	})
}

// TestPickersSeeMembershipChanges: each picker sees changes with its next pick.
func TestPickersSeeMembershipChanges(t *testing.T) {
	s := upServers(t, "10.0.0.1:1", "10.0.0.2:1 weight=3")
	changes := 0
	s.OnChange(func() { changes++ })
	p := s.NewPicker()
	var anyBackend Want
	count := func() map[string]int {
		n := map[string]int{}
		for range 40 {
			if m, _ := p.Pick(&anyBackend); m != nil {
				n[m.Name()]++
				s.Release(m)
			}
		}
		return n
	}
	if n := count(); n["10.0.0.1:1"] != 10 || n["10.0.0.2:1"] != 30 {
		t.Errorf("%v", n)
	}
	list := []Backend{{Name: "10.0.0.2:1", Addr: "10.0.0.2:1", Weight: 1}}
	old := s.Servers()[0]
	s.Update(list)
	if n := count(); n["10.0.0.2:1"] != 40 || changes != 1 || !old.Removed() {
		t.Errorf("%v after %d changes", n, changes)
	}
	s.Update(append(list, Backend{Name: "c", Addr: "10.0.0.3:1", Weight: 0}))
	if n := count(); n["c"] != 0 {
		t.Errorf("%v: a backend of weight 0 is picked", n)
	}
}

// TestResolved: an IP address is known at once, and a host name not before a health check.
func TestResolved(t *testing.T) {
	s := upServers(t, "10.0.0.1:81", "[::1]:82", "name.invalid:83")
	for i, want := range []string{"10.0.0.1:81", "[::1]:82", "invalid AddrPort"} {
		if got := s.Servers()[i].Resolved().String(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// TestReportConnect: failed connections of event loops count like any others.
func TestReportConnect(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := NewSet(Config{
			Health: health.Config{Interval: time.Hour, Refusals: 3},
			Dial:   func(context.Context, string) (net.Conn, error) { a, b := net.Pipe(); _ = b.Close(); return a, nil },
		})
		s.Update([]Backend{{Name: "a", Addr: "10.0.0.1:1", Weight: 1}, {Name: "b", Addr: "10.0.0.2:1", Weight: 1}})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { s.Run(ctx); close(ended) }()
		defer func() { cancel(); <-ended }()
		m := s.Servers()[0]
		synctest.Wait()
		if m.State() != health.Up {
			t.Fatalf("%s after the first check", m.State())
		}
		checkState := func(errors int64, state health.State) {
			t.Helper()
			if n := m.ConnectErrors.Load(); n != errors {
				t.Errorf("%d errors counted, want %d", n, errors)
			}
			synctest.Wait()
			if m.State() != state {
				t.Errorf("%s after %d errors, want %s", m.State(), errors, state)
			}
		}
		m.ReportConnect(true)
		m.ReportConnect(false)
		m.ReportConnect(false)
		checkState(2, health.Up)
		m.ReportConnect(true) // only consecutive failures count
		m.ReportConnect(false)
		m.ReportConnect(false)
		checkState(4, health.Up)
		m.ReportConnect(false)
		checkState(5, health.Refusing)
	})
}
