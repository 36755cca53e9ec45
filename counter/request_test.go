package counter

import (
	"bufio"
	"bytes"
	"net/http"
	"strings"
	"testing"

	"pingd/proxy/http1"
)

// parse parses text, which must be exactly one request without its body.
func parse(text string) (request, *http1.Error) {
	p := newParser()
	size, err := p.Parse([]byte(text))
	switch {
	case err != nil:
		return request{}, err
	case size != len(text):
		return request{}, &http1.Error{Reason: "not exactly one request"}
	}
	return summarizeRequest(p, []byte(text)), nil
}

// summarizeRequest extracts what the counter needs. The method or path stays empty if the counter
// does not serve it.
func TestValidRequests(t *testing.T) {
	for _, tc := range []struct {
		head string
		want request
	}{
		{"GET / HTTP/1.1\r\nHost: x\r\n\r\n", request{method: "GET", path: "/"}},
		{"GET /?q=/healthz HTTP/1.1\r\nHost: x\r\n\r\n", request{method: "GET", path: "/"}},
		{"HEAD /healthz?a HTTP/1.1\r\nhost:x\r\n\r\n", request{method: "HEAD", path: "/healthz"}},
		{"GET /healthzz HTTP/1.1\r\nHost: x\r\n\r\n", request{method: "GET"}},
		{"GET // HTTP/1.1\r\nHost: x\r\n\r\n", request{method: "GET"}},
		{"get / HTTP/1.1\r\nHost: x\r\n\r\n", request{path: "/"}},
		{"OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n", request{}},
		{"GET http://x HTTP/1.1\r\nHost: x\r\n\r\n", request{method: "GET", path: "/"}},
		{"GET HTTP://x?q HTTP/1.1\r\nHost: x\r\n\r\n", request{method: "GET", path: "/"}},
		{"GET https://x:1/healthz HTTP/1.1\r\nHost: x\r\n\r\n", request{method: "GET", path: "/healthz"}},
		{"GET / HTTP/1.9\r\nHost: x\r\n\r\n", request{method: "GET", path: "/"}},
		{"GET / HTTP/1.0\r\n\r\n", request{method: "GET", path: "/", close: true}},
		{"GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n", request{method: "GET", path: "/", sayKeepAlive: true}},
		{"GET / HTTP/1.0\r\nConnection: keep-alive, close\r\n\r\n", request{method: "GET", path: "/", close: true}},
		{"GET / HTTP/1.1\r\nHost: x\r\nConnection: a ,\tCLOSE\r\n\r\n", request{method: "GET", path: "/", close: true}},
		{"GET / HTTP/1.1\r\nHost: x\r\nConnection: closed\r\n\r\n", request{method: "GET", path: "/"}},
		{"GET / HTTP/1.1\r\nHost: x\r\nContent-Length: 000\r\n\r\n", request{method: "GET", path: "/"}},
		{"GET / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n", request{method: "GET", path: "/", hasBody: true}},
		{"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n", request{path: "/", hasBody: true}},
		{"GET / HTTP/1.1\r\nHost: x\r\nIDEMPOTENCY-KEY: \t a b \t\r\n\r\n", request{method: "GET", path: "/", keyCount: 1, key: []byte("a b")}},
		{"GET / HTTP/1.1\r\nHost: x\r\nX: \xff\t\"\r\nEmpty:\r\n\r\n", request{method: "GET", path: "/"}},
	} {
		got, err := parse(tc.head)
		same := bytes.Equal(got.key, tc.want.key)
		got.key, tc.want.key = nil, nil
		if err != nil || !same || !equalRequests(got, tc.want) {
			t.Errorf("%q: %+v, %v, want %+v", tc.head, got, err, tc.want)
		}
	}
}

func equalRequests(a, b request) bool {
	return a.method == b.method && a.path == b.path && a.close == b.close && a.sayKeepAlive == b.sayKeepAlive &&
		a.hasBody == b.hasBody && a.keyCount == b.keyCount
}

// Malformed requests, including those with ambiguous framing, are rejected with the right status.
func TestInvalidRequests(t *testing.T) {
	const get = "GET / HTTP/1.1\r\nHost: x\r\n"
	for _, tc := range []struct {
		head string
		want int // status
	}{
		{"GET /\r\n\r\n", 400},
		{"GET  / HTTP/1.1\r\nHost: x\r\n\r\n", 400},
		{"GET / HTTP/1.1 \r\nHost: x\r\n\r\n", 400},
		{" GET / HTTP/1.1\r\nHost: x\r\n\r\n", 400},
		{"GET\t/ HTTP/1.1\r\nHost: x\r\n\r\n", 400},
		{"G@T / HTTP/1.1\r\nHost: x\r\n\r\n", 400},
		{"GET /\x00 HTTP/1.1\r\nHost: x\r\n\r\n", 400},
		{"GET /\\ HTTP/1.1\r\nHost: x\r\n\r\n", 400},
		{"GET /\r HTTP/1.1\r\nHost: x\r\n\r\n", 400},
		{"GET / HTTP/11\r\nHost: x\r\n\r\n", 400},
		{"GET / http/1.1\r\nHost: x\r\n\r\n", 400},
		{"GET / HTTP/1.10\r\nHost: x\r\n\r\n", 400},
		{"PRI * HTTP/2.0\r\n\r\n", 505},
		{"GET / HTTP/0.9\r\n\r\n", 505},
		{"GET / HTTP/1.1\r\n\r\n", 400},
		{get + "Host: x\r\n\r\n", 400},
		{"GET / HTTP/1.0\r\nHost: x\r\nHost: x\r\n\r\n", 400},
		{"GET / HTTP/1.1\r\nHost: x, y\r\n\r\n", 400},
		{"GET / HTTP/1.1\r\nHost: x/y\r\n\r\n", 400},
		{get + "A: b\n\r\n", 400},
		{"GET / HTTP/1.1\nHost: x\n\n", 400},
		{"\nGET / HTTP/1.1\r\nHost: x\r\n\r\n", 400},
		{get + "A: b\r\n c\r\n\r\n", 400},
		{get + "A : b\r\n\r\n", 400},
		{get + ": b\r\n\r\n", 400},
		{get + "A\r\n\r\n", 400},
		{get + "A: b\rc\r\n\r\n", 400},
		{get + "A: \x00\r\n\r\n", 400},
		{get + "A: \x7f\r\n\r\n", 400},
		{get + "Content-Length: +1\r\n\r\n", 400},
		{get + "Content-Length: \r\n\r\n", 400},
		{get + "Content-Length: 1, 1\r\n\r\n", 400},
		{get + "Content-Length: 0x1\r\n\r\n", 400},
		{get + "Content-Length: 0\r\nContent-Length: 0\r\n\r\n", 400},
		{get + "Content-Length: 18446744073709551616\r\n\r\n", 400},
		{get + "Content-Length: 0\r\nTransfer-Encoding: chunked\r\n\r\n", 400},
		{get + "Transfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n", 400},
		{"GET / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n", 400},
		{get + "Transfer-Encoding: identity\r\n\r\n", 400},
		{"GET / HTTP/1.1\r\nHost:\r\n\r\n", 400},
		{"GET ftp://x/ HTTP/1.1\r\nHost: x\r\n\r\n", 400},
		{"CONNECT x:80 HTTP/1.1\r\nHost: x:80\r\n\r\n", 405},
	} {
		if got, err := parse(tc.head); err == nil || err.Status != tc.want {
			t.Errorf("%q: %+v, error %v, want status %d", tc.head, got, err, tc.want)
		}
	}
}

// A request ends at the same byte however it is split into packets.
func TestRequestInParts(t *testing.T) {
	text := []byte("GET / HTTP/1.1\r\nHost: x\r\nA: b\r\n\r\nGET")
	want := len(text) - 3
	p := newParser()
	for n := range len(text) {
		size, err := p.Parse(text[:n])
		complete := n >= want
		if err != nil || (size != 0 && size != want) || complete != (size == want) {
			t.Fatalf("%d bytes: size %d, %v", n, size, err)
		}
		if size != 0 {
			break
		}
	}
}

// FuzzHead checks that net/http reads every accepted request in the same way.
func FuzzHead(f *testing.F) {
	for _, seed := range []string{
		"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
		"GET /?a=b HTTP/1.0\r\nConnection: keep-alive\r\nIdempotency-Key: k\r\n\r\n",
		"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
		"HEAD http://x/healthz HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nConnection: close\r\n\r\nabc",
		"\r\nGET / HTTP/1.1\r\nHost: x\r\nA: b\r\n c\r\n\r\n",
		"GET / HTTP/1.1\nHost: x\n\n",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		p := newParser()
		size, perr := p.Parse(data)
		if size < 0 || size > len(data) || (perr != nil && perr.Status < 400) {
			t.Fatalf("size %d of %d, %v", size, len(data), perr)
		}
		if perr != nil || size == 0 {
			return
		}
		r, data := summarizeRequest(p, data), data[:size]
		for bytes.HasPrefix(data, []byte("\r\n")) { // net/http accepts no empty line before a request
			data = data[2:]
		}
		theirs, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(data)))
		if err != nil {
			if r.path != "" && r.method != "" && !r.hasBody && !isStricterThanCounter(err) {
				t.Fatalf("%q is accepted, but net/http refuses it: %v", data, err)
			}
			return
		}
		keys := theirs.Header["Idempotency-Key"]
		// The method, the path, the presence of a body and the Idempotency-Key headers must agree.
		switch {
		case r.method != "" && r.method != theirs.Method,
			r.path != "" && r.path != theirs.URL.Path && (r.path != "/" || theirs.URL.Path != ""),
			r.hasBody != (theirs.ContentLength != 0 || len(theirs.TransferEncoding) > 0) && r.method == "GET",
			r.keyCount != len(keys),
			r.keyCount > 0 && strings.Trim(keys[len(keys)-1], " \t") != string(r.key):
			t.Fatalf("%q: %+v, net/http: %+v", data, r, theirs)
		}
	})
}

// isStricterThanCounter reports whether net/http refuses a part that the counter does not use: the
// query or the host of a request target.
func isStricterThanCounter(err error) bool {
	return strings.Contains(err.Error(), "parse ") || strings.Contains(err.Error(), "malformed Host header")
}

func BenchmarkHead(b *testing.B) {
	head := []byte("GET / HTTP/1.1\r\nHost: 127.0.0.1:8080\r\nX-Forwarded-For: 127.0.0.1\r\nX-Forwarded-Proto: http\r\n" +
		"Idempotency-Key: 4f2a9c0d1e8b7a6500000000000001c8\r\n\r\n")
	b.ReportAllocs()
	for b.Loop() {
		p := newParser()
		if _, err := p.Parse(head); err != nil {
			b.Fatal(err)
		}
		summarizeRequest(p, head)
		parsers.Put(p)
	}
}
