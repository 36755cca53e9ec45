package conformance

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy/exchange"
	"pingd/proxy/health"
)

// traffic is a group of clients that send GETs until stop is called.
type traffic struct {
	e         *env
	transport *http.Transport
	sent      []atomic.Int64 // completed requests, by client
	failed    atomic.Int64
	end       context.CancelFunc
	wg        sync.WaitGroup
}

// startTraffic starts the given number of clients of the proxy e.
func startTraffic(e *env, clients int) *traffic {
	ctx, end := context.WithCancel(e.t.Context())
	l := &traffic{e: e, transport: simhttp.Transport(e.t), sent: make([]atomic.Int64, clients), end: end}
	l.transport.MaxIdleConnsPerHost, l.transport.DisableCompression = clients, true
	c := &http.Client{Transport: l.transport, Timeout: testkit.Patience}
	for i := range clients {
		l.wg.Go(func() {
			for ctx.Err() == nil {
				if err := getHello(c, e.url("/")); err != nil {
					l.failed.Add(1)
					e.t.Log(err)
					time.Sleep(time.Millisecond) // lets fake time advance
				}
				l.sent[i].Add(1)
			}
		})
	}
	e.t.Cleanup(l.wg.Wait)
	return l
}

// getHello sends a GET, and returns an error unless the response is 200 with the body "hello".
func getHello(c *http.Client, url string) error {
	resp, err := c.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if resp.StatusCode != 200 || err != nil || string(b) != "hello" {
		return errors.Join(fmt.Errorf("got %s %q", resp.Status, b), err)
	}
	return nil
}

// awaitRound waits until all requests that are in progress have ended.
func (l *traffic) awaitRound() {
	l.e.t.Helper()
	for i := range l.sent {
		before := l.sent[i].Load()
		testkit.Eventually(l.e.t, "the end of a request", func() bool { return l.sent[i].Load() > before })
	}
}

// stop ends the clients and checks that no request has failed.
func (l *traffic) stop() {
	l.e.t.Helper()
	l.end()
	l.wg.Wait()
	l.transport.CloseIdleConnections()
	if n := l.failed.Load(); n > 0 {
		l.e.t.Errorf("%d requests failed", n)
	}
}

// killable starts a backend. kill resets all its connections and closes its port.
func killable(t *testing.T) (addr string, kill func()) {
	var delay time.Duration
	if testkit.Simulated(t) {
		delay = 700 * time.Microsecond // fake time stands still while requests take no time
	}
	return killableBackend(t, listenReserved(t), func(c net.Conn, r *bufio.Reader, _ int) {
		for {
			if _, err := readHeaders(r); err != nil {
				return
			}
			time.Sleep(delay)
			_, _ = io.WriteString(c, hello)
		}
	})
}

// TestKilledBackendFailsNoRequest: no client notices that one of three backends is killed under
// load.
func TestKilledBackendFailsNoRequest(t *testing.T) {
	onBothEnginesSerially(t, testKilledBackendFailsNoRequest)
}

func testKilledBackendFailsNoRequest(t *testing.T, eng engine) {
	a, kill := killable(t)
	b, _ := killable(t)
	c, _ := killable(t)
	e := eng.start(t, nil, a, b, c)
	e.awaitBackendsUp(3)
	load := startTraffic(e, 16)
	victim := e.set.Servers()[0]
	testkit.Eventually(t, "load on every backend", func() bool { return victim.Requests.Load() > 200 })
	kill()
	testkit.Eventually(t, "the killed backend to be down", func() bool { return victim.State() != health.Up })
	n := e.set.Servers()[1].Requests.Load()
	testkit.Eventually(t, "more load on the rest", func() bool { return e.set.Servers()[1].Requests.Load() > n+300 })
	load.stop()
}

// TestMembershipUnderLoad adds and removes a backend repeatedly under load. The backend must get
// requests promptly, and none after its removal, and no request may fail.
func TestMembershipUnderLoad(t *testing.T) { onBothEnginesSerially(t, testMembershipUnderLoad) }

func testMembershipUnderLoad(t *testing.T, eng engine) {
	a, _ := killable(t)
	b, _ := killable(t)
	c, killC := killable(t)
	e := eng.start(t, nil, a, b)
	e.awaitBackendsUp(2)
	load := startTraffic(e, 8)
	for range 5 {
		began := time.Now()
		e.update(a, b, c)
		testkit.Eventually(t, "the new backend to serve", func() bool {
			s := e.set.Servers()
			return len(s) == 3 && s[2].Responses[2].Load() > 10
		})
		if took := time.Since(began); took > 100*time.Millisecond && testkit.Simulated(t) {
			t.Errorf("the new backend served after %v", took)
		}
		gone := e.set.Servers()[2]
		e.update(a, b)
		load.awaitRound() // an earlier request may have chosen the backend already
		testkit.Eventually(t, "the removed backend to have no connections", func() bool {
			v := gone.View()
			return v.Active == 0 && v.Idle == 0
		})
		n := gone.Requests.Load()
		m := e.set.Servers()[0].Requests.Load()
		testkit.Eventually(t, "more load", func() bool { return e.set.Servers()[0].Requests.Load() > m+50 })
		if gone.Requests.Load() != n || gone.View().Idle != 0 {
			t.Error("a removed backend got requests, or connections were kept")
		}
	}
	killC()
	load.stop()
}

// TestMaxConn: a client waits to be accepted while the Gate, which limits the number of clients, is
// full.
func TestMaxConn(t *testing.T) { onBothEnginesSerially(t, testMaxConn) }

func testMaxConn(t *testing.T, eng engine) {
	gate, open := closedGate(1) // one slot, which is taken until both clients have sent their requests
	e := eng.start(t, func(c *exchange.Config) { c.Gate = gate }, startBackend(t, replies(hello)))
	first := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	second := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	open()
	first.readHeaders()
	if testkit.Simulated(t) { // in real time the idle client may have lost its slot already
		synctest.Wait()
		if s := gate.Stats(); s.Connections != 1 || s.Accepted != 1 {
			t.Errorf("%d connections, %d accepted", s.Connections, s.Accepted)
		}
	}
	_ = first.Close()
	if head := second.readHeaders(); status(head) != "200" {
		t.Error(head)
	}
	if peak := gate.Stats().Peak; peak != 1 {
		t.Errorf("%d connections at once", peak)
	}
}
