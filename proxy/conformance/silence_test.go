package conformance

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
)

// TestSilenceWithinAResponse: the client's timeout does not limit how long a backend may pause, and
// an event stream may pause forever.
func TestSilenceWithinAResponse(t *testing.T) { onEveryEngineWithCases(t, testSilenceWithinAResponse) }

func testSilenceWithinAResponse(t *testing.T, eng engine) {
	const limit = 100 * time.Millisecond
	for _, c := range []struct {
		name, fields string
		silence      time.Duration // Timeouts.Silence; 0 for the default of an hour
		complete     bool          // the client gets the chunk that the backend sends after its pause
	}{
		{"report", "Content-Type: text/csv\r\n", 0, true},
		{"report with a limit", "Content-Type: text/csv\r\n", limit, false},
		{"events", "Content-Type: Text/Event-Stream;charset=utf-8\r\n", limit, true},
	} {
		runCase(t, c.name, func(t *testing.T) {
			e := eng.start(t, func(cfg *exchange.Config) { cfg.Timeouts.Body, cfg.Timeouts.Silence = limit, c.silence },
				startBackend(t, func(conn net.Conn, r *bufio.Reader, _ int) {
					_, _ = readHeaders(r)
					_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n"+c.fields+"Transfer-Encoding: chunked\r\n\r\n3\r\none\r\n")
					// The backend pauses in a read, which ends early if the proxy closes the connection.
					pause := testkit.Patience // the proxy ends it
					if c.complete {
						pause = limit * 5 / 2
					}
					_ = conn.SetReadDeadline(time.Now().Add(pause))
					if _, err := r.ReadByte(); !errors.Is(err, os.ErrDeadlineExceeded) {
						return
					}
					_ = conn.SetReadDeadline(time.Time{})
					_, _ = io.WriteString(conn, "3\r\ntwo\r\n0\r\n\r\n")
					_, _ = io.Copy(io.Discard, r)
				}))
			p := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
			if head := p.readHeaders(); status(head) != "200" {
				t.Fatal(head)
			}
			if rest, _ := p.readToEnd(); strings.HasSuffix(rest, "two\r\n0\r\n\r\n") != c.complete {
				t.Errorf("got %q", rest)
			}
		})
	}
}
