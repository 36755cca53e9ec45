package conformance

import (
	"bufio"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// ok begins a response. It has a Date, so that the proxy adds none.
const ok = "HTTP/1.1 200 OK\r\nDate: d\r\n"

// responseCases lists responses of a backend and what the client receives, byte for byte. "502"
// stands for the proxy's own response, and the version "1.0+" for HTTP/1.0 with keep-alive. After
// its response the backend closes the connection, or resets it if reset is true.
var responseCases = []struct {
	name, method, version string // method and version are those of the request
	sent                  string // the response that the backend sends
	want                  string // the response that the client must receive
	keeps                 bool   // the client's connection is kept
	reset                 bool   // the backend's connection ends with a reset
}{
	// RFC 9112 section 4: the status line.
	{"plain", "GET", "1.1", ok + "Content-Length: 2\r\n\r\nhi", ok + "Content-Length: 2\r\n\r\nhi", true, false},
	{"no reason", "GET", "1.1", "HTTP/1.1 200 \r\nDate: d\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 200 \r\nDate: d\r\nContent-Length: 0\r\n\r\n", true, false},
	{"no space after the code", "GET", "1.1", "HTTP/1.1 200\r\nDate: d\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 200 \r\nDate: d\r\nContent-Length: 0\r\n\r\n", true, false},
	{"odd reason", "GET", "1.1", "HTTP/1.1 404 Gone fishing \xe4\r\nDate: d\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 404 Gone fishing \xe4\r\nDate: d\r\nContent-Length: 0\r\n\r\n", true, false},
	{"odd code", "GET", "1.1", "HTTP/1.1 799 x\r\nDate: d\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 799 x\r\nDate: d\r\nContent-Length: 0\r\n\r\n", true, false},
	{"1.0", "GET", "1.1", "HTTP/1.0 200 OK\r\nDate: d\r\nContent-Length: 2\r\n\r\nhi", ok + "Content-Length: 2\r\n\r\nhi", true, false},
	{"0.9", "GET", "1.1", "hello", "502", true, false},
	{"2.0", "GET", "1.1", "HTTP/2.0 200 OK\r\n\r\n", "502", true, false},
	{"two digits", "GET", "1.1", "HTTP/1.1 20 OK\r\n\r\n", "502", true, false},
	{"four digits", "GET", "1.1", "HTTP/1.1 2000 OK\r\n\r\n", "502", true, false},
	{"nothing", "POST", "1.1", "", "502", true, false},
	{"partial headers", "GET", "1.1", ok + "A: b\r\n", "502", true, false},
	// Section 5: header lines.
	{"order, case, repeats", "GET", "1.1", ok + "set-cookie: a=b\r\nZ:1\r\nSet-Cookie:  c=d \r\nContent-Length: 0\r\n\r\n", ok + "set-cookie: a=b\r\nZ:1\r\nSet-Cookie:  c=d \r\nContent-Length: 0\r\n\r\n", true, false},
	{"space before colon", "GET", "1.1", ok + "A \t: b\r\nContent-Length: 0\r\n\r\n", ok + "A: b\r\nContent-Length: 0\r\n\r\n", true, false},
	{"obs-fold", "GET", "1.1", ok + "A: b\r\n c\r\nContent-Length: 0\r\n\r\n", "502", true, false},
	{"bare LF", "GET", "1.1", ok + "A: b\nContent-Length: 0\r\n\r\n", "502", true, false},
	{"bare LF in all lines", "GET", "1.1", "HTTP/1.0 200 OK\nDate: d\nA:b\nContent-Length: 2\n\nhi", ok + "A: b\r\nContent-Length: 2\r\n\r\nhi", true, false},
	{"bare CR", "GET", "1.1", ok + "A: b\rc\r\nContent-Length: 0\r\n\r\n", "502", true, false},
	{"NUL", "GET", "1.1", ok + "A: \x00\r\nContent-Length: 0\r\n\r\n", "502", true, false},
	{"no colon", "GET", "1.1", ok + "A\r\nContent-Length: 0\r\n\r\n", "502", true, false},
	{"space in name", "GET", "1.1", ok + "A b: c\r\nContent-Length: 0\r\n\r\n", "502", true, false},
	{"large headers", "GET", "1.1", ok + "A: " + strings.Repeat("x", 40<<10) + "\r\n\r\n", "502", true, false},
	{"many headers", "GET", "1.1", ok + strings.Repeat("A: b\r\n", 201) + "\r\n", "502", true, false},
	// Section 6: bodies.
	{"surplus", "GET", "1.1", ok + "Content-Length: 2\r\n\r\nhi, there", ok + "Content-Length: 2\r\n\r\nhi", true, false},
	{"followed by another response", "GET", "1.1", ok + "Content-Length: 2\r\n\r\nhi" + ok + "Content-Length: 3\r\n\r\nbad", ok + "Content-Length: 2\r\n\r\nhi", true, false},
	{"cut", "GET", "1.1", ok + "Content-Length: 9\r\n\r\nhi", ok + "Content-Length: 9\r\n\r\nhi", false, false},
	{"reset", "GET", "1.1", ok + "Content-Length: 9\r\n\r\nhi", ok + "Content-Length: 9\r\n\r\nhi", false, true},
	{"two lengths", "GET", "1.1", ok + "Content-Length: 2\r\nContent-Length: 3\r\n\r\nhi!", "502", true, false},
	{"two equal lengths", "GET", "1.1", ok + "Content-Length: 2\r\nContent-Length: 2\r\n\r\nhi", ok + "Content-Length: 2\r\n\r\nhi", true, false},
	{"length list", "GET", "1.1", ok + "Content-Length: 2 , 2\r\n\r\nhi", ok + "Content-Length: 2\r\n\r\nhi", true, false},
	{"list of different lengths", "GET", "1.1", ok + "Content-Length: 2, 3\r\n\r\nhi!", "502", true, false},
	{"bad length", "GET", "1.1", ok + "Content-Length: 2x\r\n\r\nhi", "502", true, false},
	{"negative length", "GET", "1.1", ok + "Content-Length: -2\r\n\r\nhi", "502", true, false},
	{"CL and TE", "GET", "1.1", ok + "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", ok + "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n", true, false},
	{"TE and CL", "GET", "1.1", ok + "Transfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n", ok + "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n", true, false},
	{"TE in 1.0", "GET", "1.1", "HTTP/1.0 200 OK\r\nDate: d\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", ok + "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n", true, false},
	{"TE gzip", "GET", "1.1", ok + "Transfer-Encoding: gzip\r\n\r\nx", "502", true, false},
	{"TE gzip, chunked", "GET", "1.1", ok + "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", "502", true, false},
	{"until close", "GET", "1.1", ok + "\r\nhi", ok + "Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n", true, false},
	{"until close, empty", "GET", "1.1", ok + "\r\n", ok + "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n", true, false},
	{"until close to 1.0", "GET", "1.0", ok + "\r\nhi", ok + "Connection: close\r\n\r\nhi", false, false},
	{"keep-alive to 1.0", "GET", "1.0+", ok + "Content-Length: 2\r\n\r\nhi", ok + "Content-Length: 2\r\nConnection: keep-alive\r\n\r\nhi", true, false},
	{"until close to 1.0 with keep-alive", "GET", "1.0+", ok + "\r\nhi", ok + "Connection: close\r\n\r\nhi", false, false},
	// Section 7.1: chunks.
	{"chunks", "GET", "1.1", ok + "Transfer-Encoding: chunked\r\n\r\n2;a=b\r\nhi\r\n00\r\nT: v\r\n\r\n", ok + "Transfer-Encoding: chunked\r\n\r\n2;a=b\r\nhi\r\n00\r\nT: v\r\n\r\n", true, false},
	{"chunks to 1.0", "GET", "1.0", ok + "Transfer-Encoding: chunked\r\nTrailer: T\r\n\r\n2;a=b\r\nhi\r\n1\r\n!\r\n0\r\nT: v\r\n\r\n", ok + "Connection: close\r\n\r\nhi!", false, false},
	{"chunks cut", "GET", "1.1", ok + "Transfer-Encoding: chunked\r\n\r\n9\r\nhi", ok + "Transfer-Encoding: chunked\r\n\r\n9\r\nhi", false, false},
	{"chunks without last", "GET", "1.1", ok + "Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n", ok + "Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n", false, false},
	{"chunks, trailer cut", "GET", "1.1", ok + "Transfer-Encoding: chunked\r\n\r\n0\r\nT: v\r\n", ok + "Transfer-Encoding: chunked\r\n\r\n0\r\nT: v\r\n", false, false},
	{"bad chunk at once", "GET", "1.1", ok + "Transfer-Encoding: chunked\r\n\r\nzz\r\n", "502", true, false},
	{"chunk ends badly", "GET", "1.1", ok + "Transfer-Encoding: chunked\r\n\r\n2\r\nhi!", "502", true, false},
	{"bare LF after a size", "GET", "1.1", ok + "Transfer-Encoding: chunked\r\n\r\n2\nhi\r\n0\r\n\r\n", "502", true, false},
	// RFC 9110 section 6.4.1: responses without a body.
	{"HEAD", "HEAD", "1.1", ok + "Content-Length: 7\r\n\r\n", ok + "Content-Length: 7\r\n\r\n", true, false},
	{"HEAD, chunked", "HEAD", "1.1", ok + "Transfer-Encoding: chunked\r\n\r\n", ok + "Transfer-Encoding: chunked\r\n\r\n", true, false},
	{"HEAD with a body", "HEAD", "1.1", ok + "Content-Length: 2\r\n\r\nhi", ok + "Content-Length: 2\r\n\r\n", true, false},
	{"204", "GET", "1.1", "HTTP/1.1 204 No\r\nDate: d\r\nContent-Length: 2\r\n\r\nhi", "HTTP/1.1 204 No\r\nDate: d\r\n\r\n", true, false},
	{"204, chunked", "GET", "1.1", "HTTP/1.1 204 No\r\nDate: d\r\nTransfer-Encoding: chunked\r\n\r\n", "HTTP/1.1 204 No\r\nDate: d\r\n\r\n", true, false},
	{"304", "GET", "1.1", "HTTP/1.1 304 No\r\nDate: d\r\nContent-Length: 7\r\n\r\n", "HTTP/1.1 304 No\r\nDate: d\r\nContent-Length: 7\r\n\r\n", true, false},
	{"205", "GET", "1.1", "HTTP/1.1 205 R\r\nDate: d\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 205 R\r\nDate: d\r\nContent-Length: 0\r\n\r\n", true, false},
	// RFC 9110 section 15.2: interim responses.
	{"100", "GET", "1.1", "HTTP/1.1 100 Continue\r\n\r\n" + ok + "Content-Length: 0\r\n\r\n", "HTTP/1.1 100 Continue\r\n\r\n" + ok + "Content-Length: 0\r\n\r\n", true, false},
	{"103 and 102", "GET", "1.1", "HTTP/1.1 103 E\r\nLink: x\r\nConnection: close\r\n\r\nHTTP/1.1 102 P\r\nContent-Length: 3\r\n\r\n" + ok + "Content-Length: 0\r\n\r\n", "HTTP/1.1 103 E\r\nLink: x\r\n\r\nHTTP/1.1 102 P\r\n\r\n" + ok + "Content-Length: 0\r\n\r\n", true, false},
	{"103 to 1.0", "GET", "1.0", "HTTP/1.1 103 E\r\nLink: x\r\n\r\n" + ok + "Content-Length: 0\r\n\r\n", ok + "Content-Length: 0\r\nConnection: close\r\n\r\n", false, false},
	{"103 and nothing", "POST", "1.1", "HTTP/1.1 103 E\r\nLink: x\r\n\r\n", "HTTP/1.1 103 E\r\nLink: x\r\n\r\n502", true, false},
	{"103 and garbage", "GET", "1.1", "HTTP/1.1 103 E\r\nLink: x\r\n\r\ngarbage", "HTTP/1.1 103 E\r\nLink: x\r\n\r\n502", true, false},
	{"unsolicited 101", "GET", "1.1", "HTTP/1.1 101 S\r\nUpgrade: x\r\nConnection: upgrade\r\n\r\nraw", "502", true, false},
	// RFC 9110 section 7.6: hop-by-hop headers.
	{"hop-by-hop", "GET", "1.1", ok + "Connection: close, X-Hop\r\nX-Hop: 1\r\nKeep-Alive: 1\r\nProxy-Connection: x\r\nUpgrade: h2c\r\nA: b\r\nContent-Length: 0\r\n\r\n", ok + "A: b\r\nContent-Length: 0\r\n\r\n", true, false},
	{"nominated, but needed", "GET", "1.1", ok + "Connection: Content-Length, Date\r\nContent-Length: 0\r\n\r\n", ok + "Content-Length: 0\r\n\r\n", true, false},
	{"end to end", "GET", "1.1", ok + "Content-Encoding: br\r\nVia: 1.1 x\r\nServer: y\r\nETag: \"z\"\r\nContent-Length: 0\r\n\r\n", ok + "Content-Encoding: br\r\nVia: 1.1 x\r\nServer: y\r\nETag: \"z\"\r\nContent-Length: 0\r\n\r\n", true, false},
}

// neverSplit lists the cases that are not sent in pieces. Surplus bytes that arrived later would be
// mistaken for the next response, and a body that ends with the connection would become one chunk
// for each piece.
var neverSplit = map[string]bool{
	"surplus": true, "followed by another response": true, "HEAD with a body": true, "204": true, "until close": true,
}

// TestBothSidesOfAResponse plays each of responseCases, at once and byte by byte. A second request
// checks that the client's connection is kept if it should be.
func TestBothSidesOfAResponse(t *testing.T) { onBothEngines(t, testBothSidesOfAResponse) }

func testBothSidesOfAResponse(t *testing.T, eng engine) {
	r := &rawResponder{}
	if testkit.Simulated(t) {
		r.pause = time.Microsecond
	}
	// Two backends that behave the same, so that a retry gets the same response.
	proxy := eng.start(t, nil, startBackend(t, r.serve), startBackend(t, r.serve))
	proxy.awaitBackendsUp(2)
	for _, c := range responseCases {
		for _, pieces := range []bool{false, true} {
			if pieces && (len(c.sent) > 300 || neverSplit[c.name]) {
				continue
			}
			name := c.name
			if pieces {
				name += ", byte by byte"
			}
			checkCase(t, name, func() {
				proxy.closeIdleBackendConns() // a POST is not retried if it gets a connection that the backend has closed
				r.set(c.sent, pieces, c.reset)
				client := proxy.dial()
				version, keepAlive := c.version, ""
				if strings.HasSuffix(version, "+") {
					version, keepAlive = "1.0", "Connection: keep-alive\r\n"
				}
				client.send(c.method + " / HTTP/" + version + "\r\nHost: h\r\n" + keepAlive + "\r\n")
				if truncated := r.compare(t, client, c.want, pieces); truncated {
					return
				}
				if !c.keeps {
					rest, err := client.readToEnd()
					mayBeReset := c.reset || version == "1.0"
					if rest != "" || (err != nil && !mayBeReset) {
						t.Errorf("then %q, %v", rest, err)
					}
					return
				}
				r.set(hello, false /* pieces */, false /* reset */)
				client.send("GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
				if head := client.readHeaders(); status(head) != "200" || client.readBody(5) != "hello" {
					t.Errorf("the next response is %q", head)
				}
			})
		}
	}
}

// compare checks that the client receives want, in which "502" stands for the proxy's own response.
// If the response is sent in pieces, some defects appear too late for a 502, and the response is
// truncated instead.
func (r *rawResponder) compare(t *testing.T, client *rawClient, want string, pieces bool) (truncated bool) {
	t.Helper()
	exact, own := strings.CutSuffix(want, "502")
	got := client.readBody(len(exact))
	close(r.seen)
	if got != exact {
		rest, _ := client.readToEnd()
		t.Fatalf("got %q\nwant %q", got+rest, exact)
	}
	if !own {
		return false
	}
	head := client.readHeaders()
	if pieces && status(head) == "200" && strings.Contains(head, "chunked") {
		rest, _ := client.readToEnd()
		if strings.HasSuffix(rest, "0\r\n\r\n") {
			t.Fatalf("a truncated response looks complete: %q", rest)
		}
		return true
	}
	if status(head) != "502" {
		t.Fatalf("got %q, want 502", head)
	}
	if !strings.HasPrefix(client.readBody(int(contentLength(head))), "502 Bad Gateway: ") {
		t.Error("no reason in the body")
	}
	return false
}

// rawResponder sends raw bytes as the response to one request on each connection, at once or in pieces,
// and closes the connection.
type rawResponder struct {
	pause time.Duration // after each piece, so that the proxy reads it alone

	mu     sync.Mutex
	raw    string
	pieces bool
	reset  bool          // reset the connection once seen is closed
	seen   chan struct{} // closed when the client has got the response
}

func (r *rawResponder) set(raw string, pieces, reset bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.raw, r.pieces, r.reset, r.seen = raw, pieces, reset, make(chan struct{})
}

func (r *rawResponder) serve(c net.Conn, in *bufio.Reader, _ int) {
	if _, err := readHeaders(in); err != nil {
		return
	}
	r.mu.Lock()
	raw, step, reset, seen := r.raw, len(r.raw), r.reset, r.seen
	if r.pieces {
		step = 1
	}
	r.mu.Unlock()
	for i := 0; i < len(raw); i += step {
		if _, err := io.WriteString(c, raw[i:i+step]); err != nil {
			return
		}
		time.Sleep(r.pause)
	}
	if reset {
		<-seen
		_ = c.(socket).SetLinger(0)
		return
	}
	_ = c.(socket).CloseWrite()
	_, _ = io.Copy(io.Discard, in)
}
