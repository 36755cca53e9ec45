package exchange

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// The proxy holds a short response back until it is complete, so that it can still retry the request
// if the backend dies. These tests drive a Machine through a fakeEngine. get and post are requests,
// and hello is a complete response with the body "hello". received returns what the client has got
// since the previous call.

// unfinished is hello without its last byte.
const unfinished = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nDate: d\r\n\r\nhell"

// TestShortResponseIsHeldBack: if the backend dies in the middle of a short response, the client
// gets the response of the next backend.
func TestShortResponseIsHeldBack(t *testing.T) {
	const early = "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n"
	head, _, _ := strings.Cut(hello, "hello")
	for name, pieces := range map[string][]string{
		"head": {head}, "half a body": {unfinished}, "pieces": {head[:20], head[20:], "he", "ll"}, "after early hints": {early + head, "hell"},
	} {
		w := newFakeEngine(t, nil).clientSends(get)
		for _, p := range pieces {
			w.backendSends(p)
		}
		hints := ""
		if strings.HasPrefix(pieces[0], early) {
			hints = early
		}
		if got := w.received(); got != hints {
			t.Errorf("%s: the client has got %q", name, got)
		}
		w.do(w.machine.BackendEnded)
		w.backendSends(hello)
		r := w.lastRecord()
		if got := w.received(); got != hello || r.End != EndOK || r.Retries != 1 || r.FailedCount != 1 || r.Failed[0].Failure != FailedCut {
			t.Errorf("%s: %q, %+v", name, got, r)
		}
		first, second := w.conns[0].server, w.conns[1].server
		if first == second || first.Truncated.Load() != 1 || first.Deaths.Load() != 0 || !w.conns[1].kept {
			t.Errorf("%s: sent to %s and %s", name, first.Name(), second.Name())
		}
	}
}

// TestHeldBackResponseIsPassedOn: the client gets a held-back response once it is complete, after a
// short time, or if no retry is possible.
func TestHeldBackResponseIsPassedOn(t *testing.T) {
	w := newFakeEngine(t, nil).clientSends(get).backendSends(unfinished).advance(maxHoldBackTime - time.Millisecond)
	if got := w.received(); got != "" {
		t.Errorf("early: %q", got)
	}
	if got := w.backendSends("o").received(); got != hello || w.ended != Idle || !w.conns[0].kept {
		t.Errorf("complete: %q", got)
	}
	w = newFakeEngine(t, nil).clientSends(get).backendSends(unfinished).advance(maxHoldBackTime)
	if got := w.received(); got != unfinished {
		t.Errorf("late: %q", got)
	}
	if got := w.backendSends("o").received(); got != "o" || w.ended != Idle || w.lastRecord().Done.Sub(w.lastRecord().Responded) != maxHoldBackTime {
		t.Errorf("its rest: %q, %+v", got, w.lastRecord())
	}
	for name, budget := range map[string]*RetryBudget{"no budget": NewRetryBudget(0, 0), "died again": nil} {
		w := newFakeEngine(t, func(c *Config) { c.Budget = budget }).clientSends(get).backendSends(unfinished)
		w.do(w.machine.BackendFailed)
		if budget == nil {
			w.backendSends(unfinished)
			w.do(w.machine.BackendFailed)
		}
		if got := w.received(); got != unfinished || w.ended != Close || w.lastRecord().End != EndTruncated {
			t.Errorf("%s: %q, %+v", name, got, w.lastRecord())
		}
	}
}

// TestResponseIsNotHeldBack: long responses, streams, and responses to requests that cannot be
// retried reach the client at once.
func TestResponseIsNotHeldBack(t *testing.T) {
	const ok = "HTTP/1.1 200 OK\r\nDate: d\r\n"
	for _, c := range []struct{ name, request, response string }{
		{"long", get, fmt.Sprintf("%sContent-Length: %d\r\n\r\nabc", ok, maxHeldBackSize)},
		{"POST", post, ok + "Content-Length: 9\r\n\r\nabc"},
		{"chunked", get, ok + "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n"},
		{"until the end of the connection", get, ok + "\r\nabc"},
		{"to HTTP/1.0", "GET / HTTP/1.0\r\n\r\n", ok + "\r\nabc"},
		{"event stream", get, ok + "Content-Type: text/event-stream\r\nContent-Length: 900\r\n\r\nabc"},
		{"HEAD", "HEAD / HTTP/1.1\r\nHost: h\r\n\r\n", ok + "Content-Length: 9\r\n\r\n"},
		{"before the request is complete", strings.Replace(post[:len(post)-1], "POST", "PUT", 1), ok + "Content-Length: 9\r\n\r\nabc"},
	} {
		w := newFakeEngine(t, nil).clientSends(c.request).backendSends(c.response)
		got := w.received()
		bodyDiffers := strings.HasSuffix(c.response, "abc") != strings.Contains(got, "abc")
		if statusOf(got) != "200" || (bodyDiffers && c.name != "chunked") {
			t.Errorf("%s: %q", c.name, got)
		}
		w.forceClose()
	}
}
