package conformance

import (
	"bufio"
	"io"
	"net"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/upstream"
)

// TestLimitOfIdleConnections: a request that cannot be retried does not get a connection that has
// been idle for so long that the backend may be about to close it. Of three POSTs, the second must
// reuse the connection of the first, and the third, which comes after a pause, must not. The
// backend numbers its connections with n.
func TestLimitOfIdleConnections(t *testing.T) {
	onBothEngines(t, func(t *testing.T, eng engine) {
		connNumbers := make(chan int, 3) // the connections of the requests
		e := eng.start(t, nil, startBackend(t, func(conn net.Conn, r *bufio.Reader, n int) {
			for {
				if _, err := readHeaders(r); err != nil {
					return
				}
				connNumbers <- n
				_, _ = io.WriteString(conn, hello)
			}
		}))
		e.awaitBackendsUp(1)
		p := e.dial()
		last := -1
		for i := range 3 {
			if i == 2 {
				time.Sleep(upstream.MaxIdleWithoutRetry)
			}
			p.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n")
			if head := p.readHeaders(); status(head) != "200" || p.readBody(5) != "hello" {
				t.Errorf("request %d got %q", i, head)
			}
			<-e.records // the connection is idle from now on at the latest
			n := <-connNumbers
			if i == 1 && n != last && testkit.Simulated(t) {
				t.Error("a connection that has just become idle is not used")
			}
			if i == 2 && n == last {
				t.Error("the connection was idle for too long")
			}
			last = n
		}
	})
}
