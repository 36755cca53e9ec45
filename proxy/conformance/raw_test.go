package conformance

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"pingd/proxy/exchange"
)

// eng.start(t, change, backends...) starts the proxy, and startBackend starts a backend that runs a
// script for each connection. hello is a 200 response with the body "hello". In the names of cases,
// CL stands for Content-Length and TE for Transfer-Encoding.

// rawRequests are requests, the status that the client gets, and whether its connection is kept.
var rawRequests = []struct {
	name, raw, status string
	keeps             bool
}{
	{"plain", "GET / HTTP/1.1\r\nHost: a\r\n\r\n", "200", true},
	{"leading CRLF", "\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n", "200", true},
	{"close", "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", "200", false},
	{"1.0", "GET / HTTP/1.0\r\n\r\n", "200", false},
	{"1.0 keep-alive", "GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", "200", true},
	{"length", "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc", "200", true},
	{"chunked", "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n", "200", true},
	{"CL and TE", "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", "400", false},
	{"TE in 1.0", "POST / HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", "400", false},
	{"TE obscured", "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: xchunked\r\n\r\n0\r\n\r\n", "400", false},
	{"TE gzip, chunked", "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", "501", false},
	{"two lengths", "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabcd", "400", false},
	{"bad chunk size", "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", "400", false},
	{"bad chunk end", "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabcXX0\r\n\r\n", "400", false},
	{"bare LF", "GET / HTTP/1.1\nHost: a\n\n", "400", false},
	{"NUL", "GET / HTTP/1.1\r\nHost: a\r\nX: \x00\r\n\r\n", "400", false},
	{"obs-fold", "GET / HTTP/1.1\r\nHost: a\r\nX: a\r\n b\r\n\r\n", "400", false},
	{"space before colon", "GET / HTTP/1.1\r\nHost : a\r\n\r\n", "400", false},
	{"no Host", "GET / HTTP/1.1\r\n\r\n", "400", false},
	{"two Hosts", "GET / HTTP/1.1\r\nHost: a\r\nHost: a\r\n\r\n", "400", false},
	{"bad Host", "GET / HTTP/1.1\r\nHost: a/b\r\n\r\n", "400", false},
	{"HTTP/9.9", "GET / HTTP/9.9\r\nHost: a\r\n\r\n", "505", false},
	{"CONNECT", "CONNECT a:1 HTTP/1.1\r\nHost: a:1\r\n\r\n", "405", false},
	{"large headers", "GET / HTTP/1.1\r\nHost: a\r\nX: " + strings.Repeat("x", 40<<10) + "\r\n\r\n", "431", false},
	{"many lines", "GET / HTTP/1.1\r\nHost: a\r\n" + strings.Repeat("A: b\r\n", 300) + "\r\n", "431", false},
	{"long target", "GET /" + strings.Repeat("x", 20<<10) + " HTTP/1.1\r\nHost: a\r\n\r\n", "414", false},
	{"long target within the limit", "GET /" + strings.Repeat("x", 9000) + " HTTP/1.1\r\nHost: a\r\n\r\n", "200", true},
	{"TLS hello", "\x16\x03\x01\x02\x00\x01\x00\x01", "400", false},
}

// TestRawRequests sends raw requests and checks the status, and with a second request whether the
// connection is kept.
func TestRawRequests(t *testing.T) { onEveryEngine(t, testRawRequests) }

func testRawRequests(t *testing.T, eng engine) {
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		for {
			head, err := readHeaders(r)
			if err != nil {
				return
			}
			if strings.Contains(strings.ToLower(head), "chunked") {
				for line := ""; line != "0\r\n"; {
					if line, err = r.ReadString('\n'); err != nil {
						return
					}
				}
				if _, err = readHeaders(r); err != nil {
					return
				}
			} else if _, after, ok := strings.Cut(head, "Content-Length: "); ok {
				_, _ = r.Discard(int(after[0] - '0')) // the lengths in the table have one digit
			}
			_, _ = io.WriteString(c, hello)
		}
	}))
	for _, c := range rawRequests {
		checkCase(t, c.name, func() {
			p := e.dial()
			p.send(c.raw)
			head := p.readHeaders()
			if status(head) != c.status {
				t.Fatalf("got %q, want %s", head, c.status)
			}
			if closing := strings.Contains(head, "Connection: close\r\n"); closing == c.keeps {
				t.Errorf("Connection: close announced: %v in %q", closing, head)
			}
			if !c.keeps {
				if _, err := p.readToEnd(); err != nil {
					t.Errorf("end of the connection: %v", err)
				}
				return
			}
			p.readBody(5)
			p.send("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
			if head := p.readHeaders(); status(head) != "200" || p.readBody(5) != "hello" {
				t.Errorf("next request: %q", head)
			}
			p.expectClosed()
		})
	}
}

const plainOK = "HTTP/1.1 200 OK\r\n"

// rawResponses are responses of a backend and what the client gets.
var rawResponses = []struct {
	name, method, version, raw string // method and version are those of the request
	status                     string
	body                       string // what follows the headers, with its framing; "*" for any body
	keeps                      bool   // the client's connection is kept
}{
	{"length", "GET", "1.1", hello, "200", "hello", true},
	{"length with surplus", "GET", "1.1", hello + "XX", "200", "hello", true},
	{"chunked", "GET", "1.1", plainOK + "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\nT: x\r\n\r\n", "200", "3\r\nabc\r\n0\r\nT: x\r\n\r\n", true},
	{"chunked to 1.0", "GET", "1.0", plainOK + "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n1\r\nd\r\n0\r\nT: x\r\n\r\n", "200", "abcd", false},
	{"until close", "GET", "1.1", plainOK + "\r\nabc", "200", "3\r\nabc\r\n0\r\n\r\n", true},
	{"until close to 1.0", "GET", "1.0", plainOK + "\r\nabc", "200", "abc", false},
	{"until close, 1.0 backend", "GET", "1.1", "HTTP/1.0 200 OK\r\n\r\nabc", "200", "3\r\nabc\r\n0\r\n\r\n", true},
	{"empty until close", "GET", "1.1", plainOK + "\r\n", "200", "0\r\n\r\n", true},
	{"HEAD", "HEAD", "1.1", plainOK + "Content-Length: 5\r\n\r\n", "200", "", true},
	{"HEAD with body", "HEAD", "1.1", hello, "200", "", true},
	{"HEAD chunked", "HEAD", "1.1", plainOK + "Transfer-Encoding: chunked\r\n\r\n", "200", "", true},
	{"204", "GET", "1.1", "HTTP/1.1 204 No\r\n\r\n", "204", "", true},
	{"304", "GET", "1.1", "HTTP/1.1 304 No\r\nContent-Length: 7\r\n\r\n", "304", "", true},
	{"100 before", "GET", "1.1", "HTTP/1.1 103 Hints\r\nLink: x\r\n\r\n" + hello, "103", "", true},
	{"100 before to 1.0", "GET", "1.0", "HTTP/1.1 103 Hints\r\nLink: x\r\n\r\n" + hello, "200", "hello", false},

	{"truncated length", "GET", "1.1", plainOK + "Content-Length: 9\r\n\r\nabc", "200", "abc", false},
	{"truncated chunk", "GET", "1.1", plainOK + "Transfer-Encoding: chunked\r\n\r\n9\r\nabc", "200", "9\r\nabc", false},
	{"truncated between chunks", "GET", "1.1", plainOK + "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n", "200", "3\r\nabc\r\n", false},
	{"garbage", "GET", "1.1", "hello\r\n", "502", "*", true},
	{"partial headers", "GET", "1.1", plainOK + "A: b", "502", "*", true},
	{"nothing", "POST", "1.1", "", "502", "*", true},
	{"CL and TE", "GET", "1.1", plainOK + "Content-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", "200", "0\r\n\r\n", true},
	{"two lengths", "GET", "1.1", plainOK + "Content-Length: 3\r\nContent-Length: 5\r\n\r\nhello", "502", "*", true},
	{"bad length", "GET", "1.1", plainOK + "Content-Length: 3x\r\n\r\nhello", "502", "*", true},
	{"bad chunk", "GET", "1.1", plainOK + "Transfer-Encoding: chunked\r\n\r\nzz\r\n", "502", "*", true},
	{"101 without a request for it", "GET", "1.1", "HTTP/1.1 101 S\r\nUpgrade: x\r\nConnection: upgrade\r\n\r\nxyz", "502", "*", true},
	{"large headers", "GET", "1.1", plainOK + "A: " + strings.Repeat("x", 40<<10) + "\r\n\r\n", "502", "*", true},
}

// TestRawResponses sends raw responses from a backend and checks what the client gets: status, body, and
// whether the connection is kept.
func TestRawResponses(t *testing.T) { onEveryEngineWithCases(t, testRawResponses) }

func testRawResponses(t *testing.T, eng engine) {
	for _, c := range rawResponses {
		runCase(t, c.name, func(t *testing.T) {
			e := eng.start(t, nil, startBackend(t, respondOnce(c.raw)))
			p := e.dial().send(c.method + " / HTTP/" + c.version + "\r\nHost: a\r\n\r\n")
			head := p.readHeaders()
			if status(head) != c.status {
				t.Fatalf("got %q, want %s", head, c.status)
			}
			if c.status == "103" {
				head = p.readHeaders()
				if status(head) != "200" {
					t.Fatalf("after the 103: %q", head)
				}
				c.body = "hello"
			}
			if !c.keeps {
				if rest, _ := p.readToEnd(); rest != c.body {
					t.Errorf("rest %q, want %q", rest, c.body)
				}
				return
			}
			if c.body != "*" {
				if got := p.readBody(len(c.body)); got != c.body {
					t.Errorf("body %q, want %q", got, c.body)
				}
			} else if _, err := io.ReadAll(io.LimitReader(p.r, contentLength(head))); err != nil {
				t.Fatal(err)
			}
			p.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
			if next := p.readHeaders(); !strings.HasPrefix(next, "HTTP/1.1 ") {
				t.Errorf("the connection is not kept: %q", next)
			}
		})
	}
}

// contentLength returns the Content-Length in a header section, or 0.
func contentLength(head string) (n int64) {
	_, after, _ := strings.Cut(head, "Content-Length: ")
	for _, c := range after {
		if c < '0' || c > '9' {
			break
		}
		n = n*10 + int64(c-'0')
	}
	return n
}

// TestBackendResetTruncatesBody: a body that ends with the connection must not look
// complete when the backend's connection was reset.
func TestBackendResetTruncatesBody(t *testing.T) { onEveryEngine(t, testBackendResetTruncatesBody) }

func testBackendResetTruncatesBody(t *testing.T, eng engine) {
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		_, _ = readHeaders(r)
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\nabc")
		_, _ = r.ReadByte() // until the client has the first part
		_ = c.(socket).SetLinger(0)
	}))
	for _, version := range []string{"1.0", "1.1"} {
		p := e.dial().send("POST / HTTP/" + version + "\r\nHost: a\r\nContent-Length: 1\r\n\r\n")
		p.readHeaders()
		if version == "1.1" {
			p.readBody(len("3\r\n"))
		}
		p.readBody(3)
		p.send("x")
		rest, err := p.readToEnd()
		if version == "1.0" && err == nil {
			t.Error("1.0: the reset looks like the end of the body")
		}
		if version == "1.1" && strings.Contains(rest, "0\r\n\r\n") {
			t.Errorf("1.1: the proxy added the last chunk: %q", rest)
		}
	}
}

// TestShutdownTruncatesBody is TestBackendResetTruncatesBody for a proxy that stops before the
// response is complete.
func TestShutdownTruncatesBody(t *testing.T) { onEveryEngine(t, testShutdownTruncatesBody) }

func testShutdownTruncatesBody(t *testing.T, eng engine) {
	hang := make(chan struct{})
	e := eng.start(t, func(c *exchange.Config) { c.Timeouts.Grace = 50 * time.Millisecond }, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		_, _ = readHeaders(r)
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\nabc")
		<-hang
	}))
	t.Cleanup(func() { close(hang) })
	p := e.dial().send("GET / HTTP/1.0\r\nHost: a\r\n\r\n")
	p.readHeaders()
	p.readBody(3)
	e.stop()
	if _, err := p.readToEnd(); err == nil {
		t.Error("the abort looks like the end of the body")
	}
}

// TestPipeline: requests that a client sends without waiting get their responses in order. Each
// response is the path and the body of its request, padded with dots to four bytes.
func TestPipeline(t *testing.T) { onEveryEngine(t, testPipeline) }

func testPipeline(t *testing.T, eng engine) {
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		for {
			head, err := readHeaders(r)
			if err != nil {
				return
			}
			path := strings.Fields(head)[1]
			if strings.Contains(head, "Content-Length: 2") {
				b := make([]byte, 2)
				_, _ = io.ReadFull(r, b)
				path += string(b)
			}
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n"+(path + "....")[:4])
		}
	}))
	p := e.dial().send("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n" + "POST /2 HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nxy" +
		"HEAD /3 HTTP/1.1\r\nHost: a\r\n\r\n" + "GET /4 HTTP/1.1\r\nHost: a\r\n\r\nGET /5 HT")
	var got []string
	for _, body := range []int{4, 4, 0, 4} {
		p.readHeaders()
		got = append(got, p.readBody(body))
	}
	p.send("TP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
	p.readHeaders()
	got = append(got, p.readBody(4))
	if s := strings.Join(got, " "); s != "/1.. /2xy  /4.. /5.." {
		t.Errorf("got %q", s)
	}
	p.expectClosed()
}

// TestHalfClose: a client that closes its sending side after its request still gets the response.
func TestHalfClose(t *testing.T) { onEveryEngine(t, testHalfClose) }

func testHalfClose(t *testing.T, eng engine) {
	e := eng.start(t, nil, startBackend(t, replies(hello)))
	p := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	if err := p.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if head := p.readHeaders(); status(head) != "200" || p.readBody(5) != "hello" {
		t.Error(head)
	}
	p.expectClosed()
}

// TestForwardedRequest checks the headers that a backend with idempotency=key receives. Each
// request gets a new key, unless the client has sent its own.
func TestForwardedRequest(t *testing.T) { onEveryEngine(t, testForwardedRequest) }

func testForwardedRequest(t *testing.T, eng engine) {
	seen := make(chan string, 10)
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		for {
			head, err := readHeaders(r)
			if err != nil {
				return
			}
			seen <- head
			_, _ = io.WriteString(c, hello)
		}
	})+" idempotency=key")
	p := e.dial()
	for _, key := range []string{"", "Idempotency-Key: mine\r\n", ""} {
		p.send("GET /a?b=1;c HTTP/1.1\r\nHost: h\r\nX-Forwarded-For: 6.6.6.6\r\nConnection: x\r\nX: y\r\n" + key + "\r\n")
		p.readHeaders()
		p.readBody(5)
	}
	first, second, third := <-seen, <-seen, <-seen
	prefix := e.forwarded("GET /a?b=1;c HTTP/1.1\r\nHost: h\r\nX-Forwarded-For: 127.0.0.1\r\nX-Forwarded-Proto: http\r\nX-Forwarded-Host: h\r\nIdempotency-Key: ")
	for _, head := range []string{first, second, third} {
		if !strings.HasPrefix(head, prefix) || !strings.HasSuffix(head, "\r\nVia: 1.1 pingd\r\n\r\n") {
			t.Errorf("got %q", head)
		}
	}
	if first == third {
		t.Error("two requests have the same generated key")
	}
	if !strings.Contains(second, "Idempotency-Key: mine\r\n") {
		t.Errorf("the client's key is lost: %q", second)
	}
}
