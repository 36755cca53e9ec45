package conformance

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
)

// shortTimeout is the timeout that a case of TestTimeouts examines.
const shortTimeout = 200 * time.Millisecond

// requestWithTimeouts starts an engine with the timeouts as changed by shorten, and sends request
// to it. It returns the client, and a time before the engine accepted the client. The backend never
// responds to /hang, and stops in the middle of its response to /stall.
func requestWithTimeouts(t *testing.T, eng engine, shorten func(*exchange.Timeouts), request string) (p *rawClient, began time.Time) {
	t.Helper()
	hang := make(chan struct{})
	gate, open := closedGate(100) // the client is not accepted before open is called
	e := eng.start(t, func(c *exchange.Config) {
		c.Gate = gate
		shorten(&c.Timeouts)
	}, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		for {
			head, err := readHeaders(r)
			switch {
			case err != nil:
				return
			case strings.Contains(head, "/hang"):
				<-hang
				return
			case strings.Contains(head, "/stall"):
				_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc")
				<-hang
				return
			case strings.Contains(head, "POST"):
				_, _ = r.Discard(9)
			}
			_, _ = io.WriteString(c, hello)
		}
	}))
	t.Cleanup(func() { close(hang) }) // before the backend waits for its connections
	p = e.dial().send(request)
	began = time.Now()
	open()
	return p, began
}

// TestTimeouts shortens one timeout in each case, and checks what the client gets and when.
func TestTimeouts(t *testing.T) { onBothEnginesWithCases(t, testTimeouts) }

func testTimeouts(t *testing.T, eng engine) {
	runCase(t, "head", func(t *testing.T) {
		p, began := requestWithTimeouts(t, eng, func(c *exchange.Timeouts) { c.Headers = shortTimeout }, "GET / HTTP/1.1\r\nHo")
		if head := p.readHeaders(); status(head) != "408" {
			t.Error(head)
		}
		checkElapsed(t, began, shortTimeout)
		_, _ = p.readToEnd()
	})
	runCase(t, "silent client", func(t *testing.T) {
		p, began := requestWithTimeouts(t, eng, func(c *exchange.Timeouts) { c.Headers, c.KeepAlive = shortTimeout, shortTimeout }, "")
		p.expectClosed()
		checkElapsed(t, began, shortTimeout)
	})
	runCase(t, "keep-alive", func(t *testing.T) {
		p, began := requestWithTimeouts(t, eng, func(c *exchange.Timeouts) { c.KeepAlive = shortTimeout }, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		p.readHeaders()
		p.readBody(5)
		p.expectClosed()
		checkElapsed(t, began, shortTimeout)
	})
	runCase(t, "request body", func(t *testing.T) {
		p, began := requestWithTimeouts(t, eng, func(c *exchange.Timeouts) { c.Body = shortTimeout }, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nabc")
		if head := p.readHeaders(); status(head) != "408" {
			t.Error(head)
		}
		checkElapsed(t, began, shortTimeout)
		_, _ = p.readToEnd()
	})
	runCase(t, "response", func(t *testing.T) {
		p, began := requestWithTimeouts(t, eng, func(c *exchange.Timeouts) { c.Response = shortTimeout }, "GET /hang HTTP/1.1\r\nHost: a\r\n\r\n")
		if head := p.readHeaders(); status(head) != "504" {
			t.Error(head)
		}
		checkElapsed(t, began, shortTimeout)
	})
	runCase(t, "response body", func(t *testing.T) {
		p, began := requestWithTimeouts(t, eng, func(c *exchange.Timeouts) { c.Silence = shortTimeout }, "GET /stall HTTP/1.1\r\nHost: a\r\n\r\n")
		p.readHeaders()
		if rest, _ := p.readToEnd(); rest != "abc" {
			t.Errorf("rest %q", rest)
		}
		// The proxy first holds a short, incomplete response back, so that it could still retry the
		// request. The timeout begins when it forwards the response.
		checkElapsed(t, began, holdBackTime+shortTimeout)
	})
}

// TestSlowRequestBody: the timeout for a body applies to each pause, not to the complete body.
func TestSlowRequestBody(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) { testSlowRequestBody(t, goroutines) })
}

func testSlowRequestBody(t *testing.T, eng engine) {
	p, _ := requestWithTimeouts(t, eng, func(c *exchange.Timeouts) { c.Body = time.Second }, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n")
	for range 9 {
		time.Sleep(130 * time.Millisecond)
		p.send("x")
	}
	if head := p.readHeaders(); status(head) != "200" {
		t.Error(head)
	}
}
