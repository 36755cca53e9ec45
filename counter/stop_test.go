package counter

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// fakeRegistrar is a Registrar that records its calls.
type fakeRegistrar struct {
	registered   chan struct{} // closed when Register was called
	removed      chan struct{} // closed when its context has ended
	leave        chan struct{} // if not nil, Register does not return until it is closed
	err          error         // Register returns it at once
	whenRemoving func()        // if not nil, called just before removed is closed
}

func newFakeRegistrar() *fakeRegistrar {
	return &fakeRegistrar{registered: make(chan struct{}), removed: make(chan struct{})}
}

func (r *fakeRegistrar) Register(ctx context.Context) error {
	close(r.registered)
	if r.err != nil {
		return r.err
	}
	<-ctx.Done()
	if r.whenRemoving != nil {
		r.whenRemoving()
	}
	close(r.removed)
	if r.leave != nil {
		<-r.leave
	}
	return nil
}

// Visits that arrive until the proxies have removed the counter succeed. sendGet returns a response
// as text such as "200 1": the status, the body, and "close" if the connection ends.
func TestStopFailsNoVisit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg, p := newFakeRegistrar(), newPipeListener()
		store := &memoryStore{before: func(context.Context, []string) error {
			time.Sleep(time.Millisecond)
			return nil
		}}
		c, stop, done := p.serve(t, Config{Registrar: reg, Store: store})
		<-reg.registered
		if !c.Status().(Status).Registered {
			t.Error("not registered while Register runs")
		}
		var closed atomic.Int64
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				// Like a proxy, keep sending until the removal is visible.
				conn := p.dial()
				defer func() { conn.Close() }()
				for {
					a, resp, err := sendGet(conn, "/")
					if err != nil || resp.StatusCode != 200 {
						t.Errorf("visit failed: %v %q", err, a)
						return
					}
					if resp.Close {
						closed.Add(1)
						conn.Close()
						conn = p.dial()
					}
					select {
					case <-reg.removed:
						return
					default:
					}
				}
			})
		}
		time.Sleep(time.Second)
		stop()
		wg.Wait()
		if n := closed.Load(); n == 0 {
			t.Error("no response had Connection: close")
		}
		// Requests after the deregistration are still served.
		late := p.dial()
		defer late.Close()
		if a, _, err := sendGet(late, "/"); !strings.HasPrefix(a, "200 ") || !strings.HasSuffix(a, " close") {
			t.Errorf("after the removal: %q %v", a, err)
		}
		check := p.dial()
		defer check.Close()
		if a, _, err := sendGet(check, "/healthz"); a != "503 draining close" {
			t.Errorf("healthz while draining: %q %v", a, err)
		}
		begin := time.Now()
		if err := <-done; err != nil || time.Since(begin) > c.cfg.Grace+time.Second {
			t.Errorf("Run: %v after %v", err, time.Since(begin))
		}
		select {
		case <-p.closed:
		default:
			t.Error("still listening after Run")
		}
		if st := c.Status().(Status); st.Registered || !st.Draining || st.Errors != 0 {
			t.Errorf("status %+v", st)
		}
	})
}

// A visit that is in flight when the counter stops gets its number.
func TestStopWaitsForVisitsInFlight(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store, begun, release := newHeldStore()
		c := startCounter(t, Config{Store: store, Grace: time.Millisecond})
		response := make(chan string, 1)
		go func() {
			_, body, err := c.try("GET", "/")
			response <- body + errText(err)
		}()
		testkit.Eventually(t, "the visit is in flight", func() bool { return begun.Load() == 1 })
		c.stop()
		testkit.Eventually(t, "the listener is closed", func() bool {
			conn, err := testkit.Dialer(t)(t.Context(), c.Addr().String())
			if err == nil {
				conn.Close()
			}
			return err != nil
		})
		close(release)
		if got := <-response; got != "1\n" {
			t.Errorf("visit in flight got %q", got)
		}
		if err := c.wait(); err != nil {
			t.Errorf("Run: %v", err)
		}
	})
}

func errText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Silent connections and a Registrar that hangs do not prevent the counter from stopping.
func TestStopIsBounded(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		reg := newFakeRegistrar()
		reg.leave = make(chan struct{})
		c := startCounter(t, Config{Registrar: reg, Grace: 20 * time.Millisecond, DrainTimeout: 300 * time.Millisecond})
		testkit.Dial(t, c.Addr().String()) // stays silent
		c.do("HEAD", "/")
		begin := time.Now()
		c.stop()
		<-reg.removed
		testkit.Eventually(t, "the port is free", func() bool {
			conn, err := testkit.Dialer(t)(t.Context(), c.Addr().String())
			if err == nil {
				conn.Close()
			}
			return err != nil
		})
		if took := time.Since(begin); took > 310*time.Millisecond { // DrainTimeout, and one pause of Eventually
			t.Errorf("stopping took %v", took)
		}
		close(reg.leave)
		if err := c.wait(); err != nil {
			t.Errorf("Run: %v", err)
		}
	})
}

// A connection that never sends anything delays the shutdown by Grace, not by the header timeout.
func TestSilentConnectionsAreClosedEarly(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := startCounter(t, Config{Grace: 20 * time.Millisecond})
		testkit.Dial(t, c.Addr().String()) // stays silent
		c.do("HEAD", "/")
		begin := time.Now()
		c.stop()
		if err := c.wait(); err != nil {
			t.Errorf("Run: %v", err)
		}
		// Grace without a visit, Grace for the silent connection, and at most one pause of shutdown.
		if took := time.Since(begin); took < 40*time.Millisecond || took > 90*time.Millisecond {
			t.Errorf("stopping took %v", took)
		}
	})
}

func TestRegistrarErrorStopsCounter(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		reg := newFakeRegistrar()
		reg.err = errors.New("wrong password")
		c := startCounter(t, Config{Registrar: reg, Grace: time.Millisecond})
		if err := c.wait(); !errors.Is(err, reg.err) {
			t.Errorf("Run: %v", err)
		}
	})
}

func TestListenerFailureStopsCounter(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := startCounter(t, Config{Grace: time.Millisecond})
		c.do("HEAD", "/")
		_ = c.Close()
		if err := c.wait(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Run: %v", err)
		}
	})
}

// A client that disconnects while its visit is in flight does not affect other clients.
func TestDisconnectDoesNotAffectOtherClients(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store, begun, release := newHeldStore()
		c := startCounter(t, Config{Store: store})
		gone := testkit.Dial(t, c.Addr().String())
		_, _ = io.WriteString(gone, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		testkit.Eventually(t, "its visit is in flight", func() bool { return begun.Load() == 1 })
		stays := make(chan string, 1)
		go func() {
			_, body, err := c.try("GET", "/")
			stays <- body + errText(err)
		}()
		testkit.Eventually(t, "the other one waits", func() bool { return c.batcher.size() == 1 })
		gone.Close()
		testkit.Eventually(t, "the disconnect is noticed", func() bool { return c.Status().(Status).Left == 1 })
		close(release)
		if got := <-stays; got != "2\n" {
			t.Errorf("the other client got %q", got)
		}
	})
}

// The response to a visit that timed out says whether the visit may have been counted.
func TestVisitTimeout(t *testing.T) {
	var release chan struct{} // must be created in fake time
	store := &memoryStore{before: func(context.Context, []string) error { <-release; return nil }}
	runInFakeTime(t, Config{Store: store, VisitTimeout: time.Second, MaxWaiting: 1}, func(t *testing.T, p *pipeListener, c *Counter, _ func()) {
		release = make(chan struct{})
		visit := func() chan string {
			ch := make(chan string, 1)
			go func() {
				conn := p.dial()
				defer conn.Close()
				begin := time.Now()
				a, resp, err := sendGet(conn, "/")
				if err != nil || resp.Header.Get("Retry-After") != "1" || !withinSweepDelay(time.Since(begin), time.Second) {
					t.Errorf("%q, %v after %v", a, err, time.Since(begin))
				}
				ch <- a
			}()
			synctest.Wait()
			return ch
		}
		sent := visit()
		if n := c.batcher.size(); n != 0 {
			t.Errorf("%d visits are waiting, want none: the first is in flight", n)
		}
		waiting := visit()
		if n := c.batcher.size(); n != 1 {
			t.Errorf("%d visits are waiting, want only the second", n)
		}
		conn := p.dial()
		defer conn.Close()
		if a, _, err := sendGet(conn, "/"); a != "503 "+strings.TrimSpace(textFull) {
			t.Errorf("beyond the limit: %q, %v", a, err)
		}
		if a := <-sent; a != "503 "+strings.TrimSpace(textUncertain) {
			t.Errorf("visit that was sent: %q", a)
		}
		if a := <-waiting; a != "503 "+strings.TrimSpace(textNotCounted) {
			t.Errorf("visit that was not sent: %q", a)
		}
		close(release)
	})
}

// Malformed and oversized requests only end their own connection.
func TestBadInput(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := startCounter(t, Config{})
		for _, tc := range []struct{ name, send, want string }{
			{"garbage", "\x00\x01\x02 nonsense\r\n\r\n", "400"},
			{"no host", "GET / HTTP/1.1\r\n\r\n", "400"},
			{"huge header", "GET / HTTP/1.1\r\nHost: x\r\nA: " + strings.Repeat("a", 64<<10) + "\r\n\r\n", "431"},
			{"wrong version", "GET / HTTP/9.1\r\nHost: x\r\n\r\n", "505"},
			{"a header with a control character", "GET / HTTP/1.1\r\nHost: x\r\nIdempotency-Key: a\x01\r\n\r\n", "400"},
		} {
			conn := testkit.Dial(t, c.Addr().String())
			_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
			go io.WriteString(conn, tc.send)
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Errorf("%s: %v", tc.name, err)
			} else if !strings.HasPrefix(resp.Status, tc.want) {
				t.Errorf("%s: %s, want %s", tc.name, resp.Status, tc.want)
			}
			conn.Close()
		}
		if _, body := c.do("GET", "/"); body != "1\n" {
			t.Errorf("after the garbage: %q", body)
		}
	})
}
