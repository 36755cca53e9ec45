package exchange

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pingd/proxy/upstream"
)

// These tests drive a Machine through a fakeEngine. get and post are requests, hello is a complete
// response, and unfinished is hello without its last byte. clientRoom and backendRoom are the bytes
// that each side still accepts, so a small value makes that side slow.

// moments are the states in which a request is interrupted. The proxy holds back a short incomplete
// response for up to maxHoldBackTime, so the client gets its beginning only after that time.
var moments = []struct {
	name  string
	reach func(w *fakeEngine)
}{
	{"reading", func(w *fakeEngine) { w.clientSends(get[:10]) }},
	{"queued", func(w *fakeEngine) { w.mustQueue = true; w.clientSends(post) }},
	{"connecting", func(w *fakeEngine) { w.connectPending = true; w.clientSends(post) }},
	{"pausing", func(w *fakeEngine) { w.backends = w.backends[:1]; w.refusals = 2; w.clientSends(post) }},
	{"uploading", func(w *fakeEngine) { w.clientSends(post[:len(post)-1]) }},
	{"uploading to a slow backend", func(w *fakeEngine) { w.backendRoom = 20; w.clientSends(post[:len(post)-1]) }},
	{"waiting", func(w *fakeEngine) { w.clientSends(get) }},
	{"waiting with a POST", func(w *fakeEngine) { w.clientSends(post) }},
	{"partial response headers", func(w *fakeEngine) { w.clientSends(get).backendSends(hello[:20]) }},
	{"after a 103", func(w *fakeEngine) { w.clientSends(get).backendSends("HTTP/1.1 103 E\r\n\r\n") }},
	{"response held back", func(w *fakeEngine) { w.clientSends(get).backendSends(unfinished) }},
	{"response body", func(w *fakeEngine) { w.clientSends(get).backendSends(unfinished).advance(maxHoldBackTime) }},
	{"chunked response", func(w *fakeEngine) {
		w.clientSends(get).backendSends("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhel")
	}},
	{"response until close", func(w *fakeEngine) { w.clientSends(get).backendSends("HTTP/1.1 200 OK\r\n\r\nhel") }},
	{"response until close to 1.0", func(w *fakeEngine) {
		w.clientSends("GET / HTTP/1.0\r\n\r\n").backendSends("HTTP/1.1 200 OK\r\n\r\nhel")
	}},
	{"early response body", func(w *fakeEngine) { w.clientSends(post[:len(post)-1]).backendSends(unfinished) }},
	{"response body to a slow client", func(w *fakeEngine) {
		w.clientSends(get)
		w.clientRoom = 20
		w.backendSends(unfinished).advance(maxHoldBackTime)
	}},
	{"full response to a slow client", func(w *fakeEngine) { w.clientSends(get); w.clientRoom = 20; w.backendSends(hello) }},
	{"lingering", func(w *fakeEngine) { w.clientSends("bad\r\n\r\n") }},
}

// interruptions are the events that interrupt it.
var interruptions = []struct {
	name   string
	happen func(w *fakeEngine)
}{
	{"client ends", func(w *fakeEngine) { w.do(w.machine.ClientEnded) }},
	{"client gone", func(w *fakeEngine) { w.do(w.machine.ClientFailed) }},
	{"backend ends", func(w *fakeEngine) {
		if w.current != nil {
			w.do(w.machine.BackendEnded)
		}
	}},
	{"backend gone", func(w *fakeEngine) {
		if w.current != nil {
			w.do(w.machine.BackendFailed)
		}
	}},
	{"backend gone, then client", func(w *fakeEngine) {
		w.connectPending = true // a second attempt gets no connection
		if w.current != nil {
			w.do(w.machine.BackendFailed)
		}
		w.do(w.machine.ClientFailed)
	}},
	{"client gone, then backend", func(w *fakeEngine) {
		w.do(w.machine.ClientFailed)
		w.do(w.machine.BackendFailed) // must have no effect
	}},
	{"timeout", func(w *fakeEngine) { w.advance(w.machine.Deadline().Sub(w.env.Now)) }},
	{"cut", func(w *fakeEngine) { w.do(w.machine.Cut) }},
}

// TestInterruptions combines every moment with every interruption. Each line of the result has the
// last status that the client received, what happens to the connection ("goes on" if the request is
// still waiting), and the record of the last request. The expected lines are in outcomes_test.go.
func TestInterruptions(t *testing.T) {
	var got strings.Builder
	for _, moment := range moments {
		for _, interruption := range interruptions {
			w := newFakeEngine(t, nil)
			moment.reach(w)
			interruption.happen(w)
			fmt.Fprintf(&got, "%-32s %-25s %s\n", moment.name, interruption.name, w.outcome())
			w.forceClose()
		}
	}
	if diff := diffLines(outcomes, got.String()); diff != "" {
		t.Errorf("outcomes differ:\n%s", diff)
	}
}

// outcome returns the last three columns of a line of TestInterruptions.
func (w *fakeEngine) outcome() string {
	end := map[Actions]string{0: "goes on", Idle: "kept", Close: "closed", Abort: "reset"}[w.ended]
	if w.halfClosed && w.ended == 0 {
		end = "lingers"
	}
	record := "-"
	if len(w.records) > 0 {
		record = fmt.Sprintf("%d %s", w.lastRecord().Status, w.lastRecord().End)
	}
	return fmt.Sprintf("%-4s %-8s %s", statusOf(w.client.String()), end, record)
}

// forceClose ends a connection in any state, as an engine that stops does.
func (w *fakeEngine) forceClose() {
	w.clientRoom, w.mustQueue = -1, false
	if w.ended == 0 {
		w.do(w.machine.Cut)
	}
	if w.ended == 0 || w.holdsSlot || w.current != nil {
		w.t.Errorf("the connection or the slot is still held in stage %d: %+v", w.machine.stage, w)
	}
}

// diffLines returns the lines in which want and got differ, or "" if there are none.
func diffLines(want, got string) string {
	a, b := strings.Split(strings.TrimSpace(want), "\n"), strings.Split(strings.TrimSpace(got), "\n")
	var d strings.Builder
	for i := range max(len(a), len(b)) {
		var x, y string
		if i < len(a) {
			x = a[i]
		}
		if i < len(b) {
			y = b[i]
		}
		if x != y {
			fmt.Fprintf(&d, "want %s\n got %s\n", x, y)
		}
	}
	return d.String()
}

// TestClientGoneWhileWriting: a write to the client fails.
func TestClientGoneWhileWriting(t *testing.T) {
	for _, request := range []string{get, post, "bad\r\n\r\n"} {
		w := newFakeEngine(t, nil)
		w.clientGone = true
		w.clientSends(request)
		if w.current != nil {
			w.backendSends(hello)
		}
		if w.ended != Close || len(w.records) != 1 {
			t.Errorf("%q: ended %b, %d records", request, w.ended, len(w.records))
		}
	}
}

// TestResponseAfterFailedWrite: if a backend responds and closes before it has read the complete
// request, the client gets the response.
func TestResponseAfterFailedWrite(t *testing.T) {
	const refusal = "HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\nDate: d\r\n\r\nbig"
	for _, c := range []struct {
		name, response, status string
	}{{"complete response", refusal, "413"}, {"none", "", "502"}, {"half", refusal[:20], "502"}} {
		w := newFakeEngine(t, nil)
		w.backendWritesFail = true
		w.clientSends(post[:len(post)-1])
		if w.machine.WantClient() {
			t.Error("still reads from the client after a failed write to the backend")
		}
		if c.response != "" {
			w.backendSends(c.response)
		}
		if w.current != nil {
			w.do(w.machine.BackendFailed)
		}
		got := w.received()
		if statusOf(got) != c.status || !strings.Contains(got, "Connection: close\r\n") || !w.halfClosed {
			t.Errorf("%s: %q", c.name, got)
		}
		if len(w.conns) != 1 || w.conns[0].kept {
			t.Errorf("%s: %d connections, kept: %v", c.name, len(w.conns), w.conns[0].kept)
		}
	}
}

// TestLingering: after rejecting a request, the proxy discards the client's input for a while, so
// that a reset cannot destroy the response. Each case ends that wait in another way.
func TestLingering(t *testing.T) {
	for _, c := range []struct {
		name  string
		until func(w *fakeEngine)
	}{
		{"client ends", func(w *fakeEngine) { w.clientSends("more"); w.do(w.machine.ClientEnded) }},
		{"client gone", func(w *fakeEngine) { w.do(w.machine.ClientFailed) }},
		{"too much", func(w *fakeEngine) {
			for range lingerBytes/4096 + 1 {
				w.clientSends(strings.Repeat("x", 4096))
			}
		}},
		{"too long", func(w *fakeEngine) { w.advance(lingerTime) }},
	} {
		w := newFakeEngine(t, nil).clientSends("bad\r\n\r\n")
		if !w.halfClosed || w.ended != 0 || !w.machine.WantClient() {
			t.Fatalf("%s: does not linger", c.name)
		}
		c.until(w)
		if w.ended != Close {
			t.Errorf("%s: ended %b", c.name, w.ended)
		}
	}
	// There is no lingering if the client asked to close and has sent nothing more.
	w := newFakeEngine(t, nil).clientSends("GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n").backendSends(hello)
	if w.halfClosed || w.ended != Close {
		t.Errorf("ended %b", w.ended)
	}
}

// TestClientTooSlow checks which clients are evicted while the Gate is crowded, and when.
func TestClientTooSlow(t *testing.T) {
	// The time after which a client is too slow, by moment. In the other moments it never is.
	want := map[string]time.Duration{
		"reading": CrowdedIdleTimeout, "lingering": CrowdedIdleTimeout, "uploading": crowdedBodyGrace, "response body to a slow client": crowdedBodyGrace,
		"full response to a slow client": crowdedBodyGrace,
	}
	for _, moment := range moments {
		w := newFakeEngine(t, nil)
		moment.reach(w)
		for _, d := range []time.Duration{0, CrowdedIdleTimeout, 100 * time.Millisecond, crowdedBodyGrace, time.Second} {
			w.env.Now = w.env.Now.After(d)
			after := w.env.Now.Sub(w.machine.Record.Start)
			limit, evictable := want[moment.name]
			if got := w.machine.ClientTooSlow(); w.ended == 0 && got != (evictable && after > limit) {
				t.Errorf("%s: %v after %v", moment.name, got, after)
			}
		}
		w.forceClose()
	}
	// A client on a slow link is not evicted.
	w := newFakeEngine(t, nil).clientSends("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 100000\r\n\r\n")
	for range 20 {
		w.advance(time.Second).clientSends(strings.Repeat("x", 1000))
		if w.machine.ClientTooSlow() {
			t.Fatal("a slow but steady upload is evicted")
		}
	}
	w.forceClose()
}

// TestTimeouts checks which timeout applies in which state.
func TestTimeouts(t *testing.T) {
	for name, want := range map[string]time.Duration{
		"reading": 10 * time.Second, "queued": 5 * time.Second, "connecting": 5 * time.Second, "pausing": 125 * time.Millisecond,
		"uploading": 30 * time.Second, "waiting": 30 * time.Second, "response held back": maxHoldBackTime, "response body": time.Hour, "response body to a slow client": 30 * time.Second,
		"early response body": 30 * time.Second, "lingering": lingerTime,
	} {
		for _, moment := range moments {
			if moment.name != name {
				continue
			}
			w := newFakeEngine(t, nil)
			moment.reach(w)
			if got := w.machine.Deadline().Sub(w.env.Now); got != want {
				t.Errorf("%s: %v, want %v", name, got, want)
			}
			w.forceClose()
		}
	}
	// Progress of a body restarts the timeout, but progress of the headers does not.
	w := newFakeEngine(t, nil).clientSends(post[:len(post)-2]).advance(20 * time.Second).clientSends("b")
	if got := w.machine.Deadline().Sub(w.env.Now); got != 30*time.Second {
		t.Errorf("after a piece of the body: %v", got)
	}
	w = newFakeEngine(t, nil).clientSends(get[:5]).advance(9 * time.Second).clientSends(get[5:6])
	if got := w.machine.Deadline().Sub(w.env.Now); got != time.Second {
		t.Errorf("after a piece of the headers: %v", got)
	}
	// The response timeout starts when the backend has the complete request, and a 103 does not end
	// it.
	w = newFakeEngine(t, nil).clientSends(post[:len(post)-1]).advance(20 * time.Second).clientSends("c").advance(10 * time.Second)
	w.backendSends("HTTP/1.1 103 E\r\n\r\n")
	if got := w.machine.Deadline().Sub(w.env.Now); got != 20*time.Second {
		t.Errorf("after a 103: %v", got)
	}
}

// TestTimeoutsOfARoute: a route's timeouts override the global timeouts.
func TestTimeoutsOfARoute(t *testing.T) {
	var set *upstream.Set
	rules := &Rules{ResponseTimeout: time.Minute, SilenceTimeout: 2 * time.Minute}
	w := newFakeEngine(t, func(c *Config) {
		c.Router = routerFunc(func(_ *Query, p *Plan) { p.Set, p.Rules = set, rules })
	})
	set = w.set
	w.clientSends(get)
	if got := w.machine.Deadline().Sub(w.env.Now); got != time.Minute {
		t.Errorf("waiting: %v", got)
	}
	w.backendSends(unfinished).advance(maxHoldBackTime)
	if got := w.machine.Deadline().Sub(w.env.Now); got != 2*time.Minute {
		t.Errorf("response body: %v", got)
	}
	w.forceClose()
}
