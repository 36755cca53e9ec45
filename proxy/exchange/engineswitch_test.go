package exchange

import (
	"strings"
	"testing"

	"pingd/proxy/upstream"
)

// These tests drive a Machine through a fakeEngine that behaves like an event loop, so it cannot use
// a backend with proto=h2 or send-proxy. get is a plain GET request. w.do(w.machine.BackendEnded) makes
// the current backend close its connection without a response.

// neverSwitchingRouter is a Router that never asks for an engine switch, whatever the backends
// need.
type neverSwitchingRouter struct{ set *upstream.Set }

func (b neverSwitchingRouter) Route(_ *Query, p *Plan) { p.Set = b.set }

// TestEngineSwitchKeepsTheRequest: if the picked backend needs the general engine, that engine gets
// the complete request, even after another backend has failed.
func TestEngineSwitchKeepsTheRequest(t *testing.T) {
	const put = "PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n"
	for _, c := range []struct {
		name     string
		backends []string // picked in this order
		pieces   []string // the client's input, one read at a time
	}{
		{"first", []string{"10.0.0.1:1 proto=h2"}, []string{get}},
		{"first, pipelined", []string{"10.0.0.1:1 proto=h2"}, []string{get + get}},
		{"after a failure", []string{"10.0.0.1:1", "10.0.0.2:1 send-proxy=v2"}, []string{get}},
		{"after a failure, with half a body", []string{"10.0.0.1:1", "10.0.0.2:1 proto=h2"}, []string{put + "3\r\nabc\r\n", "2\r\nde\r\n", "1\r\nf"}},
		{"after a failure, with a body and the next request", []string{"10.0.0.1:1", "10.0.0.2:1 proto=h2"}, []string{put + "3\r\nabc\r\n", "2\r\nde\r\n", "0\r\n\r\n" + get}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newFakeEngine(t, func(e *Config) {}, c.backends...)
			w.env.Config.Router = neverSwitchingRouter{w.set}
			for _, p := range c.pieces {
				w.clientSends(p)
			}
			if len(c.backends) > 1 {
				w.do(w.machine.BackendEnded)
			}
			if w.ended != SwitchEngine || string(w.machine.Unread()) != strings.Join(c.pieces, "") {
				t.Errorf("ended %d with %q", w.ended, w.machine.Unread())
			}
			if w.holdsSlot {
				t.Error("the slot was not released")
			}
		})
	}
}

// TestGeneratedKeyPreventsEngineSwitch: a request that a backend may have processed under a
// generated key does not switch engines, because it would get another key and be processed twice.
func TestGeneratedKeyPreventsEngineSwitch(t *testing.T) {
	for _, c := range []struct {
		name, fields string
		switches     bool
	}{
		{"generated key", "", false},
		{"client's key", "Idempotency-Key: k\r\n", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newFakeEngine(t, nil, "10.0.0.1:1 idempotency=key", "10.0.0.2:1 idempotency=key proto=h2")
			w.env.Config.Router = neverSwitchingRouter{w.set}
			w.clientSends("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n" + c.fields + "\r\n")
			if !strings.Contains(w.sentToBackend(0 /* connection */), "Idempotency-Key: ") {
				t.Fatalf("the backend received %q", w.sentToBackend(0))
			}
			w.do(w.machine.BackendEnded)
			if got := w.ended == SwitchEngine; got != c.switches {
				t.Errorf("switched engines: %v, the client got %q", got, w.received())
			}
			if !c.switches && !strings.HasPrefix(w.received(), "HTTP/1.1 502 ") {
				t.Errorf("the client got %q", w.received())
			}
			if w.holdsSlot {
				t.Error("the slot was not released")
			}
		})
	}
}
