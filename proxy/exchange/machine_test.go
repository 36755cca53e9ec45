package exchange

import (
	"strings"
	"testing"
	"time"
)

// These tests drive a Machine through a fakeEngine, which has three backends unless a test names its
// own. get and post are requests, and hello is a complete response. w.do delivers an event and
// performs the resulting actions. w.conns lists the backend connections in the order of their opening.
// w.ended is the action that ended the request, or 0 while the request is in progress.
// clientRoom and backendRoom are the numbers of bytes that the two sides accept.

// TestGet: requests on one client connection are forwarded with the proxy's headers, and recorded.
func TestGet(t *testing.T) {
	w := newFakeEngine(t, nil)
	for i := range 3 {
		w.clientSends(get).backendSends(hello)
		if got := w.received(); got != hello {
			t.Fatalf("request %d: %q", i, got)
		}
		if r := w.lastRecord(); r.Status != 200 || r.End != EndOK || r.Out != 5 || string(r.Target) != "/x" || string(r.Host) != "h" || string(r.Method) != "GET" {
			t.Errorf("recorded %+v", r)
		}
		if w.ended != Idle {
			t.Fatalf("ended with %b", w.ended)
		}
	}
	want := "GET /x HTTP/1.1\r\nHost: h\r\nX-Forwarded-For: 192.0.2.1\r\nX-Forwarded-Proto: http\r\nX-Forwarded-Host: h\r\nVia: 1.1 p\r\n\r\n"
	if got := w.sentToBackend(0); got != want {
		t.Errorf("the backend received %q", got)
	}
}

// TestByteByByte sends everything byte by byte: the result must not depend on how the network splits the data.
func TestByteByByte(t *testing.T) {
	whole, parts := newFakeEngine(t, nil), newFakeEngine(t, nil)
	const response = "HTTP/1.1 103 E\r\nLink: x\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nDate: d\r\n\r\n3\r\nabc\r\n0\r\nT: v\r\n\r\n"
	whole.clientSends(post).backendSends(response)
	for i := range len(post) {
		parts.clientSends(post[i : i+1])
	}
	for i := range len(response) {
		parts.backendSends(response[i : i+1])
	}
	if a, b := whole.received(), parts.received(); a != b || a != response {
		t.Errorf("whole %q\nparts %q", a, b)
	}
	if a, b := whole.sentToBackend(0), parts.sentToBackend(0); a != b {
		t.Errorf("whole %q\nparts %q", a, b)
	}
	if a, b := whole.lastRecord(), parts.lastRecord(); a.In != 3 || b.In != 3 || a.Out != b.Out {
		t.Errorf("recorded %d %d, %d %d", a.In, b.In, a.Out, b.Out)
	}
}

// TestSlowClient: the client gets the same bytes, however few it reads at a time.
func TestSlowClient(t *testing.T) {
	body := strings.Repeat("0123456789abcdef", 4<<10)
	for _, response := range []string{
		hello,
		"HTTP/1.1 200 OK\r\nContent-Length: 65536\r\nDate: d\r\n\r\n" + body,
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nDate: d\r\n\r\n10000\r\n" + body + "\r\n0\r\n\r\n",
	} {
		w := newFakeEngine(t, nil)
		w.clientSends(get)
		w.clientRoom = 0
		for rest := response; rest != ""; {
			if w.machine.WantBackend() {
				n := min(len(rest), 50_000)
				part := rest[:n]
				rest = rest[n:]
				w.backendSends(part)
				continue
			}
			w.clientRoom = 777
			w.do(func() { w.writeClient() })
		}
		for w.ended == 0 {
			w.clientRoom = 777
			w.do(func() { w.writeClient() })
		}
		if got := w.received(); got != response {
			t.Errorf("%d bytes became %d", len(response), len(got))
		}
	}
}

// TestSlowBackend: the backend gets the same bytes, however few it reads at a time.
func TestSlowBackend(t *testing.T) {
	body := strings.Repeat("0123456789abcdef", 4<<10)
	w := newFakeEngine(t, nil)
	w.backendRoom = 10
	w.clientSends("PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 65536\r\n\r\n" + body[:30_000])
	for rest := body[30_000:]; ; {
		if w.machine.WantClient() && rest != "" {
			n := min(len(rest), 10_000)
			part := rest[:n]
			rest = rest[n:]
			w.clientSends(part)
			continue
		}
		w.backendRoom = 3_000
		w.do(func() { w.writeBackend() })
		if rest == "" && w.machine.toBackend.size() == 0 {
			break
		}
	}
	w.backendSends(hello)
	if got := w.sentToBackend(0); !strings.HasSuffix(got, "\r\n\r\n"+body) {
		t.Errorf("%d bytes", len(got))
	}
	if w.received() != hello || w.lastRecord().In != 65536 {
		t.Errorf("%+v", w.lastRecord())
	}
}

// TestPipelined: requests that a client sends without waiting are served in order, even if the last
// is incomplete.
func TestPipelined(t *testing.T) {
	w := newFakeEngine(t, nil)
	w.clientSends(get + post + get[:10])
	w.backendSends(hello).backendSends(hello)
	if got := w.received(); got != hello+hello {
		t.Errorf("%q", got)
	}
	if w.ended != 0 || len(w.records) != 2 {
		t.Fatalf("ended %b after %d", w.ended, len(w.records))
	}
	w.clientSends(get[10:]).backendSends(hello)
	if w.received() != hello || w.ended != Idle {
		t.Errorf("ended %b", w.ended)
	}
}

// TestUpgradeSwitchesEngine: an event loop passes an upgrade request to the general engine, with
// all bytes after it. During a shutdown the request gets 503.
func TestUpgradeSwitchesEngine(t *testing.T) {
	const upgrade = "GET / HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nearly"
	w := newFakeEngine(t, nil).clientSends(get + upgrade).backendSends(hello)
	if w.ended != SwitchEngine || string(w.machine.Unread()) != upgrade {
		t.Errorf("ended %b with %q", w.ended, w.machine.Unread())
	}
	w = newFakeEngine(t, nil)
	w.env.Stopping = true
	w.clientSends(upgrade)
	if statusOf(w.received()) != "503" {
		t.Error("an upgrade begins while the proxy stops")
	}
}

// TestRetries checks which requests are retried after refused connections and after a backend has
// died.
func TestRetries(t *testing.T) {
	for _, c := range []struct {
		name, request, options string // options apply to all three backends
		refuse                 int    // connection attempts that are refused
		die                    bool   // the first backend dies without a response
		status                 string
		tries, retries         int // expected: established connections, and recorded retries
	}{
		{"refused once", post, "", 1, false, "200", 1, 1},
		{"refused twice", post, "", 2, false, "200", 1, 2},
		{"refused by all", post, "", 3, false, "503", 0, 2},
		{"GET dies", get, "", 0, true, "200", 2, 1},
		{"POST dies", post, "", 0, true, "502", 1, 0},
		{"GET dies, retry=connect", get, " retry=connect", 0, true, "502", 1, 0},
		{"PUT dies", strings.Replace(post, "POST", "PUT", 1), "", 0, true, "200", 2, 1},
		{"unknown method dies", strings.Replace(post, "POST", "LOCK", 1), "", 0, true, "502", 1, 0},
		{"GET refused, then dies", get, "", 1, true, "200", 2, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newFakeEngine(t, nil, "10.0.0.1:1"+c.options, "10.0.0.2:1"+c.options, "10.0.0.3:1"+c.options)
			w.refusals = c.refuse
			w.clientSends(c.request)
			if c.die {
				w.do(w.machine.BackendEnded)
			}
			if w.current != nil {
				w.backendSends(hello)
			}
			if got := statusOf(w.received()); got != c.status || len(w.conns) != c.tries || w.lastRecord().Retries != c.retries {
				t.Errorf("%s after %d tries, recorded %+v", got, len(w.conns), w.lastRecord())
			}
			if len(w.conns) == 2 && w.conns[0].server == w.conns[1].server {
				t.Error("retried on the backend that failed")
			}
		})
	}
}

// TestReplayOfABody: a request whose body fits into maxReplayBody (64 KiB) is saved, and is retried
// with the complete body. A request with a larger body is not retried.
func TestReplayOfABody(t *testing.T) {
	for _, c := range []struct {
		size   int
		status string
	}{{60_000, "200"}, {70_000, "502"}} {
		w := newFakeEngine(t, nil)
		w.clientSends("PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n")
		w.clientSends("f0000\r\n").clientSends(strings.Repeat("x", c.size)) // the beginning of a chunk of 0xf0000 bytes
		w.do(w.machine.BackendFailed)
		if c.status == "200" {
			if got := w.sentToBackend(1); strings.Count(got, "x") < c.size || got[:3] != "PUT" {
				t.Errorf("sent again as %.80q", got)
			}
			w.clientSends(strings.Repeat("x", 0xf0000-c.size) + "\r\n0\r\n\r\n").backendSends(hello)
		}
		if got := statusOf(w.received()); got != c.status {
			t.Errorf("%d bytes: %s", c.size, got)
		}
	}
}

// TestKeyedReplay: a request that a backend may have processed under a key is retried with the same
// key, on a backend that deduplicates by key.
func TestKeyedReplay(t *testing.T) {
	w := newFakeEngine(t, nil, "10.0.0.1:1 idempotency=key", "10.0.0.2:1", "10.0.0.3:1 idempotency=key")
	w.clientSends(get)
	w.do(w.machine.BackendEnded)
	w.backendSends(hello)
	key := func(i int) string {
		_, after, _ := strings.Cut(w.sentToBackend(i), "Idempotency-Key: ")
		k, _, _ := strings.Cut(after, "\r\n")
		return k
	}
	if key(0) == "" || key(0) != key(1) || !w.conns[1].server.Backend().Keyed {
		t.Errorf("keys %q and %q", key(0), key(1))
	}
	w.clientSends(get).backendSends(hello)
	if k := key(1)[strings.LastIndex(key(1), "-"):]; strings.Count(w.sentToBackend(1)+w.sentToBackend(0), k+"\r\n") > 2 {
		t.Errorf("the next request has the same key %s", k)
	}
}

// TestSameBackendAfterAPause: there is a pause before a retry on the backend that has just failed.
// The socket of a killed process accepts connections until all processes that share it are gone.
func TestSameBackendAfterAPause(t *testing.T) {
	const pause = 125 * time.Millisecond // Timeouts.RetryPause without jitter
	for _, c := range []struct {
		name   string
		fail   func(*fakeEngine)
		pauses int // pauses that follow fail, before the retry that succeeds
	}{
		{"refused", func(w *fakeEngine) { w.refusals = 2; w.clientSends(get) }, 2},
		{"ended", func(w *fakeEngine) { w.clientSends(get).do(w.machine.BackendEnded) }, 1},
		{"ended, then reset", func(w *fakeEngine) {
			w.clientSends(get).do(w.machine.BackendEnded)
			w.advance(pause).do(w.machine.BackendFailed)
		}, 1},
		{"ended, then reset twice", func(w *fakeEngine) {
			w.clientSends(get).do(w.machine.BackendEnded)
			w.advance(pause).do(w.machine.BackendFailed)
			w.advance(pause).do(w.machine.BackendFailed)
		}, 1},
		{"a kept connection ended", func(w *fakeEngine) {
			w.clientSends(get).backendSends(hello).received()
			w.clientSends(get).do(w.machine.BackendEnded)
		}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newFakeEngine(t, nil, "10.0.0.1:1")
			c.fail(w)
			for range c.pauses {
				if w.machine.stage != stageRetryPause || w.holdsSlot {
					t.Fatalf("stage %d, a slot held: %v", w.machine.stage, w.holdsSlot)
				}
				tried := len(w.conns)
				w.advance(pause - time.Millisecond)
				if len(w.conns) != tried {
					t.Error("no pause")
				}
				w.advance(time.Millisecond)
			}
			if w.current == nil {
				t.Fatalf("not retried: %q", w.received())
			}
			w.backendSends(hello)
			if w.received() != hello {
				t.Error("the client did not get the response")
			}
		})
	}
}

// TestBackendsDieOneAfterTheOther: a request survives if the second backend is also killed before it
// has read the request. A request that backends have read is retried only once, because it may be
// what crashes them.
func TestBackendsDieOneAfterTheOther(t *testing.T) {
	for _, c := range []struct {
		name   string
		ends   []func(*Machine)
		status string
	}{
		{"unread", []func(*Machine){(*Machine).BackendEnded, (*Machine).BackendFailed}, "200"},
		{"read", []func(*Machine){(*Machine).BackendEnded, (*Machine).BackendEnded}, "502"},
	} {
		w := newFakeEngine(t, nil).clientSends(get)
		for _, end := range c.ends {
			w.do(func() { end(w.machine) })
		}
		if w.current != nil {
			w.backendSends(hello)
		}
		if got := statusOf(w.received()); got != c.status {
			t.Errorf("%s: %s", c.name, got)
		}
	}
}

// TestExhaustedBudgetPreventsRetry: with a budget of one retry, the first failed request is retried
// and the second is not.
func TestExhaustedBudgetPreventsRetry(t *testing.T) {
	w := newFakeEngine(t, func(c *Config) { c.Budget = NewRetryBudget(0 /* percent */, 1 /* floor */) })
	for _, want := range []string{"200", "502"} {
		w.clientSends(get)
		w.do(w.machine.BackendEnded)
		if w.current != nil {
			w.backendSends(hello)
		}
		if got := statusOf(w.received()); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// TestShutdownClosesConnection: a response during a shutdown announces the end of the connection.
func TestShutdownClosesConnection(t *testing.T) {
	w := newFakeEngine(t, nil).clientSends(get)
	w.env.Stopping = true
	w.backendSends(hello)
	if got := w.received(); !strings.Contains(got, "Connection: close\r\n") {
		t.Errorf("%q", got)
	}
	w.do(w.machine.ClientEnded)
	if w.ended != Close {
		t.Errorf("ended %b", w.ended)
	}
}

// TestUpgrade: an engine that supports tunnels gets the Tunnel action with the 101 response. Other
// engines get SwitchEngine.
func TestUpgrade(t *testing.T) {
	const request = "GET /x HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\n"
	const switched = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: chat\r\nConnection: Upgrade\r\n\r\n"
	w := newFakeEngine(t, nil)
	w.clientSends(request + "early")
	if w.ended != SwitchEngine || string(w.machine.Unread()) != request+"early" {
		t.Errorf("ended with %b, unread %q", w.ended, w.machine.Unread())
	}
	w = newFakeEngine(t, nil)
	w.env.AllFeatures = true
	w.clientSends(request + "early").backendSends(switched + "first")
	if got := w.received(); got != switched+"first" || !w.tunnel || string(w.machine.AfterRequest()) != "early" {
		t.Fatalf("got %q, tunnel %v, after the request %q", got, w.tunnel, w.machine.AfterRequest())
	}
	w.do(func() { w.machine.TunnelEnded(7 /* in */, 8 /* out */) })
	if r := w.lastRecord(); r.Status != 101 || r.End != EndTunnel || r.In != 7 || r.Out != 8 || w.ended != Close || w.conns[0].kept {
		t.Errorf("%+v, ended with %b", r, w.ended)
	}
	w = newFakeEngine(t, nil)
	w.env.AllFeatures, w.env.Stopping = true, true
	if got := w.clientSends(request).received(); statusOf(got) != "503" {
		t.Errorf("while the proxy stops: %q", got)
	}
	w = newFakeEngine(t, nil)
	w.env.AllFeatures = true
	if got := w.clientSends(request).backendSends(hello).received(); got != hello || w.ended != Idle {
		t.Errorf("refused by the backend: %q, ended with %b", got, w.ended)
	}
}

// TestOutCountsWhatWasSent: the part of a body that was not written to the client is not counted.
// The machine holds a short response back until it is complete, so the test lets maxHoldBackTime
// pass.
func TestOutCountsWhatWasSent(t *testing.T) {
	const head = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\nDate: d\r\n\r\n"
	for _, c := range []struct {
		room int   // bytes that the client accepts before it fails
		out  int64 // the expected Record.Out
	}{{0, 0}, {len(head) - 1, 0}, {len(head), 0}, {len(head) + 2, 2}, {len(head) + 5, 5}} {
		w := newFakeEngine(t, nil)
		w.clientSends(get)
		w.clientRoom = c.room
		w.backendSends(head + "12345").advance(maxHoldBackTime)
		w.do(w.machine.ClientFailed)
		if r := w.lastRecord(); r.Out != c.out || r.End != EndClientGone {
			t.Errorf("%d bytes taken: recorded %d, %s", c.room, r.Out, r.End)
		}
	}
}

// TestUnfinishedResponseCounts: a response counts for the backend even if the client leaves before
// its end.
func TestUnfinishedResponseCounts(t *testing.T) {
	for name, leave := range map[string]func(*Machine){"client gone": (*Machine).ClientFailed, "cut": (*Machine).Cut} {
		w := newFakeEngine(t, nil, "10.0.0.1:80")
		w.clientSends(get).backendSends("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n12345").advance(maxHoldBackTime)
		w.do(func() { leave(w.machine) })
		if n := w.backends[0].Responses[2].Load(); n != 1 {
			t.Errorf("%s: counted %d times", name, n)
		}
	}
}

// TestAbortSurvivesTheEndOfATunnel: if a shutdown aborts an upgraded connection, the client gets a
// reset even though the engine reports the end of the tunnel afterwards.
func TestAbortSurvivesTheEndOfATunnel(t *testing.T) {
	w := newFakeEngine(t, nil)
	w.env.AllFeatures = true
	w.clientSends("GET / HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\n")
	w.backendSends("HTTP/1.1 101 Switching Protocols\r\nUpgrade: chat\r\nConnection: Upgrade\r\n\r\n")
	w.do(func() {
		w.machine.Cut()
		w.machine.TunnelEnded(0, 0)
	})
	if w.ended != Abort {
		t.Errorf("ended with %b, want Abort", w.ended)
	}
}
