package fastcgi

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/fcgi"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
)

var testAddrs = Addrs{Client: netip.MustParseAddrPort("192.0.2.7:4711"), Local: netip.MustParseAddrPort("10.0.0.1:80")}

// slowConn is a connection on which a write with a deadline often times out after a random part.
type slowConn struct {
	net.Conn
	random  *rand.Rand
	limited atomic.Bool // a write deadline is set
}

func (s *slowConn) SetWriteDeadline(t time.Time) error {
	s.limited.Store(!t.IsZero())
	return s.Conn.SetWriteDeadline(t)
}

func (s *slowConn) Write(p []byte) (int, error) {
	if len(p) == 0 || !s.limited.Load() || s.random.IntN(2) == 0 {
		return s.Conn.Write(p)
	}
	n, err := s.Conn.Write(p[:s.random.IntN(len(p))])
	return n, cmp.Or(err, os.ErrDeadlineExceeded)
}

// startApplication starts an application, and returns a function that connects to it.
func startApplication(t *testing.T, site *Site, h http.HandlerFunc) (connect func() *Conn) {
	t.Helper()
	ln := testkit.Listen(t)
	go func() { _ = fcgi.Serve(ln, h) }()
	seeds := rand.New(rand.NewPCG(1, 2))
	return func() *Conn {
		random := rand.New(rand.NewPCG(seeds.Uint64(), 2))
		c := testkit.Dial(t, ln.Addr().String())
		conn := NewConn(&slowConn{Conn: c, random: random}, site, testAddrs, func(text string) { t.Error("on standard error:", text) })
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
}

// A request arrives complete at a real responder, however it is split into writes, and even if
// writes time out.
func TestRequestsInPieces(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		big := make([]byte, 300<<10)
		random := rand.NewChaCha8([32]byte{1})
		_, _ = random.Read(big)
		connect := startApplication(t, &Site{Root: "/srv", Index: DefaultIndex}, func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			w.Header().Set("X-Length", fmt.Sprint(r.ContentLength))
			_, _ = fmt.Fprintf(w, "%s %s %s %v ", r.Method, r.URL, fcgi.ProcessEnv(r)["SCRIPT_FILENAME"], err)
			_, _ = w.Write(body)
		})
		chunked := "POST /a.php?x=1 HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
		for rest := big; len(rest) > 0; {
			n := min(len(rest), 1+int(random.Uint64()%40000))
			chunked += fmt.Sprintf("%x\r\n%s\r\n", n, rest[:n])
			rest = rest[n:]
		}
		for name, c := range map[string]struct{ request, method, body string }{
			"none":    {"GET /a.php?x=1 HTTP/1.1\r\nHost: a\r\n\r\n", "GET", ""},
			"length":  {fmt.Sprintf("PUT /a.php?x=1 HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", len(big), big), "PUT", string(big)},
			"chunked": {chunked + "0\r\n\r\n", "POST", string(big)},
			"empty":   {"POST /a.php?x=1 HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", "POST", ""},
			"small":   {"POST /a.php?x=1 HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n", "POST", "hi"},
		} {
			for seed := range uint64(8) {
				conn := connect()
				var wg sync.WaitGroup
				wg.Go(func() { send(t, conn, []byte(c.request), seed) })
				res, err := http.ReadResponse(bufio.NewReaderSize(conn, 16), nil)
				if err != nil {
					t.Fatalf("%s %d: %v", name, seed, err)
				}
				body, err := io.ReadAll(res.Body)
				wg.Wait()
				if want := c.method + " http://a/a.php?x=1 /srv/a.php <nil> " + c.body; err != nil || string(body) != want || res.Header.Get("X-Length") != fmt.Sprint(len(c.body)) {
					t.Errorf("%s %d: %v, %d bytes instead of %d, length %s", name, seed, err, len(body), len(want), res.Header.Get("X-Length"))
				}
			}
		}
	})
}

// send writes p in random pieces, each of which may time out.
func send(t *testing.T, c *Conn, p []byte, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 1))
	for len(p) > 0 {
		late := random.IntN(2) == 0
		if late {
			_ = c.SetWriteDeadline(time.Now().Add(time.Duration(random.IntN(30)) * time.Microsecond))
		}
		n, err := c.Write(p[:1+random.IntN(len(p))])
		if err != nil && !(late && errors.Is(err, os.ErrDeadlineExceeded)) {
			t.Error(err)
			return
		}
		p = p[n:]
		_ = c.SetWriteDeadline(time.Time{})
	}
}

// parseParams returns the FastCGI parameters in the bytes that a Conn has written.
func parseParams(t *testing.T, sent []byte) map[string]string {
	t.Helper()
	all, err := parseRecords(sent, len(sent))
	if err != nil {
		t.Fatal(err)
	}
	var text string
	for _, e := range all {
		if e.kind == params {
			text += e.text
		}
	}
	size := func() (n int) { // a length has one byte, or four if the top bit is set
		n = int(text[0])
		if n < 128 {
			text = text[1:]
			return n
		}
		n = int(text[0]&127)<<24 | int(text[1])<<16 | int(text[2])<<8 | int(text[3])
		text = text[4:]
		return n
	}
	found := map[string]string{}
	for len(text) > 0 {
		nameLen, valueLen := size(), size()
		found[text[:nameLen]] = text[nameLen : nameLen+valueLen]
		text = text[nameLen+valueLen:]
	}
	return found
}

// The parameters that PHP expects are present, and a client cannot forge any.
func TestParameters(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a, b := net.Pipe()
		sent := make(chan []byte)
		go func() {
			all, _ := io.ReadAll(b)
			sent <- all
		}()
		long := strings.Repeat("x", 300)
		site := &Site{Root: "/srv/www", Base: "/blog", Index: DefaultIndex, Params: "APP_ENV=prod=1\x00SERVER_SOFTWARE=other\x00"}
		send(t, NewConn(a, site, testAddrs, nil), []byte("POST /blog/a.php/x%2Fy?q=%20 HTTP/1.1\r\nHost: example.org:8443\r\nProxy: http://evil\r\nX_Real_IP: 1.1.1.1\r\n"+
			"X.Real.IP: 1.1.1.1\r\nTwo: 1\r\nTwo: 2\r\nCookie: a=1\r\nCookie: b=2\r\nX-Forwarded-Proto: https\r\nX-Forwarded-For: 1.2.3.4\r\nLong: "+long+
			"\r\nContent-Type: text/plain\r\nContent-Length: 2\r\n\r\nhi"), 1)
		_ = a.Close()
		got := parseParams(t, <-sent)
		for name, want := range map[string]string{
			"GATEWAY_INTERFACE": "CGI/1.1", "SERVER_SOFTWARE": "other", "SERVER_PROTOCOL": "HTTP/1.1", "REDIRECT_STATUS": "200", "APP_ENV": "prod=1",
			"REQUEST_METHOD": "POST", "REQUEST_SCHEME": "https", "REQUEST_URI": "/blog/a.php/x%2Fy?q=%20", "QUERY_STRING": "q=%20", "HTTPS": "on",
			"DOCUMENT_ROOT": "/srv/www", "DOCUMENT_URI": "/blog/a.php/x/y", "SCRIPT_NAME": "/blog/a.php", "SCRIPT_FILENAME": "/srv/www/a.php",
			"PATH_INFO": "/x/y", "PATH_TRANSLATED": "/srv/www/x/y", "CONTENT_TYPE": "text/plain", "CONTENT_LENGTH": "2",
			"SERVER_NAME": "example.org", "SERVER_PORT": "8443", "SERVER_ADDR": "10.0.0.1", "REMOTE_ADDR": "192.0.2.7", "REMOTE_PORT": "4711",
			"HTTP_HOST": "example.org:8443", "HTTP_TWO": "1, 2", "HTTP_COOKIE": "a=1; b=2", "HTTP_LONG": long,
			"HTTP_X_FORWARDED_FOR": "1.2.3.4", "HTTP_X_FORWARDED_PROTO": "https",
		} {
			if value, ok := got[name]; !ok || value != want {
				t.Errorf("%s is %q, not %q", name, value, want)
			}
			delete(got, name)
		}
		if len(got) > 0 {
			t.Errorf("unexpected: %v", got)
		}
	})
}

// cannedConn returns a Conn whose application responds with text, and then closes the connection if
// thenClose is true. logged collects the lines from standard error.
func cannedConn(t *testing.T, method string, text []byte, thenClose bool) (c *Conn, logged *[]string) {
	t.Helper()
	a, b := net.Pipe()
	t.Cleanup(func() { _, _ = a.Close(), b.Close() })
	go func() { _, _ = io.Copy(io.Discard, b) }()
	go func() {
		_, _ = b.Write(text)
		if thenClose {
			_ = b.Close()
		}
	}()
	logged = new([]string)
	c = NewConn(a, &Site{Index: DefaultIndex}, Addrs{}, func(text string) { *logged = append(*logged, text) })
	if _, err := c.Write([]byte(method + " / HTTP/1.1\r\nHost: a\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	return c, logged
}

// TestResponses checks the HTTP/1.1 text, and the read error, for each output of an application.
// out makes a record of standard output, and end is the record that ends the request.
func TestResponses(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		end := appendRecord(nil, endRequest, make([]byte, 8))
		out := func(text string) []byte { return appendRecord(nil, stdout, []byte(text)) }
		for _, c := range []struct {
			name string
			sent []byte
			want string
			err  error
		}{
			{"usual", append(out("Content-type: text/html\r\n\r\nhi"), end...), "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-type: text/html\r\n\r\nhi", nil},
			{"bare line feeds", append(out("Status: 404 Not Found\nA: b\n\nhi"), end...), "HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\nA: b\r\n\r\nhi", nil},
			{"redirect", append(out("Location: /x\r\n\r\n"), end...), "HTTP/1.1 302 Found\r\nContent-Length: 0\r\nLocation: /x\r\n\r\n", nil},
			{"status alone", append(out("status:201\r\n\r\n"), end...), "HTTP/1.1 201 \r\nContent-Length: 0\r\n\r\n", nil},
			{"hop-by-hop headers", append(out("Transfer-Encoding: chunked\r\nConnection: close\r\n\r\nhi"), end...), "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi", nil},
			{"in records", slices.Concat(out("A: "), out("b\r\n\r"), out("\nh"), out("i"), out(""), end), "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nA: b\r\n\r\nhi", nil},
			{"a length of its own", append(out("Content-Length : 3\r\n\r\nhi"), end...), "HTTP/1.1 200 OK\r\nContent-Length : 3\r\n\r\nhi", nil},
			{"never a body", append(out("Status: 204 No Content\r\n\r\n"), end...), "HTTP/1.1 204 No Content\r\n\r\n", nil},
			{"not changed", append(out("Status: 304\r\nETag: x\r\n\r\n"), end...), "HTTP/1.1 304 \r\nETag: x\r\n\r\n", nil},
			{"other data within the body", append(out("A: b\r\n\r\nhi"), "HTTP/1.1 "...), "HTTP/1.1 200 OK\r\nA: b\r\n\r\nhi", errProtocol},
			{"cut short", out("A: b\r\n\r\nhi"), "HTTP/1.1 200 OK\r\nA: b\r\n\r\nhi", io.ErrUnexpectedEOF},
			{"without a response", end, "", nil},
			{"unterminated headers", append(out("A: b\r\n"), end...), "", nil},
			{"HTTP", []byte("HTTP/1.1 400 Bad Request\r\n\r\n"), "not HTTP\r\n\r\n", nil},
		} {
			conn, _ := cannedConn(t, "GET", c.sent, true /* thenClose */)
			if got, err := io.ReadAll(conn); string(got) != c.want || !errors.Is(err, c.err) {
				t.Errorf("%s: %q, %v", c.name, got, err)
			}
		}
	})
}

// A response gets a Content-Length only if the length of its body is known.
func TestLengthOfResponse(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		end := appendRecord(nil, endRequest, make([]byte, 8))
		conn, _ := cannedConn(t, "HEAD", append(appendRecord(nil, stdout, []byte("A: b\r\n\r\n")), end...), false /* thenClose */)
		if got, err := io.ReadAll(conn); err != nil || string(got) != "HTTP/1.1 200 OK\r\nA: b\r\n\r\n" {
			t.Errorf("HEAD: %q, %v", got, err)
		}
		long := strings.Repeat("x", 2*len(responseBuffer{}.raw)) // more than is read at a time
		conn, _ = cannedConn(t, "GET", append(appendRecord(nil, stdout, []byte("A: b\r\n\r\n"+long)), end...), false /* thenClose */)
		if got, err := io.ReadAll(conn); err != nil || string(got) != "HTTP/1.1 200 OK\r\nA: b\r\n\r\n"+long {
			t.Errorf("long: %.50q, %d bytes, %v", got, len(got), err)
		}
		conn, _ = cannedConn(t, "GET", append(appendRecord(nil, stdout, []byte("A: b\r\n\r\nhi")), end...), false /* thenClose */)
		if n, err := conn.Read(nil); n != 0 || err != nil || !conn.Ready() {
			t.Errorf("a wait without a buffer: %d, %v, ready %v", n, err, conn.Ready())
		}
		all := make([]byte, 100)
		if n, err := conn.Read(all); err != nil || !strings.HasSuffix(string(all[:n]), "\r\n\r\nhi") {
			t.Errorf("not all at once: %q, %v", all[:n], err)
		}
	})
}

// TestStandardError: the application's standard error is logged line by line. The end of a record
// ends a line too, long lines are truncated, and the message for a missing script gets a hint.
func TestStandardError(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		text := slices.Concat(appendRecord(nil, stderr, []byte("one\ntw")), appendRecord(nil, stderr, []byte("o\n\n")), appendRecord(nil, stderr, bytes.Repeat([]byte("x"), 5000)),
			appendRecord(nil, endRequest, make([]byte, 8)))
		conn, logged := cannedConn(t, "GET", text, false /* thenClose */)
		if _, err := io.ReadAll(conn); err != nil {
			t.Fatal(err)
		}
		if got := *logged; len(got) != 4 || got[0] != "one" || got[1] != "tw" || got[2] != "o" || len(got[3]) != maxLogLine {
			t.Errorf("%.100q", got)
		}
		conn, logged = cannedConn(t, "GET", append(appendRecord(nil, stderr, []byte("Primary script unknown")), appendRecord(nil, endRequest, make([]byte, 8))...), false /* thenClose */)
		if _, err := io.ReadAll(conn); err != nil || len(*logged) != 1 || !strings.Contains((*logged)[0], "fastcgi-root=") {
			t.Errorf("%v, %q", err, *logged)
		}
	})
}

// The Conn itself responds to requests that the application need not see.
func TestOwnResponses(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		connect := startApplication(t, &Site{Root: "/srv", Index: DefaultIndex}, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(w, r.Body)
		})
		conn := connect()
		send(t, conn, []byte("POST /a HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello"), 1)
		if got, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(got), "HTTP/1.1 404 Not Found\r\n") {
			t.Errorf("%q, %v", got, err)
		}
		conn = connect()
		send(t, conn, []byte("POST /a.php HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n"), 1)
		early := make([]byte, 100)
		if n, err := conn.Read(early); string(early[:n]) != "HTTP/1.1 100 Continue\r\n\r\n" {
			t.Errorf("%q, %v", early[:n], err)
		}
		send(t, conn, []byte("hello"), 1)
		if got, err := io.ReadAll(conn); err != nil || !strings.HasSuffix(string(got), "\r\n\r\nhello") {
			t.Errorf("%q, %v", got, err)
		}
	})
}
