package conformance

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
)

// leavingAt lists the points at which a client leaves, by what the backend has sent until then.
var leavingAt = []struct{ name, sent string }{
	{"before the response", ""},
	{"after an interim response", "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n"},
	{"between events", "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n"},
	{"between events without chunking", "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\none"},
}

// TestHalfClosedClient: a client that only closes its sending side still gets the complete
// response.
func TestHalfClosedClient(t *testing.T) { onEveryEngineWithCases(t, testHalfClosedClient) }

func testHalfClosedClient(t *testing.T, eng engine) {
	const chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
	// The backend sends sent, then the client half-closes, and then the backend sends later. want lists
	// the statuses that the client receives, followed by the body.
	for _, c := range []struct{ name, sent, later, want string }{
		{"before the response", "", hello, "200 hello"},
		{"after an interim response", "HTTP/1.1 103 E\r\n\r\n", hello, "103 200 hello"},
		{"between chunks", chunked + "3\r\none\r\n", "3\r\ntwo\r\n0\r\n\r\n", "200 onetwo"},
		{"within a chunk", chunked + "3\r\non", "e\r\n0\r\n\r\n", "200 one"},
		{"before the last chunk", chunked, "0\r\n\r\n", "200 "},
		{"no HTTP", "", "rubbish", "502 502 Bad Gateway: the backend sent an invalid response\n"},
		{"bad chunks", "", chunked + "x", "502 502 Bad Gateway: the backend sent an invalid response\n"},
	} {
		runCase(t, c.name, func(t *testing.T) {
			e := eng.start(t, nil, startBackend(t, func(conn net.Conn, r *bufio.Reader, _ int) {
				_, _ = readHeaders(r)
				_, _ = io.WriteString(conn, c.sent)
				time.Sleep(400 * time.Millisecond) // long enough for either engine to notice
				_, _ = io.WriteString(conn, c.later)
				_, _ = io.Copy(io.Discard, r)
			}))
			p := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
			if c.sent != "" {
				_, _ = p.r.Peek(1)
			}
			_ = p.CloseWrite()
			got := ""
			for {
				r, err := http.ReadResponse(p.r, nil)
				if err != nil {
					t.Fatalf("%v after %q", err, got)
				}
				got += strconv.Itoa(r.StatusCode) + " "
				if r.StatusCode < 200 {
					continue
				}
				body, err := io.ReadAll(r.Body)
				got += string(body)
				if got != c.want || err != nil {
					t.Errorf("got %q, %v", got, err)
				}
				break
			}
			p.expectClosed()
		})
	}
}

// TestCancelledStream: when an HTTP/2 client cancels its request, the backend notices that or never
// gets the request, and there is no retry. e.records receives the proxy's record of each request
// that has ended.
func TestCancelledStream(t *testing.T) { onEveryEngineWithCases(t, testCancelledStream) }

func testCancelledStream(t *testing.T, eng engine) {
	for _, c := range []struct {
		name, method, options string // options are those of the backend
		busy                  bool   // the only slot is taken
		sent                  string // what the backend sends before the client cancels
	}{
		{"waiting", "DELETE", "", false, ""},
		{"in the queue", "DELETE", " maxconn=1", true, ""},
		{"within the response", "GET", "", false, leavingAt[2].sent},
	} {
		runCase(t, c.name, func(t *testing.T) {
			methods, backendReadErr, release := make(chan string, 9), make(chan error, 9), make(chan struct{})
			e := eng.start(t, nil, startBackend(t, func(conn net.Conn, r *bufio.Reader, _ int) {
				head, _ := readHeaders(r)
				methods <- head[:strings.IndexByte(head, ' ')]
				if strings.HasPrefix(head, "POST") {
					<-release
					_, _ = io.WriteString(conn, hello)
					return
				}
				_, _ = io.WriteString(conn, c.sent)
				_, err := r.ReadByte()
				backendReadErr <- err
			})+c.options, startBackend(t, replies(hello))+" weight=0")
			e.awaitBackendsUp(2)
			if c.busy {
				e.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n")
				<-methods
			}
			ctx, cancel := context.WithCancel(t.Context())
			tr := e.http2()
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				req, _ := http.NewRequestWithContext(ctx, c.method, e.url("/"), nil)
				if resp, err := tr.RoundTrip(req); err == nil {
					_, _ = io.Copy(io.Discard, resp.Body)
					_ = resp.Body.Close()
				}
			}()
			if c.busy {
				testkit.Eventually(t, "the request to be queued", func() bool { return e.set.Waiting() == 1 })
			} else {
				<-methods
			}
			cancel()
			<-ended
			r := <-e.records
			if r.End != exchange.EndClientGone || r.Retries > 0 || e.set.Waiting() > 0 {
				t.Errorf("recorded %q after %d retries", r.End, r.Retries)
			}
			if !c.busy {
				<-backendReadErr
			}
			close(release)
			if len(methods) > 0 {
				t.Errorf("the backend got another %s", <-methods)
			}
		})
	}
}
