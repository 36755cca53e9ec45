package exchange

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"testing"
	"time"

	"pingd/proxy/compress"
	"pingd/proxy/http1"
)

// FuzzMachine plays random events on a connection; program encodes their order and sizes. The
// machine must always finish, free everything, and either respond to the requests in order or
// close. A backend connection must carry only complete requests, each after the response to the
// previous request. Only its last request may be truncated.
func FuzzMachine(f *testing.F) {
	const chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"
	requests := []string{
		get,
		post,
		get + post + get,
		"PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n" + get,
		"GET / HTTP/1.0\r\n\r\n",
		"GET /o HTTP/1.1\r\nHost: h\r\n\r\n" + "POST /t HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\nabc" + get,
		get + "GET /h HTTP/1.1\r\nHost: h\r\n\r\n",
	}
	// Each seed has the client's bytes, the backend's bytes and a program; see player.step. For example,
	// 0x0f makes the client send up to 226 bytes, and 0x1f does the same for the backend.
	for _, in := range requests {
		for _, out := range []string{hello, chunked, hello + chunked, "HTTP/1.1 103 E\r\n\r\n" + hello, "HTTP/1.1 200 OK\r\n\r\nx", "HTTP/1.0 204\r\n\r\n", "nonsense"} {
			f.Add([]byte(in), []byte(out), []byte{0x0f, 0x1f, 0x0f, 0x1f, 0x0f, 0x1f, 0x62, 0x71, 0x1f})
			f.Add([]byte(in), []byte(out), []byte{0x01, 0x11, 0x81, 0x92, 0xa3, 0x21, 0x31, 0x41, 0x51, 0x0f, 0x1f, 0xc0, 0xd0, 0x1f})
		}
	}
	upgrade := []byte("GET / HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\nfirst")
	switched := []byte("HTTP/1.1 101 Switching Protocols\r\nUpgrade: chat\r\nConnection: Upgrade\r\n\r\nsecond")
	f.Add(upgrade, switched, []byte{0x0f, 0x0f, 0x0f, 0x1f, 0x1f, 0x1f})
	f.Add(upgrade, switched, []byte{0x0f, 0x0f, 0x0f, 0x1f, 0x1f, 0x1f, 0x1f})
	acceptsGzip := []byte("GET / HTTP/1.1\r\nHost: h\r\nAccept-Encoding: gzip\r\n\r\n")
	html := "HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n"
	for _, out := range []string{html + "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\nT: x\r\n\r\n", html + "\r\nabc", html + "Transfer-Encoding: chunked\r\n\r\nzz"} {
		f.Add(acceptsGzip, []byte(out), []byte{0x0f, 0x0f, 0x1f, 0x1f, 0x1f, 0x1f, 0x60})
		f.Add(acceptsGzip, []byte(out), []byte{0x0f, 0x0f, 0x1f, 0x1a, 0x13, 0x1f, 0x70})
	}
	gzip, err := compress.New(compress.Options{})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, client, backend, program []byte) {
		if len(client) > 4096 || len(backend) > 4096 || len(program) > 256 {
			return
		}
		w := newFakeEngine(t, enableRouting, "10.0.0.1:1", "10.0.0.2:1 idempotency=key", "10.0.0.3:1 retry=connect")
		p := player{fakeEngine: w, clientRest: client, backendRest: backend}
		w.env.AllFeatures = len(program)%2 == 1 // half of the inputs run as the general engine, with compression
		if w.env.AllFeatures {
			w.env.Config.Compress = gzip
			w.env.BackendHasMore = func() bool { return len(p.backendRest) > 0 }
		}
		for _, step := range program {
			if w.ended != 0 && w.ended != Idle {
				break
			}
			p.step(step)
			if w.tunnel {
				w.tunnel = false
				w.do(func() { w.machine.TunnelEnded(1, 2) })
			}
		}
		w.mustQueue, w.connectPending, w.noBackend, w.backendWritesFail = false, false, false, false
		if w.ended == 0 {
			w.clientRoom, w.backendRoom = -1, -1
			w.do(w.machine.Cut)
			if w.ended == 0 {
				t.Fatalf("Cut did not end the connection in stage %d", w.machine.stage)
			}
		}
		p.checkRequests(t)
		p.checkResponses(t)
		if n := gzip.Stats().Busy; n != 0 {
			t.Fatalf("%d responses are still being compressed", n)
		}
	})
}

// enableRouting enables request IDs and routes requests by the first letter of their path.
func enableRouting(c *Config) {
	c.NoRequestID = false
	c.Router = firstLetterRouter{c.Router}
}

// firstLetterRouter is a Router that also generates its own responses and sets a cookie.
type firstLetterRouter struct{ to Router }

var errRateLimited = &http1.Error{Status: 429, Reason: "too often"}

// Route implements Router.
func (b firstLetterRouter) Route(q *Query, p *Plan) {
	letter := byte(0)
	if path := q.Request.Path(q.Buf); len(path) > 1 {
		letter = path[1]
	}
	switch letter {
	case 'o':
		p.Own, p.RetryAfter = errRateLimited, 3
	case 't':
		p.Own, p.Text, p.Location = errRateLimited, "text", "/elsewhere"
	case 'h':
		p.SwitchEngine = true
	case 'n': // no route
	default:
		b.to.Route(q, p)
		p.Cookie = "S"
	}
}

// player turns the steps of a program into events.
type player struct {
	*fakeEngine
	clientRest, backendRest []byte // not sent yet
}

// step plays one byte of the program. Its upper four bits select the event, and its lower four bits
// are a size or a set of flags.
func (p *player) step(b byte) {
	w, m, n := p.fakeEngine, p.machine, int(b&15)
	idle := w.ended == Idle
	switch b >> 4 {
	case 0, 8: // the client sends
		n = min(n*n+1, len(p.clientRest))
		if n > 0 && (idle || m.WantClient()) {
			part := string(p.clientRest[:n])
			p.clientRest = p.clientRest[n:]
			w.clientSends(part)
		}
	case 1, 9: // the backend sends
		n = min(n*n+1, len(p.backendRest))
		if n > 0 && w.current != nil && m.WantBackend() {
			part := string(p.backendRest[:n])
			p.backendRest = p.backendRest[n:]
			w.backendSends(part)
		}
	case 2: // the client accepts only a limited number of bytes
		w.clientRoom = n - 1
	case 3: // the client reads more
		if m.toClient.size() > 0 && !idle {
			w.clientRoom = 3 * n
			w.do(func() { w.writeClient() })
		}
	case 4: // the backend accepts only a limited number of bytes
		w.backendRoom = n - 1
	case 5: // the backend reads more
		if m.toBackend.size() > 0 && w.current != nil {
			w.backendRoom = 3 * n
			w.do(func() { w.writeBackend() })
		}
	case 6: // the backend closes its connection
		if w.current != nil && m.WantBackend() {
			w.do(m.BackendEnded)
		}
	case 7: // the backend resets its connection
		if w.current != nil {
			w.do(m.BackendFailed)
		}
	case 10: // time passes
		w.advance(time.Duration(n) * 4 * time.Second)
	case 11: // bits 0 and 1: connections to refuse; bit 2: writes to the backend fail
		w.refusals, w.backendWritesFail = n&3, n&4 != 0
	case 12: // the client closes its sending side while the machine is reading
		if !idle && m.WantClient() {
			w.do(m.ClientEnded)
		}
	case 13:
		p.setWaiting(n)
	case 14: // the client's connection fails, or it closes its sending side while the machine is not reading
		switch {
		case idle:
		case n == 0:
			w.do(m.ClientFailed)
		case !m.WantClient():
			w.do(m.ClientClosing)
		}
	case 15: // the shutdown begins, or is undone
		w.env.Stopping = n == 1
	}
}

// setWaiting makes requests wait for a slot or a connection, or ends such a wait. The bits of n are
// 1 (no slot is free), 2 (connecting takes time), 4 (there is no backend) and 8 (end the current
// wait).
func (p *player) setWaiting(n int) {
	w := p.fakeEngine
	w.mustQueue, w.connectPending, w.noBackend = n&1 != 0, n&2 != 0, n&4 != 0
	switch {
	case w.machine.stage == stageQueued && n&8 != 0:
		w.mustQueue = false
		w.do(w.pickUntried)
	case w.machine.stage == stageConnecting && n&8 != 0:
		w.do(func() { w.connected(w.machine.Record.Server) })
	}
}

// checkRequests checks what the backends got.
func (p *player) checkRequests(t *testing.T) {
	for _, c := range p.conns {
		raw := c.got.Bytes()
		for use := 1; len(raw) > 0; use++ {
			if use > c.uses {
				t.Fatalf("more on a connection than its %d requests: %q", c.uses, raw)
			}
			var req http1.Request
			n, err := req.Parse(raw)
			if err != nil {
				t.Fatalf("%v in %q", err, raw)
			}
			if n == 0 {
				if c.kept {
					t.Fatalf("kept with half a request: %q", raw)
				}
				return
			}
			std, stdErr := http.ReadRequest(bufio.NewReader(bytes.NewReader(raw)))
			if stdErr == nil && std.Header.Get("X-Forwarded-For") != "192.0.2.1" {
				t.Fatalf("X-Forwarded-For %q", std.Header["X-Forwarded-For"])
			}
			var b requestBody
			b.begin(&req)
			used, err := b.consume(raw[n:])
			if err != nil || (!b.done && c.kept) {
				t.Fatalf("kept: %v, body %v in %q", c.kept, err, raw)
			}
			raw = raw[n+used:]
		}
	}
}

// checkResponses checks what the client got: responses to its requests in order, of which only the last may
// be truncated, if the connection has ended.
func (p *player) checkResponses(t *testing.T) {
	raw := p.client.Bytes()
	r := bufio.NewReader(bytes.NewReader(raw))
	for _, rec := range p.records {
		method := string(rec.Method)
		if method == "" {
			method = "GET"
		}
		if rec.Status == http.StatusSwitchingProtocols {
			return // what follows is another protocol
		}
		for {
			resp, err := http.ReadResponse(r, &http.Request{Method: method})
			if err != nil {
				if p.fakeEngine.ended == Idle && netHTTPAgrees(raw) {
					t.Fatalf("%v, although the connection goes on: %q", err, raw)
				}
				return
			}
			_, err = io.Copy(io.Discard, resp.Body)
			if err != nil && rec.End == "ok" && p.fakeEngine.ended == Idle && netHTTPAgrees(raw) {
				t.Fatalf("%v, although the exchange was recorded as ok: %q", err, raw)
			}
			if resp.StatusCode < 200 {
				continue
			}
			if resp.StatusCode != rec.Status {
				t.Fatalf("status %d recorded as %+v", resp.StatusCode, rec)
			}
			break
		}
	}
}

// netHTTPAgrees reports whether net/http reads raw in the same way; for some responses it differs on purpose.
func netHTTPAgrees(raw []byte) bool {
	return !bytes.Contains(raw, []byte(";")) && !bytes.Contains(raw, []byte("1xx"))
}
