package conformance

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
	"pingd/proxy/health"
	"pingd/proxy/upstream"
)

// load sends GETs from several clients until stop is called, which returns how many were sent and
// how many of them failed.
func load(e *env, clients int) (stop func() (total, failed int64)) {
	tr := &http.Transport{MaxIdleConnsPerHost: clients, DisableCompression: true, TLSClientConfig: trusting}
	url := "http://" + e.addr + "/"
	if e.secure {
		url = "https://" + e.addr + "/"
	}
	c := &http.Client{Transport: tr, Timeout: 20 * time.Second}
	var total, failed atomic.Int64
	var wg sync.WaitGroup
	end := make(chan struct{})
	for range clients {
		wg.Go(func() {
			for {
				select {
				case <-end:
					return
				default:
				}
				resp, err := c.Get(url)
				total.Add(1)
				if err != nil {
					failed.Add(1)
					e.t.Log(err)
					continue
				}
				b, err := io.ReadAll(resp.Body)
				_ = resp.Body.Close()
				if resp.StatusCode != 200 || err != nil || string(b) != "hello" {
					failed.Add(1)
					e.t.Log(resp.Status, string(b), err)
				}
			}
		})
	}
	return func() (int64, int64) {
		close(end)
		wg.Wait()
		tr.CloseIdleConnections()
		return total.Load(), failed.Load()
	}
}

// killable starts a backend. kill resets all its connections and closes its port.
func killable(t *testing.T) (addr string, kill func()) {
	ln, err := net.Listen("tcp", testkit.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var conns []*net.TCPConn
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			conns = append(conns, c.(*net.TCPConn))
			mu.Unlock()
			wg.Go(func() { defer c.Close(); replies(hello)(c, bufio.NewReader(c), 0) })
		}
	})
	kill = sync.OnceFunc(func() {
		_ = ln.Close()
		mu.Lock()
		for _, c := range conns {
			_ = c.SetLinger(0)
			_ = c.Close()
		}
		mu.Unlock()
		wg.Wait()
	})
	t.Cleanup(kill)
	return ln.Addr().String(), kill
}

func TestKilledBackendCostsNothing(t *testing.T) { alone(t, testKilledBackendCostsNothing) }

func testKilledBackendCostsNothing(t *testing.T, k engine) {
	a, kill := killable(t)
	b, _ := killable(t)
	c, _ := killable(t)
	e := k.start(t, nil, a, b, c)
	e.allUp(3)
	stop := load(e, 16)
	victim := e.set.Servers()[0]
	until(t, "load on every backend", func() bool { return victim.Requests.Load() > 200 })
	began := time.Now()
	kill()
	until(t, "the killed backend to be down", func() bool { return victim.State() != health.Up })
	out := time.Since(began)
	n := e.set.Servers()[1].Requests.Load()
	until(t, "more load on the rest", func() bool { return e.set.Servers()[1].Requests.Load() > n+300 })
	total, failed := stop()
	if failed > 0 {
		t.Errorf("%d of %d requests failed", failed, total)
	}
	t.Logf("down after %v, %d requests", out, total)
}

func TestMembershipUnderLoad(t *testing.T) { alone(t, testMembershipUnderLoad) }

func testMembershipUnderLoad(t *testing.T, k engine) {
	a, _ := killable(t)
	b, _ := killable(t)
	c, killC := killable(t)
	e := k.start(t, nil, a, b)
	e.allUp(2)
	stop := load(e, 8)
	for range 5 {
		began := time.Now()
		e.update(a, b, c)
		until(t, "the new backend to serve", func() bool {
			s := e.set.Servers()
			return len(s) == 3 && s[2].Responses[2].Load() > 10
		})
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the new backend served after %v", took)
		}
		gone := e.set.Servers()[2]
		e.update(a, b)
		until(t, "the removed backend to be idle", func() bool { return gone.View().Active == 0 })
		n := gone.Requests.Load()
		m := e.set.Servers()[0].Requests.Load()
		until(t, "more load", func() bool { return e.set.Servers()[0].Requests.Load() > m+50 })
		if gone.Requests.Load() != n || gone.View().Idle != 0 {
			t.Error("a removed backend got requests, or connections were kept")
		}
	}
	killC()
	total, failed := stop()
	if failed > 0 {
		t.Errorf("%d of %d requests failed", failed, total)
	}
}

func TestMaxConn(t *testing.T) { alone(t, testMaxConn) }

func testMaxConn(t *testing.T, k engine) {
	e := k.start(t, func(c *exchange.Config) { c.Gate = exchange.NewGate(1) }, backend(t, replies(hello)))
	first := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	first.head()
	second := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	if s := e.gate.Stats(); s.Connections != 1 || s.Peak != 1 {
		t.Errorf("%d connections", s.Connections)
	}
	_ = first.Close()
	if head := second.head(); status(head) != "200" {
		t.Error(head)
	}
}

// TestRequestDoesNotAllocate counts the allocations of the whole process for a request. The test's
// client and backend do not allocate.
func TestRequestDoesNotAllocate(t *testing.T) { alone(t, testRequestDoesNotAllocate) }

func testRequestDoesNotAllocate(t *testing.T, k engine) {
	rarely := func(c *upstream.Config) { c.Health.Interval = time.Hour } // a check allocates too
	e := k.startWith(t, rarely, func(c *exchange.Config) { c.Record = nil }, backend(t, func(c net.Conn, _ *bufio.Reader, _ int) {
		answer, buf := []byte(hello), make([]byte, 4096)
		_, _ = c.Write(answer)
		for {
			if _, err := c.Read(buf); err != nil {
				return
			}
			_, _ = c.Write(answer)
		}
	}))
	e.allUp(1)
	p := e.dial()
	request, buf := []byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n"), make([]byte, 4096)
	one := func() {
		_, _ = p.Write(request)
		n, err := p.Read(buf)
		if err != nil || !bytes.HasSuffix(buf[:n], []byte("hello")) {
			t.Fatalf("%q %v", buf[:n], err)
		}
	}
	one()
	// The race detector makes sync.Pool drop items at random, hence the margin.
	if n := testing.AllocsPerRun(50, one); n > 8 {
		t.Errorf("%v allocations per request", n)
	}
}
