package conformance

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// erraticBackend is a backend whose response bodies repeat the request path. It responds in one of
// many valid and invalid ways, chosen at random, and counts the POSTs that it receives.
type erraticBackend struct {
	seed uint64
	mu   sync.Mutex
	seen map[string]int // POSTs by path
}

// The ways in which an erraticBackend handles a request.
const (
	respondWithLength = iota
	respondChunked
	respondUntilClose
	respondAfterHints   // sends 103 before the response
	respondWithClose    // Connection: close
	respondThenClose    // closes afterwards without Connection: close
	respondByteByByte   // a byte at a time
	respondBeforeBody   // responds before reading the request body, and closes
	resetBeforeResponse // resets before the response
	closeBeforeResponse // closes before the response
	closeInBody         // closes within the body
	resetInBody         // resets within the body
	sendGarbage         // sends something other than HTTP
	behaviorCount
)

func (m *erraticBackend) serve(c net.Conn, in *bufio.Reader, n int) {
	r := rand.New(rand.NewPCG(m.seed, uint64(n)))
	for {
		time.Sleep(time.Duration(n%3) * time.Millisecond) // so that clients cancel requests in fake time too
		if !m.serveOne(c.(socket), in, r) {
			return
		}
	}
}

// serveOne serves one request, and reports whether the connection is kept.
func (m *erraticBackend) serveOne(c socket, in *bufio.Reader, r *rand.Rand) bool {
	req, err := http.ReadRequest(in)
	if err != nil {
		return false
	}
	path, behavior := req.URL.Path, r.IntN(behaviorCount)
	if req.Method == "POST" {
		m.mu.Lock()
		m.seen[path]++
		m.mu.Unlock()
	}
	if behavior != respondBeforeBody {
		b, err := io.ReadAll(req.Body)
		if err != nil || (len(b) > 0 && !isCompleteBody(b, path, len(b))) {
			return false
		}
	}
	size := r.IntN(200)
	if r.IntN(4) == 0 && behavior != respondByteByByte {
		size = r.IntN(200 << 10)
	}
	body := strings.Repeat(path, size/len(path)+1)[:size]
	head := fmt.Sprintf("HTTP/1.1 200 OK\r\nX-Size: %d\r\n", size)
	framed := fmt.Sprintf("%sContent-Length: %d\r\n\r\n", head, size)
	if req.Method == "HEAD" {
		body = ""
	}
	cut := body[:r.IntN(len(body)+1)]
	switch behavior {
	case resetBeforeResponse:
		_ = c.SetLinger(0)
		return false
	case closeBeforeResponse:
		return false
	case sendGarbage:
		_, _ = io.WriteString(c, "\x00\x01 "+framed)
		return false
	case respondUntilClose:
		_, _ = io.WriteString(c, head+"\r\n"+body)
		return false
	case respondThenClose, respondBeforeBody:
		_, _ = io.WriteString(c, framed+body)
		_ = c.CloseWrite()
		_, _ = io.Copy(io.Discard, in)
		return false
	case respondWithClose:
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nConnection: close\r\n"+framed[len("HTTP/1.1 200 OK\r\n"):]+body)
		return false
	case closeInBody:
		_, _ = io.WriteString(c, framed+cut)
		return false
	case resetInBody:
		_, _ = io.WriteString(c, head+"\r\n"+cut)
		_ = c.SetLinger(0)
		return false
	case respondChunked:
		_, err = io.WriteString(c, head+"Transfer-Encoding: chunked\r\n\r\n"+chunks(body, req.Method == "HEAD", r))
	case respondAfterHints:
		_, err = io.WriteString(c, "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n"+framed+body)
	case respondByteByByte:
		for _, b := range []byte(framed + body) {
			if _, err = c.Write([]byte{b}); err != nil {
				break
			}
		}
	default:
		_, err = io.WriteString(c, framed+body)
	}
	return err == nil
}

// chunks returns body in chunks of random sizes, or nothing for a response to HEAD.
func chunks(body string, head bool, r *rand.Rand) string {
	if head {
		return ""
	}
	var b strings.Builder
	for len(body) > 0 {
		n := 1 + r.IntN(len(body))
		fmt.Fprintf(&b, "%x;a=\"b\"\r\n%s\r\n", n, body[:n])
		body = body[n:]
	}
	b.WriteString("0\r\nTrailing: x\r\n\r\n")
	return b.String()
}

// isCompleteBody reports whether b consists of size bytes of the repeated path.
func isCompleteBody(b []byte, path string, size int) bool {
	return len(b) == size && string(b) == strings.Repeat(path, size/len(path)+1)[:size]
}

// TestRandomTraffic sends requests of random clients to backends that behave at random. No client may get
// the response to another request, or a truncated one that looks complete; no POST may reach backends
// twice; and in the end no connection or slot may be in use.
func TestRandomTraffic(t *testing.T) { onEveryEngine(t, testRandomTraffic) }

func testRandomTraffic(t *testing.T, eng engine) {
	runRandomClients(t, eng, func(e *env) func(*rand.Rand, string) error { return e.runRandomClient })
}

// TestRandomStreams is TestRandomTraffic with HTTP/2 clients, each of which has many requests at a time.
func TestRandomStreams(t *testing.T) { onEveryEngine(t, testRandomStreams) }

func testRandomStreams(t *testing.T, eng engine) {
	runRandomClients(t, eng, func(e *env) func(*rand.Rand, string) error {
		clients := []*http.Transport{e.http2(), e.http2(), e.http2()}
		return func(r *rand.Rand, id string) error { return e.sendRandomStream(clients[r.IntN(len(clients))], r, id) }
	})
}

// runRandomClients runs many clients, each of which calls the function that prepare returns.
func runRandomClients(t *testing.T, eng engine, prepare func(*env) func(r *rand.Rand, id string) error) {
	t.Helper()
	servers := []*erraticBackend{{seed: 1}, {seed: 2}, {seed: 3}}
	var values []string
	for i, m := range servers {
		m.seen = map[string]int{}
		values = append(values, startBackend(t, m.serve)+[]string{"", " maxconn=2", " maxconn=3"}[i])
	}
	e := eng.start(t, nil, values...)
	e.awaitBackendsUp(len(servers))
	call := prepare(e)
	var wg sync.WaitGroup
	for worker := range 12 {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(worker), 7))
			for i := range 30 {
				if err := call(r, fmt.Sprintf("/%d-%d", worker, i)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	testkit.Eventually(t, "all clients to be gone", func() bool {
		e.closeHTTP2Clients() // again: a canceled request may still keep its connection
		return e.gate.Stats().Connections == 0
	})
	testkit.Eventually(t, "all slots to be free", func() bool {
		for _, s := range e.set.Servers() {
			if s.View().Active != 0 {
				return false
			}
		}
		return e.set.Waiting() == 0
	})
	posts := map[string]int{}
	for _, m := range servers {
		m.mu.Lock()
		for path, n := range m.seen {
			posts[path] += n
		}
		m.mu.Unlock()
	}
	for path, n := range posts {
		if n > 1 {
			t.Errorf("POST %s reached backends %d times", path, n)
		}
	}
	if len(posts) < 50 {
		t.Errorf("only %d POSTs", len(posts))
	}
}

var errWrongResponse = errors.New("wrong response")

// isHang reports whether err means that a client has waited until its deadline.
func isHang(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}

// runRandomClient uses one client connection in a random way.
func (e *env) runRandomClient(r *rand.Rand, id string) error {
	c, err := e.connect()
	if err != nil {
		return err
	}
	var writing sync.WaitGroup
	defer writing.Wait()
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(testkit.Patience))
	methods, raw := randomRequests(r, id)
	piece := len(raw)
	switch n := r.IntN(8); {
	case n == 0: // the client disconnects within its requests
		_ = c.SetWriteDeadline(time.Now().Add(time.Second)) // it reads no responses, so the proxy may stop reading
		_, _ = io.WriteString(c, raw[:r.IntN(len(raw))])
		if r.IntN(2) == 0 {
			_ = c.SetLinger(0)
		}
		return nil
	case n < 3 && len(raw) < 4000:
		piece = 1 // byte by byte
	}
	halfCloses := r.IntN(6) == 0
	writing.Go(func() { // the responses to the first requests may fill the connection before the last is written
		for i := 0; i < len(raw); i += piece {
			if _, err := io.WriteString(c, raw[i:i+piece]); err != nil {
				break // the proxy has closed the connection
			}
		}
		if halfCloses {
			_ = c.CloseWrite()
		}
	})
	in := bufio.NewReaderSize(c, 16+r.IntN(8192))
	for n, method := range methods {
		if r.IntN(12) == 0 {
			if n == 0 && len(raw) < 4000 {
				writing.Wait()
			}
			_ = c.SetLinger(0)
			return nil // the client disconnects before or within the response
		}
		if keptAlive, err := readResponse(in, method, fmt.Sprintf("%s-%d", id, n)); err != nil || !keptAlive {
			return err
		}
	}
	return nil
}

// sendRandomStream sends one request over HTTP/2.
func (e *env) sendRandomStream(c *http.Transport, r *rand.Rand, id string) error {
	ctx, cancel := context.WithTimeout(e.t.Context(), testkit.Patience)
	defer cancel()
	method, size := []string{"GET", "GET", "HEAD", "POST", "PUT"}[r.IntN(5)], 0
	if method == "POST" || method == "PUT" {
		size = 1 + r.IntN(100)
		if r.IntN(4) == 0 {
			size = 1 + r.IntN(300<<10)
		}
	}
	var body io.Reader = strings.NewReader(strings.Repeat(id, size/len(id)+1)[:size])
	if r.IntN(2) == 0 {
		body = io.MultiReader(body) // of a length that is not known
	}
	if size == 0 {
		body = nil
	}
	if r.IntN(6) == 0 {
		late := time.AfterFunc(time.Duration(r.IntN(5000))*time.Microsecond, cancel)
		defer late.Stop()
	}
	req, err := http.NewRequestWithContext(ctx, method, e.url(id), body)
	if err != nil {
		return err
	}
	resp, err := c.RoundTrip(req)
	if isHang(err) {
		return fmt.Errorf("%s %s: %w", method, id, err)
	}
	if err != nil {
		return nil //nolint:nilerr // the proxy may end a stream without a response
	}
	defer resp.Body.Close()
	_, err = checkResponse(resp, method, id)
	return err
}

// randomRequests returns a few pipelined requests. After an early response to one of them, the proxy
// ignores the rest.
func randomRequests(r *rand.Rand, id string) (methods []string, raw string) {
	for n := range 1 + r.IntN(5) {
		path := fmt.Sprintf("%s-%d", id, n)
		method := []string{"GET", "GET", "HEAD", "POST", "PUT"}[r.IntN(5)]
		raw += method + " " + path + " HTTP/1.1\r\nHost: h\r\n"
		size := 0
		if method == "POST" || method == "PUT" {
			size = 1 + r.IntN(100)
			if r.IntN(4) == 0 {
				size = 1 + r.IntN(150<<10)
			}
		}
		body := strings.Repeat(path, size/len(path)+1)[:size]
		switch {
		case size == 0:
			raw += "\r\n"
		case r.IntN(2) == 0 && size < 1000:
			raw += "Transfer-Encoding: chunked\r\n\r\n" + chunks(body, false /* head */, r)
		default:
			raw += fmt.Sprintf("Content-Length: %d\r\n\r\n%s", size, body)
		}
		methods = append(methods, method)
	}
	return methods, raw
}

// readResponse reads the response to one request, and reports whether another one may follow.
func readResponse(in *bufio.Reader, method, path string) (keptAlive bool, err error) {
	if _, err := in.Peek(1); isHang(err) {
		return false, fmt.Errorf("%s %s: %w", method, path, err)
	}
	resp, err := http.ReadResponse(in, &http.Request{Method: method})
	if err != nil {
		return false, nil // the connection may end without a response
	}
	if resp.StatusCode == http.StatusEarlyHints {
		return readResponse(in, method, path)
	}
	return checkResponse(resp, method, path)
}

// checkResponse checks a response of an erraticBackend, and reports whether another may follow. A
// 502, a 503 and a visibly truncated body are acceptable. X-Size is the size of the complete body.
func checkResponse(resp *http.Response, method, path string) (keptAlive bool, err error) {
	body, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	switch {
	case isHang(err):
		return false, fmt.Errorf("%s %s: %w", method, path, err)
	case resp.StatusCode == http.StatusBadGateway || resp.StatusCode == http.StatusServiceUnavailable:
		return err == nil && !resp.Close, nil
	case resp.StatusCode != http.StatusOK:
		return false, fmt.Errorf("%w: %s %s: %s %q", errWrongResponse, method, path, resp.Status, body)
	}
	size, _ := strconv.Atoi(resp.Header.Get("X-Size"))
	switch {
	case method == http.MethodHead:
		return !resp.Close, nil
	case err != nil: // truncated, as the client can see
		if !isCompleteBody(body, path, len(body)) {
			return false, fmt.Errorf("%w: %s %s: %w after %q", errWrongResponse, method, path, err, bytes.TrimSpace(body))
		}
		return false, nil
	case !isCompleteBody(body, path, size):
		return false, fmt.Errorf("%w: %s %s: %d of %d bytes look complete", errWrongResponse, method, path, len(body), size)
	}
	return !resp.Close, nil
}
