package upstream

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"pingd/proxy/health"
	"pingd/proxy/proxyproto"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeNetwork is a set of backends without sockets, for tests in fake time.
type fakeNetwork struct {
	mu    sync.Mutex
	dials map[string][]time.Time        // the times of the connection attempts, by address
	down  map[string]bool               // addresses that refuse connections
	serve func(addr string, c net.Conn) // the backends' side of a connection; nil closes it at once
}

func (n *fakeNetwork) dial(_ context.Context, addr string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dials[addr] = append(n.dials[addr], time.Now())
	if n.down[addr] {
		return nil, errors.New("refused")
	}
	a, b := net.Pipe()
	if n.serve != nil {
		go n.serve(addr, b)
	} else {
		_ = b.Close()
	}
	return a, nil
}

func (n *fakeNetwork) setDown(addr string, down bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down[addr] = down
}

func (n *fakeNetwork) dialCount(addr string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.dials[addr])
}

// withFakeTimeSet runs f in fake time with a running Set.
func withFakeTimeSet(t *testing.T, cfg Config, f func(t *testing.T, s *Set, n *fakeNetwork)) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNetwork{dials: map[string][]time.Time{}, down: map[string]bool{}}
		cfg.Dial = n.dial
		s := NewSet(cfg)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { s.Run(ctx); close(ended) }()
		synctest.Wait()
		f(t, s, n)
		cancel()
		<-ended
		s.Close()
	})
}

func parseBackends(values ...string) (l []Backend) {
	for _, v := range values {
		b, err := Parse("", v)
		if err != nil {
			panic(err)
		}
		l = append(l, b)
	}
	return l
}

// TestFirstCheckAtOnceThenEveryInterval: a new backend is checked immediately, and then about every
// two seconds.
func TestFirstCheckAtOnceThenEveryInterval(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, n *fakeNetwork) {
		s.Update(parseBackends("a:1"))
		synctest.Wait()
		if m := s.Servers()[0]; m.State() != health.Up || m.View().Check != "L4OK" || n.dialCount("a:1") != 1 {
			t.Errorf("%v %+v after %d checks", m.State(), m.View(), n.dialCount("a:1"))
		}
		<-time.After(20 * time.Second) // fake
		if got := n.dialCount("a:1"); got < 9 || got > 13 {
			t.Errorf("%d checks in 20 s", got)
		}
	})
}

// TestFallAndRise: a backend goes down after five failed checks, gets no requests, and comes back
// when its checks pass.
func TestFallAndRise(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, n *fakeNetwork) {
		s.Update(parseBackends("a:1", "b:1"))
		synctest.Wait()
		a := s.Servers()[0]
		n.setDown("a:1", true)
		// One normal interval and four fast intervals, each with 10 % of jitter, put the fifth
		// failure between 3.6 s and 4.4 s.
		<-time.After(3500 * time.Millisecond)
		if a.State() != health.Up {
			t.Error("down too early")
		}
		<-time.After(time.Second)
		if a.State() != health.Down || a.ChecksFailed.Load() != 5 || !strings.HasPrefix(a.View().Check, "L4CON") {
			t.Errorf("%v after %d failures, %s", a.State(), a.ChecksFailed.Load(), a.View().Check)
		}
		for range 4 {
			m, err := s.Acquire(t.Context(), &Want{})
			if err != nil || m == a {
				t.Fatal("a backend that is down was picked", err)
			}
			s.Release(m)
		}
		n.setDown("a:1", false)
		<-time.After(3 * time.Second)
		if v := a.View(); a.State() != health.Up || v.Downtime < 2*time.Second || v.Downtime > 4*time.Second {
			t.Errorf("%v, downtime %v", a.State(), v.Downtime)
		}
	})
}

// TestRequestsWaitAtStartup: on a machine that is just booting, listing the backends and their
// first checks may take seconds.
func TestRequestsWaitAtStartup(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, n *fakeNetwork) {
		n.serve = func(_ string, c net.Conn) {
			defer c.Close()
			_, _ = c.Read(make([]byte, 1000))
			<-time.After(1500 * time.Millisecond)
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		}
		time.AfterFunc(3*time.Second, func() { s.Update(parseBackends("a:1 check=/")) })
		began := time.Now()
		if _, err := s.Acquire(t.Context(), &Want{}); err != nil || time.Since(began) != 4500*time.Millisecond {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

// TestAllDownFailsAtOnce: a request does not wait if every backend has failed its check.
func TestAllDownFailsAtOnce(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, n *fakeNetwork) {
		n.setDown("a:1", true)
		s.Update(parseBackends("a:1"))
		began := time.Now()
		if _, err := s.Acquire(t.Context(), &Want{}); err != ErrNoServer || time.Since(began) > 0 {
			t.Error("waiting for the first check:", err, time.Since(began))
		}
		if _, err := s.Acquire(t.Context(), &Want{}); err != ErrNoServer || time.Since(began) > 0 {
			t.Error(err, time.Since(began))
		}
	})
}

// TestRefusingIsTheLastResort: a backend that has refused three connections gets requests only if
// no other backend is up.
func TestRefusingIsTheLastResort(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, n *fakeNetwork) {
		s.Update(parseBackends("a:1", "b:1"))
		synctest.Wait()
		refuse := func(addr string, m *Server) {
			n.setDown(addr, true)
			for range 3 {
				if _, err := m.Dial(t.Context(), time.Minute, netip.AddrPort{}, netip.AddrPort{}); err == nil {
					t.Fatal("connected")
				}
			}
			if m.State() != health.Refusing {
				t.Fatal(m.State())
			}
		}
		a, b := s.Servers()[0], s.Servers()[1]
		refuse("a:1", a)
		for range 3 {
			if m, err := s.Acquire(t.Context(), &Want{}); m != b || err != nil {
				t.Error("refusing backend picked while another is up", err)
			}
		}
		refuse("b:1", b)
		if _, err := s.Acquire(t.Context(), &Want{}); err != nil {
			t.Error("failed connections alone caused an outage:", err)
		}
		n.setDown("a:1", false)
		<-time.After(1200 * time.Millisecond)
		if a.State() != health.Up {
			t.Error("not back:", a.State())
		}
	})
}

// TestTriedIsAvoidedButNotForbidden: a retry avoids the backends on which it has failed while there
// are others. A keyed request goes only to a backend with idempotency=key.
func TestTriedIsAvoidedButNotForbidden(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, _ *fakeNetwork) {
		s.Update(parseBackends("a:1", "b:1 idempotency=key"))
		synctest.Wait()
		a, b := s.Servers()[0], s.Servers()[1]
		var tried Tried
		tried.Add(a)
		for range 5 {
			if m, _ := s.Acquire(t.Context(), &Want{Tried: tried}); m != b {
				t.Error("a backend that failed the request was picked")
			}
		}
		tried.Add(b)
		if m, err := s.Acquire(t.Context(), &Want{Tried: tried}); m == nil || err != nil {
			t.Error(err)
		}
		for range 5 {
			if m, _ := s.Acquire(t.Context(), &Want{Keyed: true}); m != b {
				t.Error("a backend that ignores Idempotency-Key was picked for a keyed request")
			}
		}
	})
}

// TestQueueIsFIFO: three requests wait for one slot. The first two get it in order, and the third
// times out. Each reports its number, negated if it has failed.
func TestQueueIsFIFO(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, _ *fakeNetwork) {
		s.Update(parseBackends("a:1 maxconn=1"))
		synctest.Wait()
		m, err := s.Acquire(t.Context(), &Want{})
		if err != nil {
			t.Fatal(err)
		}
		got := make(chan int, 10)
		for i := range 3 {
			go func() {
				if _, err := s.Acquire(t.Context(), &Want{}); err == nil {
					got <- i
				} else {
					got <- -i
				}
			}()
			synctest.Wait()
		}
		if s.Waiting() != 3 {
			t.Errorf("%d requests are waiting, want 3", s.Waiting())
		}
		for i := range 2 {
			s.Release(m)
			if n := <-got; n != i {
				t.Errorf("%d was served, want %d", n, i)
			}
		}
		began := time.Now()
		if n := <-got; n != -2 || time.Since(began) != 5*time.Second || s.Waiting() != 0 {
			t.Errorf("%d after %v", n, time.Since(began))
		}
	})
}

// TestUpdateKeepsAndRemoves: an update keeps the state of a backend whose address stays the same. A
// removed backend is no longer checked, and is listed as leaving until its last request ends.
func TestUpdateKeepsAndRemoves(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, n *fakeNetwork) {
		s.Update(parseBackends("a:1", "b:1"))
		synctest.Wait()
		a, b := s.Servers()[0], s.Servers()[1]
		c, err := b.Dial(t.Context(), time.Minute, netip.AddrPort{}, netip.AddrPort{})
		if err != nil {
			t.Fatal(err)
		}
		b.Keep(c)
		if m, _ := s.Acquire(t.Context(), &Want{}); m != a {
			t.Fatal("backends are not picked in order")
		}
		if m, _ := s.Acquire(t.Context(), &Want{}); m != b {
			t.Fatal("backends are not picked in order")
		}
		s.Update(parseBackends("a:1 weight=3", "a:1"))
		if l := s.Servers(); len(l) != 1 || l[0] != a || a.Backend().Weight != 3 {
			t.Errorf("members %v", l)
		}
		if l := s.Leaving(); len(l) != 1 || l[0] != b || b.View().Idle != 0 {
			t.Errorf("leaving %v", l)
		}
		s.Release(b)
		if len(s.Leaving()) != 0 {
			t.Error("a removed backend is still listed")
		}
		synctest.Wait()
		before := n.dialCount("b:1")
		<-time.After(10 * time.Second)
		if n.dialCount("b:1") != before {
			t.Error("a removed backend is still checked")
		}
		s.Update(parseBackends("a:2"))
		if l := s.Servers(); l[0] == a {
			t.Error("a backend with a new address keeps its state")
		}
	})
}

// TestHTTPCheck checks the result, in HAProxy's notation, for each response to an HTTP check. For
// "hang" the backend never responds.
func TestHTTPCheck(t *testing.T) {
	for response, want := range map[string]string{
		"HTTP/1.1 200 OK\r\n\r\n":                      "L7OK 200",
		"HTTP/1.1 302 F\r\n\r\n":                       "L7OK 302",
		"HTTP/1.1 103 E\r\n\r\nHTTP/1.1 204 N\r\n\r\n": "L7OK 204",
		"HTTP/1.1 500 E\r\n\r\n":                       "L7STS 500",
		"HTTP/1.1 404 N\r\n\r\n":                       "L7STS 404",
		"nonsense\r\n\r\n":                             "L7RSP bad response from the backend: malformed status line",
		"":                                             "L7RSP no response",
		"hang":                                         "L7TOUT",
		"HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 9000) + "\r\n\r\n": "L7OK 200",
	} {
		cfg := Config{}
		synctest.Test(t, func(t *testing.T) {
			n := &fakeNetwork{dials: map[string][]time.Time{}, down: map[string]bool{}}
			n.serve = func(_ string, c net.Conn) {
				defer c.Close()
				buf := make([]byte, 512)
				k, _ := c.Read(buf)
				if !strings.HasPrefix(string(buf[:k]), "GET /up HTTP/1.1\r\nHost: a:1\r\n") {
					t.Errorf("the check sent %q", buf[:k])
				}
				if response == "hang" {
					_, _ = io.Copy(io.Discard, c)
					return
				}
				_, _ = io.WriteString(c, response)
			}
			cfg.Dial = n.dial
			s := NewSet(cfg)
			s.Update(parseBackends("a:1 check=/up"))
			m := s.Servers()[0]
			m.check(t.Context())
			if got := m.View().Check; got != want {
				t.Errorf("%q: %s, want %s", response, got, want)
			}
			if (m.State() == health.Up) != strings.HasPrefix(want, "L7OK") {
				t.Errorf("%q: %v", response, m.State())
			}
			s.Close()
		})
	}
}

// TestParse covers valid descriptions of backends, and checks that each invalid one gets an error
// with a hint.
func TestParse(t *testing.T) {
	full := "10.0.0.1:80 slowstart=30s check=/ok check-host=x.org check-status=200,204 check-body=a%20b check-interval=1s check-fast-interval=100ms " +
		"check-down-interval=5s check-timeout=900ms check-rise=1 check-fall=4 proto=h2 send-proxy=v2"
	wantTiming := health.Config{
		Interval: time.Second, FastInterval: 100 * time.Millisecond, DownInterval: 5 * time.Second, Timeout: 900 * time.Millisecond, Rise: 1, Fall: 4,
	}
	if b, err := Parse("x", full); err != nil || b.Timing != wantTiming || !b.HTTP2 || b.SendProxy != proxyproto.V2 ||
		!b.NeedsGeneralEngine() || b.SlowStart != 30*time.Second || b.Check.Host != "x.org" || b.Check.Body != "a b" {
		t.Errorf("%+v, %v", b, err)
	}
	b, err := Parse("app1", " 10.0.0.1:80  weight=3 check=/ok?x idempotency=key retry=connect maxconn=7")
	want := Backend{Name: "app1", Addr: "10.0.0.1:80", Weight: 3, Check: health.Check{Kind: health.CheckHTTP, Path: "/ok?x"}, Keyed: true, ConnectOnly: true, MaxConn: 7}
	if err != nil || b != want {
		t.Errorf("%+v, %v", b, err)
	}
	if b, err := Parse("", "[::1]:80"); err != nil || b.Name != "[::1]:80" || b.Weight != 1 {
		t.Errorf("%+v, %v", b, err)
	}
	for text, want := range map[string]string{
		"http://a": "a:80", "https://a": "a:443", "HTTPS://a:8443/": "a:8443", "https://[::1]": "[::1]:443", "http://[::1]:81": "[::1]:81", "https://10.0.0.1": "10.0.0.1:443",
	} {
		if b, err := Parse("", text); err != nil || b.Addr != want || b.TLS.On != strings.HasPrefix(strings.ToLower(text), "https") {
			t.Errorf("%s: %+v, %v", text, b, err)
		}
	}
	for _, bad := range []string{
		"", "host", "host:", ":80", "host:0", "host:65536", "host:http", "a/b:80", "a:80 weight=x", "a:80 weight=-1", "a:80 weight=257",
		"a:80 check=ok", "a:80 idempotency=yes", "a:80 retry=never", "a:80 maxconn=-1", "a:80 color=red",
		"a:80 slowstart=1", "a:80 check-interval=0s", "a:80 check-interval=2h", "a:80 check-rise=0", "a:80 check-status=99", "a:80 check-host=x", "a:80 check-x=1",
		"a:80 proto=h3", "a:80 send-proxy=v3", "a:80 check=", "a:80 backup=1", "a:80 check-port=0", "https://a:80/path", "a:80 tls-ca=x", "https://a tls-key=x",
		"https://a tls-verify=on", "ftp://a:21",
	} {
		_, err := Parse("x", bad)
		var pe *ParseError
		if !errors.As(err, &pe) || !strings.Contains(err.Error(), "\nhint: ") {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

// FuzzParse: the address and the check path of an accepted backend contain no whitespace.
func FuzzParse(f *testing.F) {
	f.Add("10.0.0.1:80 weight=3 check=/ok idempotency=key")
	f.Fuzz(func(t *testing.T, v string) {
		b, err := Parse("x", v)
		if err == nil && (b.Addr == "" || strings.ContainsAny(b.Addr+b.Check.Path, " \r\n\t")) {
			t.Fatalf("%q became %+v", v, b)
		}
	})
}

func TestPickDoesNotAllocate(t *testing.T) {
	s := NewSet(Config{})
	s.Update(parseBackends("a:1", "b:1"))
	for _, m := range s.Servers() {
		m.machine.Check(true)
		m.updateState("test")
	}
	if n := testing.AllocsPerRun(100, func() {
		var tried Tried
		m, err := s.Acquire(t.Context(), &Want{Tried: tried})
		if err != nil {
			t.Fatal(err)
		}
		s.Release(m)
	}); n > 1 {
		t.Errorf("%v allocations", n)
	}
	s.Close()
}

// TestEmptyBeforeTheFirstList: a Set is not reported as empty before its list is known.
func TestEmptyBeforeTheFirstList(t *testing.T) {
	withFakeTimeSet(t, Config{}, func(t *testing.T, s *Set, _ *fakeNetwork) {
		if s.Empty() || s.Settled() {
			t.Error("empty, or settled, before any list was read")
		}
		s.Update(nil)
		if !s.Empty() {
			t.Error("not empty")
		}
		s.Update(parseBackends("a:1"))
		synctest.Wait()
		if s.Empty() || !s.Settled() {
			t.Error("empty or not settled, although the only backend has been checked")
		}
	})
}
