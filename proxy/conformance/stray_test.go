package conformance

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// TestStrayBodies: a backend sends a body where HTTP forbids one. No other request gets any of it.
// In each case the backend responds to method with head, and sends "stray" afterwards. The next
// request is a POST, which cannot be retried, and must still get its own response, "hello".
func TestStrayBodies(t *testing.T) { onEveryEngineWithCases(t, testStrayBodies) }

func testStrayBodies(t *testing.T, eng engine) {
	for _, c := range []struct {
		name, method, head string
		late               bool // the body comes after the next request
	}{
		{"HEAD", "HEAD", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", true},
		{"HEAD without a length", "HEAD", "HTTP/1.1 200 OK\r\n\r\n", true},
		{"204", "DELETE", "HTTP/1.1 204 No Content\r\nContent-Length: 5\r\n\r\n", true},
		{"204 without a length", "DELETE", "HTTP/1.1 204 No Content\r\n\r\n", false},
		{"304", "GET", "HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n", true},
		{"304 without a length", "GET", "HTTP/1.1 304 Not Modified\r\n\r\n", false},
	} {
		if !c.late && !testkit.E2E {
			continue // only a real socket shows that an idle connection has unread bytes
		}
		runCase(t, c.name, func(t *testing.T) {
			next, sent := make(chan struct{}), make(chan struct{})
			e := eng.start(t, nil, startBackend(t, func(conn net.Conn, r *bufio.Reader, _ int) {
				for {
					head, err := readHeaders(r)
					if err != nil {
						return
					}
					if strings.HasPrefix(head, "POST") {
						_, _ = io.WriteString(conn, hello)
						continue
					}
					_, _ = io.WriteString(conn, c.head)
					if c.late {
						<-next
					}
					_, _ = io.WriteString(conn, "stray")
					close(sent)
				}
			}))
			e.awaitBackendsUp(1)
			p := e.dial().send(c.method + " / HTTP/1.1\r\nHost: a\r\n\r\n")
			_ = p.readHeaders()
			if !c.late {
				<-sent
			}
			p.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n")
			if c.late {
				time.Sleep(20 * time.Millisecond) // the request is on its way
				close(next)
			}
			if head := p.readHeaders(); status(head) != "200" || p.readBody(5) != "hello" {
				t.Errorf("the next request got %q", head)
			}
		})
	}
}

// TestStrayBodyAfterTheNextRequest: if the headers did not announce the stray bytes, the next
// request is retried, provided that it may be.
func TestStrayBodyAfterTheNextRequest(t *testing.T) {
	onBothEngines(t, testStrayBodyAfterTheNextRequest)
}

func testStrayBodyAfterTheNextRequest(t *testing.T, eng engine) {
	// n is the number of the backend connection. On the first connection, stray bytes precede the second response.
	e := eng.start(t, nil, startBackend(t, func(conn net.Conn, r *bufio.Reader, n int) {
		for i := 0; ; i++ {
			if _, err := readHeaders(r); err != nil {
				return
			}
			response := hello
			switch {
			case n == 0 && i == 0:
				response = "HTTP/1.1 204 No Content\r\n\r\n"
			case n == 0:
				response = "stray" + hello
			}
			_, _ = io.WriteString(conn, response)
		}
	}))
	e.awaitBackendsUp(1)
	p := e.dial()
	for _, want := range []string{"204", "200"} {
		if head := p.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").readHeaders(); status(head) != want {
			t.Errorf("%q, want %s", head, want)
		}
	}
}
