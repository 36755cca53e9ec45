//go:build e2e && (amd64 || arm64)

package conformance

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"

	"pingd/integration/testkit"
)

// inbox collects what one end of a connection receives.
type inbox struct {
	mu    sync.Mutex
	text  []byte
	ended error // io.EOF after a proper end
}

func (i *inbox) fill(r io.Reader) {
	buf := make([]byte, 4096)
	for {
		n, err := r.Read(buf)
		i.mu.Lock()
		i.text, i.ended = append(i.text, buf[:n]...), err
		i.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func (i *inbox) all() (text string, ended error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return string(i.text), i.ended
}

// serverEnd is a server's end of a connection.
type serverEnd struct {
	inbox
	socket
	x    *talk
	over chan struct{}
	once sync.Once
}

// talk is a client and a server with an engine between them. The test controls both ends, so that
// the order of events is the same for every engine.
type talk struct {
	t      *testing.T
	e      *env
	client socket
	heard  inbox
	server string // its address

	mu    sync.Mutex
	conns []*serverEnd
	quits bool // the server has closed a connection
}

func newTalk(t *testing.T, k engine, options string) *talk {
	t.Helper()
	x := &talk{t: t}
	x.server = backend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		end := &serverEnd{socket: c.(socket), x: x, over: make(chan struct{})}
		x.mu.Lock()
		x.conns = append(x.conns, end)
		x.mu.Unlock()
		end.fill(r)
		<-end.over
	})
	x.e = k.start(t, nil, x.server+options)
	x.e.allUp(1)
	t.Cleanup(func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		for _, end := range x.conns {
			end.once.Do(func() { close(end.over) })
		}
	})
	p := x.e.dial()
	x.client = p.socket
	go x.heard.fill(p.r)
	return x
}

// say sends text from the client.
func (x *talk) say(text string) {
	x.t.Helper()
	if _, err := io.WriteString(x.client, text); err != nil {
		x.t.Fatalf("say %q: %v", text, err)
	}
}

// hear waits until the client has received text.
func (x *talk) hear(text string) {
	x.t.Helper()
	testkit.Eventually(x.t, fmt.Sprintf("%q at the client", text), func() bool {
		got, _ := x.heard.all()
		return strings.Contains(got, text)
	})
}

// awaitEnd waits until the proxy has ended its exchange with the server. What the client does afterwards
// cannot race with the end of the response.
func (x *talk) awaitEnd() {
	x.t.Helper()
	testkit.Eventually(x.t, "the end of the exchange", func() bool { return x.e.set.Servers()[0].View().Active == 0 })
}

// conn waits for the server's connection number i.
func (x *talk) conn(i int) (end *serverEnd) {
	x.t.Helper()
	testkit.Eventually(x.t, fmt.Sprintf("connection %d to the server", i), func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		if len(x.conns) > i {
			end = x.conns[i]
		}
		return end != nil
	})
	return end
}

// gets waits until the server has received text on this connection.
func (s *serverEnd) gets(text string) *serverEnd {
	s.x.t.Helper()
	testkit.Eventually(s.x.t, fmt.Sprintf("%q at the server", text), func() bool {
		got, _ := s.all()
		return strings.Contains(got, text)
	})
	return s
}

// says sends text from the server.
func (s *serverEnd) says(text string) *serverEnd {
	s.x.t.Helper()
	if _, err := io.WriteString(s.socket, text); err != nil {
		s.x.t.Fatalf("server says %q: %v", text, err)
	}
	return s
}

// quit ends the server's connection, with a reset or properly.
func (s *serverEnd) quit(reset bool) {
	s.x.quits = true
	if reset {
		_ = s.SetLinger(0)
		_ = s.Close()
	} else {
		_ = s.CloseWrite()
	}
}

var (
	dates = regexp.MustCompile(`Date: [^\\]*GMT`)
	keys  = regexp.MustCompile(`Idempotency-Key: [0-9a-f]{24}-[0-9a-z]+`)
)

// transcript returns everything that client and server received and how it ended, without dates
// and generated keys.
func (x *talk) transcript() string {
	x.t.Helper()
	x.awaitEnd()
	_ = x.client.CloseWrite()
	testkit.Eventually(x.t, "the end of the client's connection", func() bool { _, ended := x.heard.all(); return ended != nil })
	testkit.Eventually(x.t, "the record", func() bool { return x.e.gate.Stats().Connections == 0 })
	got, ended := x.heard.all()
	var b strings.Builder
	fmt.Fprintf(&b, "client: %q\nproper end: %v\n", got, ended == io.EOF)
	x.mu.Lock()
	conns := x.conns
	x.mu.Unlock()
	for i, c := range conns {
		got, _ := c.all()
		fmt.Fprintf(&b, "server, connection %d: %q\n", i, got)
	}
	for len(x.e.records) > 0 {
		r := <-x.e.records
		fmt.Fprintf(&b, "record: %d %q, in %d, out %d, retries %d\n", r.Status, r.End, r.In, r.Out, r.Retries)
	}
	if !x.quits {
		fmt.Fprintf(&b, "kept: %d\n", x.e.set.Servers()[0].View().Idle)
	}
	text := strings.ReplaceAll(b.String(), x.server, "SERVER")
	text = strings.ReplaceAll(text, "X-Forwarded-Proto: https", "X-Forwarded-Proto: http")
	return keys.ReplaceAllString(dates.ReplaceAllString(text, "Date: D"), "Idempotency-Key: K")
}

// agree plays a conversation with every engine. All transcripts must be equal.
func agree(t *testing.T, name, options string, play func(x *talk)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		var first string
		for _, k := range []engine{goroutines, loops, secure} {
			x := newTalk(t, k, options)
			play(x)
			got := x.transcript()
			if first == "" {
				first = got
			}
			if got != first {
				t.Errorf("%s and %s differ:\n%s\n%s", goroutines, k, first, got)
			}
		}
	})
}

const (
	headOnly   = "POST /p HTTP/1.1\r\nHost: h\r\nContent-Length: 6\r\n\r\n"
	chunkedPut = "PUT /p HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nTrailer: T\r\n\r\n"
	getOnce    = "GET /g HTTP/1.1\r\nHost: h\r\n\r\n"
	headEnd    = "\r\n\r\n"
)

// TestEnginesAgreeOnBodies: request bodies that come after the head, in pieces and in chunks, and
// interim responses.
func TestEnginesAgreeOnBodies(t *testing.T) {
	t.Parallel()
	agree(t, "later", "", func(x *talk) {
		x.say(headOnly)
		x.conn(0).gets(headEnd)
		x.say("abcdef")
		x.conn(0).gets("abcdef").says(hello)
		x.hear("hello")
		x.say(getOnce) // on the same connections
		x.conn(0).gets("/g").says(hello)
	})
	agree(t, "in pieces, with the next request behind", "", func(x *talk) {
		x.say(headOnly + "a")
		x.conn(0).gets(headEnd + "a")
		x.say("bcde")
		x.conn(0).gets("abcde")
		x.say("f" + getOnce)
		x.conn(0).gets("abcdef").says(hello).gets("/g").says(hello)
	})
	agree(t, "chunks and trailers both ways", "", func(x *talk) {
		x.say(chunkedPut)
		x.conn(0).gets(headEnd)
		x.say("3;a=b\r\nab")
		x.conn(0).gets("\r\nab")
		x.say("c\r\n0\r\nT: 1\r\n")
		x.conn(0).gets("T: 1")
		x.say("\r\n")
		x.conn(0).gets("T: 1\r\n\r\n").says(ok + "Transfer-Encoding: chunked\r\nTrailer: T\r\n\r\n2\r\nh")
		x.hear("\r\nh")
		x.conn(0).says("i\r\n0\r\nT: 2\r\n\r\n")
	})
	agree(t, "bad chunk later", "", func(x *talk) {
		x.say(chunkedPut + "3\r\nabc\r\n")
		x.conn(0).gets("abc")
		x.say("zz\r\n")
	})
	for name, answer := range map[string]string{"taken": "HTTP/1.1 100 Continue\r\n\r\n", "not waited for": ""} {
		agree(t, "100-continue "+name, "", func(x *talk) {
			x.say("POST /p HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n")
			x.conn(0).gets(headEnd).says(answer)
			x.hear(answer)
			x.say("abc")
			x.conn(0).gets("abc").says(hello)
		})
	}
	agree(t, "100-continue refused", "", func(x *talk) {
		x.say("POST /p HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n")
		x.conn(0).gets(headEnd).says("HTTP/1.1 417 No\r\nContent-Length: 0\r\n\r\n")
		x.hear(headEnd)
	})
	for name, size := range map[string]int{"is held": 60 << 10, "is too large to hold": 200 << 10} {
		agree(t, "server dies after a body that "+name, "", func(x *talk) {
			body := strings.Repeat("x", size)
			x.say(fmt.Sprintf("PUT /p HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n", size+1))
			x.conn(0).gets(headEnd)
			x.say(body + "y")
			x.conn(0).gets("xy").quit(false)
			if name == "is held" {
				x.conn(1).gets("xy").says(hello)
			}
			x.hear(headEnd)
		})
	}
}

// TestEnginesAgreeOnEnds: who closes which connection, for both versions and all kinds of
// response bodies.
func TestEnginesAgreeOnEnds(t *testing.T) {
	t.Parallel()
	requests := map[string]string{
		"1.1":            getOnce,
		"1.1, close":     "GET /g HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n",
		"1.0":            "GET /g HTTP/1.0\r\n\r\n",
		"1.0, keep":      "GET /g HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
		"HEAD":           "HEAD /g HTTP/1.1\r\nHost: h\r\n\r\n",
		"HEAD, 1.0 keep": "HEAD /g HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
	}
	responses := map[string]string{
		"length":        ok + "Content-Length: 2\r\n\r\nhi",
		"length, close": ok + "Content-Length: 2\r\nConnection: close\r\n\r\nhi",
		"from 1.0":      "HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nhi",
		"chunks":        ok + "Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\nT: 1\r\n\r\n",
		"until close":   ok + "\r\nhi",
		"204":           "HTTP/1.1 204 No Content\r\n\r\n",
		"304":           "HTTP/1.1 304 Not Modified\r\nContent-Length: 7\r\nETag: \"x\"\r\n\r\n",
	}
	for asked, request := range requests {
		for answered, response := range responses {
			agree(t, asked+" and "+answered, "", func(x *talk) {
				if strings.HasPrefix(request, "HEAD") {
					response, _, _ = strings.Cut(response, headEnd)
					response += headEnd
				}
				x.say(request)
				x.conn(0).gets(headEnd).says(response)
				if answered == "until close" {
					x.conn(0).quit(false)
				}
				x.hear(headEnd)
			})
		}
	}
}

// TestEnginesAgreeOnEarlyAnswers: a server may answer while the request body still comes.
func TestEnginesAgreeOnEarlyAnswers(t *testing.T) {
	t.Parallel()
	for name, response := range map[string]string{
		"refused":     "HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\nConnection: close\r\n\r\nbig",
		"complete":    hello,
		"in chunks":   ok + "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
		"after a 103": "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" + hello,
	} {
		agree(t, name, "", func(x *talk) {
			x.say(headOnly + "a")
			x.conn(0).gets(headEnd + "a").says(response)
			x.hear("\r\n\r\n")
			x.awaitEnd()
			_, _ = io.WriteString(x.client, "bcdef") // the proxy may have closed
		})
	}
	agree(t, "begun, and ended after the body", "", func(x *talk) {
		x.say(headOnly + "a")
		x.conn(0).gets(headEnd + "a").says(ok + "Content-Length: 4\r\n\r\nab")
		x.hear("\r\n\r\nab")
		x.say("bcdef")
		x.conn(0).gets("abcdef").says("cd")
		x.hear("abcd")
	})
}

// TestEnginesAgreeOnDeaths: the server's connection ends, properly or with a reset, at each
// point of an exchange.
func TestEnginesAgreeOnDeaths(t *testing.T) {
	t.Parallel()
	points := []struct {
		name, upload, says string
		begins             bool // the client gets a part of the response
	}{
		{"after the request", "abcdef", "", false},
		{"within the request body", "abc", "", false},
		{"before the request body", "", "", false},
		{"within the status line", "abcdef", "HTTP/1.1 2", false},
		{"within the head", "abcdef", ok + "A: b\r\n", false},
		{"after a 103", "abcdef", "HTTP/1.1 103 E\r\n\r\n", true},
		{"after the head", "abcdef", ok + "Content-Length: 9\r\n\r\n", true},
		{"within the body", "abcdef", ok + "Content-Length: 9\r\n\r\nabc", true},
		{"within a chunk", "abcdef", ok + "Transfer-Encoding: chunked\r\n\r\n9\r\nabc", true},
		{"within the trailers", "abcdef", ok + "Transfer-Encoding: chunked\r\n\r\n0\r\nT", true},
		{"within an early answer", "abc", ok + "Content-Length: 9\r\n\r\nabc", true},
	}
	for _, c := range []struct {
		method, options string
		reset           bool
	}{
		{"POST", "", false},
		{"POST", "", true},
		{"PUT", "", true},
		{"POST", " idempotency=key", false},
		{"PUT", " retry=connect", false},
	} {
		for _, p := range points {
			agree(t, fmt.Sprintf("%s%s %s, reset %v", c.method, c.options, p.name, c.reset), c.options, func(x *talk) {
				x.say(strings.Replace(headOnly, "POST", c.method, 1))
				x.conn(0).gets(headEnd)
				x.say(p.upload)
				x.conn(0).gets(headEnd + p.upload) // a key in the head may have the same letters
				x.conn(0).says(p.says)
				if p.begins {
					x.hear(p.says[:len("HTTP/1.1 ")])
					x.hear(p.says[len(p.says)-2:])
				}
				x.conn(0).quit(c.reset)
				x.afterDeath(c.method, c.options, p.upload, p.says)
			})
		}
	}
}

// afterDeath lets the second attempt succeed, if there is to be one.
func (x *talk) afterDeath(method, options, upload, says string) {
	again := says == "" && (method == "PUT" && options != " retry=connect" || options == " idempotency=key")
	if again {
		c := x.conn(1).gets(headEnd + upload)
		if len(upload) < 6 {
			x.say("abcdef"[len(upload):])
			c.gets("abcdef")
		}
		c.says(hello)
	}
	x.hear(headEnd)
}

// TestEnginesAgreeOnTables plays the cases of the other tests.
func TestEnginesAgreeOnTables(t *testing.T) {
	t.Parallel()
	for _, c := range exchanges {
		agree(t, "request: "+c.name, "", func(x *talk) {
			x.say(c.request)
			if c.server != "" {
				_, body, _ := strings.Cut(c.server, headEnd)
				x.conn(0).gets(headEnd + body).says(hello)
			}
			x.hear(headEnd)
		})
	}
	const once = " retry=connect" // the server answers only one request
	for _, c := range answers {
		if c.reset {
			continue
		}
		agree(t, "response: "+c.name, once, func(x *talk) {
			version, field, _ := strings.Cut(c.version, "+")
			if strings.HasSuffix(c.version, "+") {
				field = "Connection: keep-alive\r\n"
			}
			x.say(c.method + " / HTTP/" + version + "\r\nHost: h\r\n" + field + "\r\n")
			x.conn(0).gets(headEnd).says(c.server).quit(false)
			x.hear(headEnd)
		})
	}
	for _, c := range rawRequests {
		agree(t, "raw request: "+c.name, "", func(x *talk) {
			x.say(c.raw)
			if c.status == "200" {
				_, body, _ := strings.Cut(c.raw, headEnd)
				x.conn(0).gets(headEnd + body).says(hello)
			}
			x.hear(headEnd)
		})
	}
	for _, c := range rawResponses {
		agree(t, "raw response: "+c.name, once, func(x *talk) {
			x.say(c.method + " / HTTP/" + c.version + "\r\nHost: a\r\n\r\n")
			x.conn(0).gets(headEnd).says(c.raw).quit(false)
			x.hear(headEnd)
		})
	}
}
