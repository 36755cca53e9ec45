package counter

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// exchangeRaw sends bytes over a new connection. It returns the responses when count of them have
// arrived or the counter closes the connection.
func exchangeRaw(t *testing.T, addr, send string, count int) (got []string, closed bool) {
	t.Helper()
	conn := testkit.Dial(t, addr)
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	go io.WriteString(conn, send)
	in := bufio.NewReader(conn)
	for range count {
		status, _, err := readResponse(in, strings.HasPrefix(send, "HEAD"))
		if err != nil {
			t.Errorf("%.60q: after %q: %v", send, got, err)
			return got, true
		}
		got = append(got, status)
	}
	if count > 0 && !strings.Contains(got[count-1], " close") {
		return got, false
	}
	_, err := in.ReadByte()
	return got, errors.Is(err, io.EOF)
}

// readResponse returns a response as "200 1", with " close" if the connection ends.
func readResponse(in *bufio.Reader, head bool) (string, *http.Response, error) {
	method := "GET"
	if head {
		method = "HEAD"
	}
	resp, err := http.ReadResponse(in, &http.Request{Method: method})
	if err != nil {
		return "", nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	text := strings.TrimSpace(fmt.Sprintf("%d %s", resp.StatusCode, strings.TrimSuffix(string(body), "\n")))
	if resp.Close {
		text += " close"
	}
	return text, resp, err
}

// TestRawRequests sends raw bytes. A request that could smuggle a second request must end the
// connection. Each expected response is its status and body, followed by "close" if the connection
// ends.
func TestRawRequests(t *testing.T) {
	const get = "GET / HTTP/1.1\r\nHost: x\r\n"
	bad := func(reason string) string { return "400 " + reason + " close" }
	for _, tc := range []struct {
		name, send string
		want       []string
	}{
		{"two in turn", get + "\r\n" + get + "\r\n", []string{"200 1", "200 2"}},
		{"leading empty line", "\r\n" + get + "\r\n", []string{"200 1"}},
		{"many at once, the last closes", strings.Repeat(get+"\r\n", 20) + get + "Connection: close\r\n\r\n", append(numberedResponses(20), "200 21 close")},
		{"nothing after close", get + "Connection: close\r\n\r\n" + get + "\r\n", []string{"200 1 close"}},
		{"health, visit, not found", "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n" + get + "\r\nGET /a HTTP/1.1\r\nHost: x\r\n\r\n", []string{"200 ok", "200 1", "404 not found"}},
		{"absolute form", "GET http://x/ HTTP/1.1\r\nHost: x\r\n\r\n", []string{"200 1"}},
		{"HTTP/1.0", "GET / HTTP/1.0\r\n\r\n", []string{"200 1 close"}},
		{"HTTP/1.0 with keep-alive", "GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\nGET / HTTP/1.0\r\n\r\n", []string{"200 1", "200 2 close"}},
		{"HEAD", "HEAD / HTTP/1.1\r\nHost: x\r\n\r\nHEAD /a HTTP/1.1\r\nHost: x\r\n\r\nHEAD / HTTP/1.0\r\n\r\n", []string{"200", "404", "200 close"}},
		{"headers of exactly 16 KiB", get + "A: " + strings.Repeat("a", maxHeaderBytes-len(get)-7) + "\r\n\r\n", []string{"200 1"}}, // 7 is the length of "A: " and two CRLFs
		{"headers of one byte more", get + "A: " + strings.Repeat("a", maxHeaderBytes-len(get)-6) + "\r\n\r\n" + get + "\r\n", []string{"431 the headers are larger than the limit close"}},
		{"endless header", get + "A: " + strings.Repeat("a", 200<<10), []string{"431 the headers are larger than the limit close"}},

		{"GET with a body that is a request", get + "Content-Length: 50\r\n\r\n" + get + "\r\n", []string{bad(errBody.Reason)}},
		{"GET, chunked", get + "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n" + get + "\r\n", []string{bad(errBody.Reason)}},
		{"HEAD with a body", "HEAD / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nG" + get + "\r\n", []string{"400 close"}},
		{"both framings", get + "Content-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n" + get + "\r\n", []string{bad("both Content-Length and Transfer-Encoding")}},
		{"two lengths", get + "Content-Length: 0\r\nContent-Length: 38\r\n\r\n" + get + "\r\n", []string{bad("more than one Content-Length")}},
		{"encoding with a space before the colon", get + "Transfer-Encoding : chunked\r\n\r\n0\r\n\r\n" + get + "\r\n", []string{bad("invalid character in a header name")}},
		{"folded encoding", get + "Transfer-Encoding:\r\n chunked\r\n\r\n0\r\n\r\n", []string{bad("Transfer-Encoding is not chunked")}},
		{"POST with a body", "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc" + get + "\r\n", []string{"405 method not allowed close"}},
		{"POST elsewhere, chunked", "POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n", []string{"404 not found close"}},
		{"POST of a megabyte", "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 1048576\r\n\r\n" + strings.Repeat("x", 100<<10), []string{"405 method not allowed close"}},
		{"POST without a body", "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n" + get + "\r\n", []string{"405 method not allowed", "200 1"}},
		{"bare line feeds", "GET / HTTP/1.1\nHost: x\n\n", []string{bad("a line does not end in CRLF")}},
		{"a bare line feed after a good request", get + "\r\n" + get + "\n", []string{"200 1", bad("a line does not end in CRLF")}},
		{"no host", "GET / HTTP/1.1\r\n\r\n", []string{bad("Host is missing")}},
		{"HTTP/2", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", []string{"505 HTTP version not supported close"}},
		{"TLS", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\n", []string{bad("malformed request line")}},
		{"CONNECT", "CONNECT x:80 HTTP/1.1\r\nHost: x:80\r\n\r\n", []string{"405 CONNECT is not supported close"}},
		{"two keys", get + "Idempotency-Key: a\r\nIdempotency-Key: a\r\n\r\n" + get + "\r\n", []string{"400 " + errKeyRepeated.Error(), "200 1"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			// A real socket sends a reset if it is closed with unread bytes.
			testkit.InBothTiers(t, func(t *testing.T) {
				c := startCounter(t, Config{Grace: time.Millisecond, VisitTimeout: testkit.Patience})
				got, closed := exchangeRaw(t, c.Addr().String(), tc.send, len(tc.want))
				if strings.Join(got, "|") != strings.Join(tc.want, "|") {
					t.Errorf("responses %q, want %q", got, tc.want)
				}
				if want := strings.HasSuffix(tc.want[len(tc.want)-1], " close"); closed != want {
					t.Errorf("connection closed %v, want %v", closed, want)
				}
				counted := 0 // the last number in the expected responses
				for _, response := range tc.want {
					if body, ok := strings.CutPrefix(response, "200 "); ok {
						var n int
						if scanned, _ := fmt.Sscan(body, &n); scanned == 1 {
							counted = n
						}
					}
				}
				if st := c.Status().(Status); int(st.Visits) != counted {
					t.Errorf("%d visits counted, want %d", st.Visits, counted)
				}
			})
		})
	}
}

// numberedResponses returns the responses to the first n visits, in the form of readResponse.
func numberedResponses(n int) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprintf("200 %d", i+1))
	}
	return list
}

// Every response has these headers.
func TestResponseHeaders(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := startCounter(t, Config{})
		for _, path := range []string{"/", "/healthz", "/nowhere"} {
			resp, body := c.do("GET", path)
			when, err := http.ParseTime(resp.Header.Get("Date"))
			if err != nil || !when.Equal(time.Now().Truncate(time.Second)) {
				t.Errorf("%s: Date %q: %v", path, resp.Header.Get("Date"), err)
			}
			if resp.ContentLength != int64(len(body)) || resp.Header.Get("Connection") != "" {
				t.Errorf("%s: %d bytes with Content-Length %d, Connection %q", path, len(body), resp.ContentLength, resp.Header.Get("Connection"))
			}
		}
		if resp, _ := c.do("HEAD", "/healthz"); resp.ContentLength != 3 {
			t.Errorf("HEAD /healthz: Content-Length %d, want the same as for GET", resp.ContentLength)
		}
	})
}

// pipeListener is a listener with in-memory connections, for tests in fake time. Writes block
// until they are read.
type pipeListener struct {
	ready  chan net.Conn
	closed chan struct{}
	once   sync.Once
	fail   []error // errors that Accept returns first
}

func newPipeListener(fail ...error) *pipeListener {
	return &pipeListener{ready: make(chan net.Conn), closed: make(chan struct{}), fail: fail}
}

func (p *pipeListener) Accept() (net.Conn, error) {
	if len(p.fail) > 0 {
		err := p.fail[0]
		p.fail = p.fail[1:]
		return nil, err
	}
	select {
	case c := <-p.ready:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipeListener) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (p *pipeListener) dial() net.Conn {
	client, server := net.Pipe()
	p.ready <- server
	return client
}

// runInFakeTime runs a counter in fake time and calls f. The first calls of Accept return the
// errors in fail.
func runInFakeTime(t *testing.T, cfg Config, f func(t *testing.T, p *pipeListener, c *Counter, stop func()), fail ...error) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeListener(fail...)
		c, stop, done := p.serve(t, cfg)
		f(t, p, c, stop)
		stop()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
}

// serve runs a counter on p until stop; done receives the error of Run.
func (p *pipeListener) serve(t *testing.T, cfg Config) (c *Counter, stop func(), done chan error) {
	t.Helper()
	cfg.Listener = p
	if cfg.Store == nil {
		cfg.Store = &memoryStore{}
	}
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done = make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	return c, stop, done
}

// sendGet sends one GET request on conn and reads the response.
func sendGet(conn net.Conn, path string) (string, *http.Response, error) {
	go fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", path)
	return readResponse(bufio.NewReader(conn), false /* head */)
}

// timeUntilClosed returns how long the counter keeps the connection open.
func timeUntilClosed(t *testing.T, conn net.Conn) time.Duration {
	t.Helper()
	begin := time.Now()
	if n, err := conn.Read(make([]byte, 1)); n != 0 || !errors.Is(err, io.EOF) {
		t.Errorf("read %d bytes, %v, want EOF", n, err)
	}
	return time.Since(begin)
}

// withinSweepDelay reports whether got equals want, allowing for the delay of the periodic sweep.
func withinSweepDelay(got, want time.Duration) bool { return got >= want && got <= want+2*sweepMax }

// The header timeout counts from the first byte of a request, however the rest trickles in. The
// longer idle timeout applies between requests.
func TestSlowClientsAreDisconnected(t *testing.T) {
	const get = "GET / HTTP/1.1\r\nHost: x\r\n\r\n"
	for _, tc := range []struct {
		name   string
		visits bool          // the client begins with a visit
		idle   time.Duration // then it is silent for this long
		pieces []string      // then it sends these, one second apart
		want   time.Duration // from the last piece to the end of the connection
	}{
		{name: "silent from the start", want: readHeaderTimeout},
		{name: "incomplete request", pieces: []string{get[:20]}, want: readHeaderTimeout},
		{name: "incomplete request after a visit", visits: true, idle: time.Minute, pieces: []string{get[:20]}, want: readHeaderTimeout},
		{name: "a byte each second", pieces: strings.Split(get[:4], ""), want: readHeaderTimeout - 3*time.Second},
		{name: "only empty lines", pieces: slices.Repeat([]string{"\r\n"}, 4), want: readHeaderTimeout - 3*time.Second},
		{name: "idle after a visit", visits: true, want: idleTimeout},
	} {
		t.Run(tc.name, func(t *testing.T) {
			runInFakeTime(t, Config{}, func(t *testing.T, p *pipeListener, _ *Counter, _ func()) {
				conn := p.dial()
				defer conn.Close()
				if tc.visits {
					if a, _, err := sendGet(conn, "/"); err != nil || !strings.HasPrefix(a, "200 ") {
						t.Errorf("response %q, %v", a, err)
					}
				}
				time.Sleep(tc.idle)
				for i, piece := range tc.pieces {
					if i > 0 {
						time.Sleep(time.Second)
					}
					_, _ = io.WriteString(conn, piece)
				}
				if got := timeUntilClosed(t, conn); !withinSweepDelay(got, tc.want) {
					t.Errorf("closed after %v, want %v", got, tc.want)
				}
			})
		})
	}
}

// A client that does not read its response does not delay others, and is disconnected.
func TestClientThatDoesNotRead(t *testing.T) {
	runInFakeTime(t, Config{VisitTimeout: time.Second}, func(t *testing.T, p *pipeListener, c *Counter, _ func()) {
		notReading := p.dial()
		defer notReading.Close()
		_, _ = io.WriteString(notReading, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		synctest.Wait()
		other := p.dial()
		defer other.Close()
		begin := time.Now()
		go io.WriteString(other, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		if a, _, err := readResponse(bufio.NewReader(other), false /* head */); a != "200 2" || time.Since(begin) != 0 {
			t.Errorf("the other client got %q, %v, after %v", a, err, time.Since(begin))
		}
		time.Sleep(c.writeTimeout() + time.Second)
		synctest.Wait()
		if n := len(c.conns.snapshot(nil)); n != 1 {
			t.Errorf("%d connections are open, want the other one", n)
		}
	})
}

// Without file descriptors the counter waits and tries again.
func TestAcceptErrorsAreRetried(t *testing.T) {
	errNoFiles := &net.OpError{Op: "accept", Err: syscall.EMFILE}
	runInFakeTime(t, Config{}, func(t *testing.T, p *pipeListener, _ *Counter, _ func()) {
		begin := time.Now()
		conn := p.dial()
		defer conn.Close()
		if got := time.Since(begin); got != (5+10+20)*time.Millisecond {
			t.Errorf("accepted after %v, want three growing pauses", got)
		}
		go io.WriteString(conn, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		if a, _, err := readResponse(bufio.NewReader(conn), false /* head */); a != "200 1" {
			t.Errorf("response %q, %v", a, err)
		}
	}, errNoFiles, errNoFiles, errNoFiles)
}

// A client that disconnects before its visit is sent is not counted.
func TestDisconnectWithdrawsWaitingVisit(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store, begun, release := newHeldStore()
		c := startCounter(t, Config{Store: store})
		first := make(chan string, 1)
		go func() {
			_, body, err := c.try("GET", "/")
			first <- body + errText(err)
		}()
		testkit.Eventually(t, "the first visit is in flight", func() bool { return begun.Load() == 1 })
		gone := testkit.Dial(t, c.Addr().String())
		_, _ = io.WriteString(gone, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		testkit.Eventually(t, "the second waits", func() bool { return c.batcher.size() == 1 })
		gone.Close()
		testkit.Eventually(t, "it was withdrawn", func() bool { return c.batcher.size() == 0 && c.Status().(Status).Left == 1 })
		close(release)
		if got := <-first; got != "1\n" {
			t.Errorf("the first got %q", got)
		}
		if _, body := c.do("GET", "/"); body != "2\n" {
			t.Errorf("the next got %q", body)
		}
	})
}

// A connection stays usable after a visit timed out, and the late outcome is discarded. The store
// takes 4 s for the first visit, which is counted as number 1 although its client got 503. The
// second visit times out before it is sent to the store, so the third gets number 2.
func TestConnectionSurvivesVisitTimeout(t *testing.T) {
	var calls atomic.Int32
	store := &memoryStore{}
	runInFakeTime(t, Config{VisitTimeout: time.Second, Store: store}, func(t *testing.T, p *pipeListener, _ *Counter, _ func()) {
		store.before = func(context.Context, []string) error {
			if calls.Add(1) == 1 {
				time.Sleep(4 * time.Second)
			}
			return nil
		}
		conn := p.dial()
		defer conn.Close()
		expect := func(want string) {
			t.Helper()
			if a, _, err := sendGet(conn, "/"); a != want {
				t.Errorf("response %q, %v, want %q", a, err, want)
			}
		}
		expect("503 " + strings.TrimSpace(textUncertain))  // sent, and without a result in time
		expect("503 " + strings.TrimSpace(textNotCounted)) // still waiting
		time.Sleep(2 * time.Second)
		expect("200 2")
		expect("200 3")
	})
}

// The buffer that a request with large headers needed is released.
func TestLargeReadBufferIsReleased(t *testing.T) {
	runInFakeTime(t, Config{}, func(t *testing.T, p *pipeListener, c *Counter, _ func()) {
		conn := p.dial()
		defer conn.Close()
		in := bufio.NewReader(conn)
		for _, fill := range []int{10, 3000, 12000, 10} {
			go fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: x\r\nA: %s\r\n\r\n", strings.Repeat("a", fill))
			if a, _, err := readResponse(in, false /* head */); !strings.HasPrefix(a, "200") {
				t.Errorf("response %q, %v", a, err)
			}
			synctest.Wait()
			if got := cap(c.conns.snapshot(nil)[0].in); got > maxKeptBufferSize {
				t.Errorf("after a request of %d bytes, a buffer of %d is kept", fill, got)
			}
		}
	})
}

// A request that is incomplete when the counter stops still gets its response.
func TestStopWaitsForIncompleteRequest(t *testing.T) {
	runInFakeTime(t, Config{}, func(t *testing.T, p *pipeListener, _ *Counter, stop func()) {
		conn := p.dial()
		defer conn.Close()
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: ")
		stop()
		time.Sleep(3 * time.Second) // the listener is closed by now
		go io.WriteString(conn, "x\r\n\r\n")
		if a, _, err := readResponse(bufio.NewReader(conn), false /* head */); a != "200 1 close" {
			t.Errorf("response %q, %v", a, err)
		}
	})
}

// BenchmarkVisit measures the HTTP cost of a visit over TCP, with 50 clients and a store
// that takes no time. The work of the clients is included.
func BenchmarkVisit(b *testing.B) {
	c, err := New(Config{Listener: testkit.Listen(b), Store: instantStore{}})
	if err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(b.Context())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	b.ReportAllocs()
	b.SetParallelism(25)
	b.RunParallel(func(pb *testing.PB) {
		conn, err := testkit.Dialer(b)(b.Context(), c.Addr().String())
		if err != nil {
			b.Error(err)
			return
		}
		defer conn.Close()
		request := []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		answer := make([]byte, 1024)
		for pb.Next() {
			if _, err := conn.Write(request); err != nil {
				b.Error(err)
				return
			}
			if _, err := conn.Read(answer); err != nil {
				b.Error(err)
				return
			}
		}
	})
	stop()
	if err := <-done; err != nil {
		b.Error(err)
	}
}

// TestSilentConnectionsMakeRoom: connections that send nothing stay within MaxConns and do not lock
// out other clients.
func TestSilentConnectionsMakeRoom(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		r := startCounter(t, Config{MaxConns: 5})
		for range 50 {
			testkit.Dial(t, r.Addr().String())
			time.Sleep(time.Millisecond) // the oldest connection makes room
		}
		if got, _ := exchangeRaw(t, r.Addr().String(), "GET / HTTP/1.1\r\nHost: h\r\n\r\n", 1); len(got) != 1 || got[0] != "200 1" {
			t.Errorf("a new client got %q", got)
		}
		synctest.Wait()
		if n := len(r.conns.snapshot(nil)); n > 5 {
			t.Errorf("%d connections", n)
		}
	})
}
