//go:build e2e && (amd64 || arm64)

package conformance

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"

	"pingd/integration/testkit"
)

// inbox collects what one end of a connection receives.
type inbox struct {
	mu    sync.Mutex
	text  []byte
	ended error // io.EOF after an orderly close
}

func (i *inbox) fill(r io.Reader) {
	buf := make([]byte, 4096)
	for {
		n, err := r.Read(buf)
		i.mu.Lock()
		i.text, i.ended = append(i.text, buf[:n]...), err
		i.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func (i *inbox) all() (text string, ended error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return string(i.text), i.ended
}

// backendEnd is the backend's end of a connection.
type backendEnd struct {
	inbox
	socket
	conversation *conversation
	testDone     chan struct{}
	once         sync.Once
}

// conversation is a client and a backend with an engine between them. The test controls both ends,
// so the order of events is the same for every engine.
type conversation struct {
	t           *testing.T
	proxy       *env
	client      socket
	clientInbox inbox
	backendAddr string // the backend's address

	mu            sync.Mutex
	conns         []*backendEnd
	backendClosed bool // the backend has closed a connection
}

func newConversation(t *testing.T, eng engine, options string) *conversation {
	t.Helper()
	x := &conversation{t: t}
	x.backendAddr = startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		end := &backendEnd{socket: c.(socket), conversation: x, testDone: make(chan struct{})}
		x.mu.Lock()
		x.conns = append(x.conns, end)
		x.mu.Unlock()
		end.fill(r)
		<-end.testDone
	})
	x.proxy = eng.start(t, nil, x.backendAddr+options)
	x.proxy.awaitBackendsUp(1)
	t.Cleanup(func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		for _, end := range x.conns {
			end.once.Do(func() { close(end.testDone) })
		}
	})
	p := x.proxy.dial()
	x.client = p.socket
	go x.clientInbox.fill(p.r)
	return x
}

// clientSends sends text from the client.
func (x *conversation) clientSends(text string) {
	x.t.Helper()
	if _, err := io.WriteString(x.client, text); err != nil {
		x.t.Fatalf("client sends %q: %v", text, err)
	}
}

// awaitClientReceives waits until the client has received text.
func (x *conversation) awaitClientReceives(text string) {
	x.t.Helper()
	testkit.Eventually(x.t, fmt.Sprintf("%q at the client", text), func() bool {
		got, _ := x.clientInbox.all()
		return strings.Contains(got, text)
	})
}

// awaitEnd waits until the proxy has finished its exchange with the backend, so that the client's
// next step cannot race with the end of the response.
func (x *conversation) awaitEnd() {
	x.t.Helper()
	testkit.Eventually(x.t, "the end of the exchange", func() bool { return x.proxy.set.Servers()[0].View().Active == 0 })
}

// conn waits for the backend's connection number i.
func (x *conversation) conn(i int) (end *backendEnd) {
	x.t.Helper()
	testkit.Eventually(x.t, fmt.Sprintf("connection %d to the backend", i), func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		if len(x.conns) > i {
			end = x.conns[i]
		}
		return end != nil
	})
	return end
}

// awaitReceives waits until the backend has received text on this connection.
func (s *backendEnd) awaitReceives(text string) *backendEnd {
	s.conversation.t.Helper()
	testkit.Eventually(s.conversation.t, fmt.Sprintf("%q at the backend", text), func() bool {
		got, _ := s.all()
		return strings.Contains(got, text)
	})
	return s
}

// sends sends text from the backend.
func (s *backendEnd) sends(text string) *backendEnd {
	s.conversation.t.Helper()
	if _, err := io.WriteString(s.socket, text); err != nil {
		s.conversation.t.Fatalf("backend sends %q: %v", text, err)
	}
	return s
}

// disconnect closes the backend's connection, with a reset if reset is true.
func (s *backendEnd) disconnect(reset bool) {
	s.conversation.backendClosed = true
	if reset {
		_ = s.SetLinger(0)
		_ = s.Close()
	} else {
		_ = s.CloseWrite()
	}
}

var (
	dates = regexp.MustCompile(`Date: [^\\]*GMT`)
	keys  = regexp.MustCompile(`Idempotency-Key: [0-9a-f]{24}-[0-9a-z]+`)
)

// transcript returns everything that client and backend received and how it ended, without dates
// and generated keys.
func (x *conversation) transcript() string {
	x.t.Helper()
	x.awaitEnd()
	_ = x.client.CloseWrite()
	testkit.Eventually(x.t, "the end of the client's connection", func() bool { _, ended := x.clientInbox.all(); return ended != nil })
	testkit.Eventually(x.t, "the record", func() bool { return x.proxy.gate.Stats().Connections == 0 })
	got, ended := x.clientInbox.all()
	var b strings.Builder
	fmt.Fprintf(&b, "client: %q\nproper end: %v\n", got, ended == io.EOF)
	x.mu.Lock()
	conns := x.conns
	x.mu.Unlock()
	for i, c := range conns {
		got, _ := c.all()
		fmt.Fprintf(&b, "backend, connection %d: %q\n", i, got)
	}
	for len(x.proxy.records) > 0 {
		r := <-x.proxy.records
		fmt.Fprintf(&b, "record: %d %q, in %d, out %d, retries %d\n", r.Status, r.End, r.In, r.Out, r.Retries)
	}
	if !x.backendClosed {
		fmt.Fprintf(&b, "kept: %d\n", x.proxy.set.Servers()[0].View().Idle)
	}
	text := strings.ReplaceAll(b.String(), x.backendAddr, "SERVER")
	text = strings.ReplaceAll(text, "X-Forwarded-Proto: https", "X-Forwarded-Proto: http")
	return keys.ReplaceAllString(dates.ReplaceAllString(text, "Date: D"), "Idempotency-Key: K")
}

// checkEnginesAgree plays a conversation with every engine, and checks that all transcripts are
// equal. The engine secure is the event loops with a TLS client. options are appended to the
// description of the backend. In play, x.conn(i) is the backend's end of its connection number i.
// hello is a complete response, and ok is the beginning of a response: the status line and a Date.
func checkEnginesAgree(t *testing.T, name, options string, play func(x *conversation)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		var first string
		for _, k := range []engine{goroutines, loops, secure} {
			x := newConversation(t, k, options)
			play(x)
			got := x.transcript()
			if first == "" {
				first = got
			}
			if got != first {
				t.Errorf("%s and %s differ:\n%s\n%s", goroutines, k, first, got)
			}
		}
	})
}

const (
	headOnly   = "POST /p HTTP/1.1\r\nHost: h\r\nContent-Length: 6\r\n\r\n"
	chunkedPut = "PUT /p HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nTrailer: T\r\n\r\n"
	getOnce    = "GET /g HTTP/1.1\r\nHost: h\r\n\r\n"
	headEnd    = "\r\n\r\n"
)

// TestEnginesAgreeOnBodies covers request bodies that arrive after the headers, in pieces and in
// chunks, and interim responses.
func TestEnginesAgreeOnBodies(t *testing.T) {
	t.Parallel()
	checkEnginesAgree(t, "later", "", func(x *conversation) {
		x.clientSends(headOnly)
		x.conn(0).awaitReceives(headEnd)
		x.clientSends("abcdef")
		x.conn(0).awaitReceives("abcdef").sends(hello)
		x.awaitClientReceives("hello")
		x.clientSends(getOnce) // on the same connections
		x.conn(0).awaitReceives("/g").sends(hello)
	})
	checkEnginesAgree(t, "in pieces, followed by the next request", "", func(x *conversation) {
		x.clientSends(headOnly + "a")
		x.conn(0).awaitReceives(headEnd + "a")
		x.clientSends("bcde")
		x.conn(0).awaitReceives("abcde")
		x.clientSends("f" + getOnce)
		x.conn(0).awaitReceives("abcdef").sends(hello).awaitReceives("/g").sends(hello)
	})
	checkEnginesAgree(t, "chunks and trailers both ways", "", func(x *conversation) {
		x.clientSends(chunkedPut)
		x.conn(0).awaitReceives(headEnd)
		x.clientSends("3;a=b\r\nab")
		x.conn(0).awaitReceives("\r\nab")
		x.clientSends("c\r\n0\r\nT: 1\r\n")
		x.conn(0).awaitReceives("T: 1")
		x.clientSends("\r\n")
		x.conn(0).awaitReceives("T: 1\r\n\r\n").sends(ok + "Transfer-Encoding: chunked\r\nTrailer: T\r\n\r\n2\r\nh")
		x.awaitClientReceives("\r\nh")
		x.conn(0).sends("i\r\n0\r\nT: 2\r\n\r\n")
	})
	checkEnginesAgree(t, "bad chunk later", "", func(x *conversation) {
		x.clientSends(chunkedPut + "3\r\nabc\r\n")
		x.conn(0).awaitReceives("abc")
		x.clientSends("zz\r\n")
	})
	for name, interim := range map[string]string{"taken": "HTTP/1.1 100 Continue\r\n\r\n", "not waited for": ""} {
		checkEnginesAgree(t, "100-continue "+name, "", func(x *conversation) {
			x.clientSends("POST /p HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n")
			x.conn(0).awaitReceives(headEnd).sends(interim)
			x.awaitClientReceives(interim)
			x.clientSends("abc")
			x.conn(0).awaitReceives("abc").sends(hello)
		})
	}
	checkEnginesAgree(t, "100-continue refused", "", func(x *conversation) {
		x.clientSends("POST /p HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n")
		x.conn(0).awaitReceives(headEnd).sends("HTTP/1.1 417 No\r\nContent-Length: 0\r\n\r\n")
		x.awaitClientReceives(headEnd)
	})
	for name, size := range map[string]int{"is held": 60 << 10, "is too large to hold": 200 << 10} {
		checkEnginesAgree(t, "backend dies after a body that "+name, "", func(x *conversation) {
			body := strings.Repeat("x", size)
			x.clientSends(fmt.Sprintf("PUT /p HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n", size+1))
			x.conn(0).awaitReceives(headEnd)
			x.clientSends(body + "y")
			x.conn(0).awaitReceives("xy").disconnect(false /* reset */)
			if name == "is held" {
				x.conn(1).awaitReceives("xy").sends(hello)
			}
			x.awaitClientReceives(headEnd)
		})
	}
}

// TestEnginesAgreeOnClosing compares which connections are closed, for HTTP/1.0 and HTTP/1.1 and all
// kinds of response bodies.
func TestEnginesAgreeOnClosing(t *testing.T) {
	t.Parallel()
	requests := map[string]string{
		"1.1":            getOnce,
		"1.1, close":     "GET /g HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n",
		"1.0":            "GET /g HTTP/1.0\r\n\r\n",
		"1.0, keep":      "GET /g HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
		"HEAD":           "HEAD /g HTTP/1.1\r\nHost: h\r\n\r\n",
		"HEAD, 1.0 keep": "HEAD /g HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
	}
	responses := map[string]string{
		"length":        ok + "Content-Length: 2\r\n\r\nhi",
		"length, close": ok + "Content-Length: 2\r\nConnection: close\r\n\r\nhi",
		"from 1.0":      "HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nhi",
		"chunks":        ok + "Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\nT: 1\r\n\r\n",
		"until close":   ok + "\r\nhi",
		"204":           "HTTP/1.1 204 No Content\r\n\r\n",
		"304":           "HTTP/1.1 304 Not Modified\r\nContent-Length: 7\r\nETag: \"x\"\r\n\r\n",
	}
	for requestName, request := range requests {
		for responseName, response := range responses {
			checkEnginesAgree(t, requestName+" and "+responseName, "", func(x *conversation) {
				if strings.HasPrefix(request, "HEAD") {
					response, _, _ = strings.Cut(response, headEnd)
					response += headEnd
				}
				x.clientSends(request)
				x.conn(0).awaitReceives(headEnd).sends(response)
				if responseName == "until close" {
					x.conn(0).disconnect(false /* reset */)
				}
				x.awaitClientReceives(headEnd)
			})
		}
	}
}

// TestEnginesAgreeOnEarlyResponses: a backend may respond while the request body is still arriving.
func TestEnginesAgreeOnEarlyResponses(t *testing.T) {
	t.Parallel()
	for name, response := range map[string]string{
		"refused":     "HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\nConnection: close\r\n\r\nbig",
		"complete":    hello,
		"in chunks":   ok + "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
		"after a 103": "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" + hello,
	} {
		checkEnginesAgree(t, name, "", func(x *conversation) {
			x.clientSends(headOnly + "a")
			x.conn(0).awaitReceives(headEnd + "a").sends(response)
			x.awaitClientReceives("\r\n\r\n")
			x.awaitEnd()
			_, _ = io.WriteString(x.client, "bcdef") // the proxy may have closed
		})
	}
	checkEnginesAgree(t, "begun, and ended after the body", "", func(x *conversation) {
		x.clientSends(headOnly + "a")
		x.conn(0).awaitReceives(headEnd + "a").sends(ok + "Content-Length: 4\r\n\r\nab")
		x.awaitClientReceives("\r\n\r\nab")
		x.clientSends("bcdef")
		x.conn(0).awaitReceives("abcdef").sends("cd")
		x.awaitClientReceives("abcd")
	})
}

// TestEnginesAgreeOnBackendFailures closes or resets the backend's connection at each point of an exchange.
func TestEnginesAgreeOnBackendFailures(t *testing.T) {
	t.Parallel()
	points := []struct {
		name, upload, response string // what the client has sent of its body, and the backend of its response
		begins                 bool   // the client gets a part of the response
	}{
		{"after the request", "abcdef", "", false},
		{"within the request body", "abc", "", false},
		{"before the request body", "", "", false},
		{"within the status line", "abcdef", "HTTP/1.1 2", false},
		{"within the headers", "abcdef", ok + "A: b\r\n", false},
		{"after a 103", "abcdef", "HTTP/1.1 103 E\r\n\r\n", true},
		{"after the headers", "abcdef", ok + "Content-Length: 9\r\n\r\n", true},
		{"within the body", "abcdef", ok + "Content-Length: 9\r\n\r\nabc", true},
		{"within a chunk", "abcdef", ok + "Transfer-Encoding: chunked\r\n\r\n9\r\nabc", true},
		{"within the trailers", "abcdef", ok + "Transfer-Encoding: chunked\r\n\r\n0\r\nT", true},
		{"within an early response", "abc", ok + "Content-Length: 9\r\n\r\nabc", true},
	}
	for _, c := range []struct {
		method, options string
		reset           bool
	}{
		{"POST", "", false},
		{"POST", "", true},
		{"PUT", "", true},
		{"POST", " idempotency=key", false},
		{"PUT", " retry=connect", false},
	} {
		for _, p := range points {
			checkEnginesAgree(t, fmt.Sprintf("%s%s %s, reset %v", c.method, c.options, p.name, c.reset), c.options, func(x *conversation) {
				x.clientSends(strings.Replace(headOnly, "POST", c.method, 1))
				x.conn(0).awaitReceives(headEnd)
				x.clientSends(p.upload)
				x.conn(0).awaitReceives(headEnd + p.upload) // an Idempotency-Key in the headers may contain the same letters
				x.conn(0).sends(p.response)
				if p.begins {
					x.awaitClientReceives(p.response[:len("HTTP/1.1 ")])
					x.awaitClientReceives(p.response[len(p.response)-2:])
				}
				x.conn(0).disconnect(c.reset)
				x.serveRetry(c.method, c.options, p.upload, p.response)
			})
		}
	}
}

// serveRetry lets the second attempt succeed, if a retry is expected.
func (x *conversation) serveRetry(method, options, upload, response string) {
	mayRetry := (method == "PUT" && options != " retry=connect") || options == " idempotency=key"
	if response == "" && mayRetry {
		c := x.conn(1).awaitReceives(headEnd + upload)
		if len(upload) < 6 {
			x.clientSends("abcdef"[len(upload):])
			c.awaitReceives("abcdef")
		}
		c.sends(hello)
	}
	x.awaitClientReceives(headEnd)
}

// TestEnginesAgreeOnTables plays the tables of requests and responses that the other tests define.
func TestEnginesAgreeOnTables(t *testing.T) {
	t.Parallel()
	for _, c := range requestCases {
		checkEnginesAgree(t, "request: "+c.name, "", func(x *conversation) {
			x.clientSends(c.request)
			if c.server != "" {
				_, body, _ := strings.Cut(c.server, headEnd)
				x.conn(0).awaitReceives(headEnd + body).sends(hello)
			}
			x.awaitClientReceives(headEnd)
		})
	}
	const once = " retry=connect" // the backend answers only one request
	for _, c := range responseCases {
		if c.reset {
			continue
		}
		checkEnginesAgree(t, "response: "+c.name, once, func(x *conversation) {
			version, header, _ := strings.Cut(c.version, "+")
			if strings.HasSuffix(c.version, "+") {
				header = "Connection: keep-alive\r\n"
			}
			x.clientSends(c.method + " / HTTP/" + version + "\r\nHost: h\r\n" + header + "\r\n")
			x.conn(0).awaitReceives(headEnd).sends(c.sent).disconnect(false /* reset */)
			x.awaitClientReceives(headEnd)
		})
	}
	for _, c := range rawRequests {
		checkEnginesAgree(t, "raw request: "+c.name, "", func(x *conversation) {
			x.clientSends(c.raw)
			if c.status == "200" {
				_, body, _ := strings.Cut(c.raw, headEnd)
				x.conn(0).awaitReceives(headEnd + body).sends(hello)
			}
			x.awaitClientReceives(headEnd)
		})
	}
	for _, c := range rawResponses {
		checkEnginesAgree(t, "raw response: "+c.name, once, func(x *conversation) {
			x.clientSends(c.method + " / HTTP/" + c.version + "\r\nHost: a\r\n\r\n")
			x.conn(0).awaitReceives(headEnd).sends(c.raw).disconnect(false /* reset */)
			x.awaitClientReceives(headEnd)
		})
	}
}
