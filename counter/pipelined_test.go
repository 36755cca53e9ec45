package counter

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// These tests pipeline requests on one connection. Responses are compared as their status and body,
// so "200 3" is the response to the third visit.
const getVisit = "GET / HTTP/1.1\r\nHost: x\r\n\r\n"

// Visits that arrive together are counted by one call to the store. Their responses are sent in
// order in one write, even with other requests between them.
func TestPipelinedVisitsShareACall(t *testing.T) {
	store := &memoryStore{}
	runInFakeTime(t, Config{Store: store}, func(t *testing.T, p *pipeListener, _ *Counter, _ func()) {
		conn := p.dial()
		defer conn.Close()
		_, _ = io.WriteString(conn, strings.Repeat(getVisit, 5)+"GET /a HTTP/1.1\r\nHost: x\r\n\r\n"+strings.Repeat(getVisit, 5))
		all := make([]byte, 64<<10)
		n, err := conn.Read(all) // one read from a pipe returns the data of one write
		if err != nil {
			t.Fatal(err)
		}
		in := bufio.NewReader(strings.NewReader(string(all[:n])))
		for _, want := range append(append(numberedResponses(5), "404 not found"), numberedResponses(10)[5:]...) {
			if got, _, err := readResponse(in, false /* head */); got != want {
				t.Errorf("response %q, %v, want %q", got, err, want)
			}
		}
		if store.batches() != 1 {
			t.Errorf("%d calls to the store", store.batches())
		}
	})
}

// A client that sends more than the counter reads ahead still gets every number once.
func TestMoreRequestsThanMaxPending(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const visits = 5 * maxPending
		c := startCounter(t, Config{MaxWaiting: 2 * maxPending})
		got, closed := exchangeRaw(t, c.Addr().String(), strings.Repeat(getVisit, visits), visits)
		if want := numberedResponses(visits); strings.Join(got, "|") != strings.Join(want, "|") || closed {
			t.Errorf("responses %q, closed %v", got, closed)
		}
	})
}

// Each visit on a connection has its own timeout, and a late result never becomes the response to
// another visit.
func TestPipelinedTimeouts(t *testing.T) {
	store := &memoryStore{}
	runInFakeTime(t, Config{VisitTimeout: time.Second, Store: store}, func(t *testing.T, p *pipeListener, _ *Counter, _ func()) {
		store.before = func(_ context.Context, tokens []string) error {
			if len(tokens) == 3 {
				time.Sleep(4 * time.Second)
			}
			return nil
		}
		conn := p.dial()
		defer conn.Close()
		in := bufio.NewReader(conn)
		expect := func(want string) { t.Helper(); expectResponse(t, in, want) }
		// The first three visits are stuck in a call to the store, which counts them late. The next
		// two time out in the queue.
		_, _ = io.WriteString(conn, strings.Repeat(getVisit, 3))
		synctest.Wait()
		_, _ = io.WriteString(conn, strings.Repeat(getVisit, 2))
		for range 3 {
			expect("503 " + strings.TrimSpace(textUncertain))
		}
		for range 2 {
			expect("503 " + strings.TrimSpace(textNotCounted))
		}
		time.Sleep(4 * time.Second)
		_, _ = io.WriteString(conn, getVisit)
		expect("200 4")
	})
}

// A connection with pipelined requests is not closed while the counter drains, since more of them may be on their way.
func TestStopWithPipelinedVisits(t *testing.T) {
	runInFakeTime(t, Config{}, func(t *testing.T, p *pipeListener, _ *Counter, stop func()) {
		conn := p.dial()
		defer conn.Close()
		in := bufio.NewReader(conn)
		expect := func(want string) { t.Helper(); expectResponse(t, in, want) }
		_, _ = io.WriteString(conn, getVisit+getVisit)
		expect("200 1")
		expect("200 2")
		stop()
		synctest.Wait()
		_, _ = io.WriteString(conn, getVisit)
		expect("200 3")
		if timeUntilClosed(t, conn) > time.Second {
			t.Error("the connection stays open after it has become idle")
		}
	})
}

// A client that sends its requests and half-closes gets all responses but the last. The last
// response may be missing, because at EOF the counter waits only for the earlier ones (see
// handleReadError). A client that disconnects leaves no state behind.
func TestPipelinedAndHalfClosed(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := startCounter(t, Config{})
		conn := testkit.Dial(t, c.Addr().String())
		defer conn.Close()
		_, _ = io.WriteString(conn, strings.Repeat(getVisit, 10))
		_ = testkit.CloseWrite(conn)
		_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
		all, _ := io.ReadAll(conn)
		if n := strings.Count(string(all), " 200 OK"); n < 9 {
			t.Errorf("%d responses", n)
		}
		testkit.Eventually(t, "its connection is removed", func() bool { return len(c.conns.snapshot(nil)) == 0 })
	})
}

// splitConn reads from its own pipe, so that a test can end the input without closing the output.
type splitConn struct {
	net.Conn
	input io.Reader
}

func (c splitConn) Read(b []byte) (int, error) { return c.input.Read(b) }

// A half-close does not cut off responses that the client has not read yet.
func TestHalfCloseWhileResponsesAreWritten(t *testing.T) {
	runInFakeTime(t, Config{}, func(t *testing.T, p *pipeListener, _ *Counter, _ func()) {
		client, server := net.Pipe()
		defer client.Close()
		input, requests := io.Pipe()
		p.ready <- splitConn{Conn: server, input: input}
		_, _ = io.WriteString(requests, strings.Repeat(getVisit, 10))
		synctest.Wait() // the counter is blocked in the write of the responses
		_ = requests.Close()
		synctest.Wait()
		all, _ := io.ReadAll(client)
		if n := strings.Count(string(all), " 200 OK"); n != 10 {
			t.Errorf("%d responses, want 10", n)
		}
	})
}

// expectResponse reads the next response and compares it with want.
func expectResponse(t *testing.T, in *bufio.Reader, want string) {
	t.Helper()
	if a, _, err := readResponse(in, false /* head */); a != want {
		t.Errorf("response %q, %v, want %q", a, err, want)
	}
}
