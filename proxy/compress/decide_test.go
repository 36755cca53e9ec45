package compress

import (
	"strings"
	"testing"

	"pingd/proxy/http1"
)

// decide returns the Decision for a request and a response, in which "|" stands for CRLF.
func decide(t *testing.T, c *Compressor, request, response string) Decision {
	t.Helper()
	req, resp, reqBuf, respBuf, ok := parseMessages(request, response)
	if !ok {
		t.Fatalf("cannot parse the messages: %q, %q", request, response)
	}
	return c.Decide(req, reqBuf, resp, respBuf)
}

func parseMessages(request, response string) (req *http1.Request, resp *http1.Response, reqBuf, respBuf []byte, ok bool) {
	raw := func(s string) []byte { return []byte(strings.ReplaceAll(s, "|", "\r\n") + "\r\n") }
	req, resp, reqBuf, respBuf = new(http1.Request), new(http1.Response), raw(request), raw(response)
	n, err := req.Parse(reqBuf)
	m, err2 := resp.Parse(respBuf)
	return req, resp, reqBuf, respBuf, err == nil && err2 == nil && n > 0 && m > 0
}

func newCompressor(t testing.TB, o Options) *Compressor {
	t.Helper()
	c, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

const (
	getRequest   = "GET / HTTP/1.1|Host: a|Accept-Encoding: gzip|"
	okResponse   = "HTTP/1.1 200 OK|Content-Type: text/html; charset=utf-8|"
	lengthHeader = "Content-Length: 5000|"
)

// Decide compresses only suitable responses for clients that accept it. It adds Vary whenever
// another client might get another coding, and weakens the ETag of a compressed body.
func TestDecide(t *testing.T) {
	c := newCompressor(t, Options{})
	compressed, varyOnly := Decision{Coding: Gzip, Vary: true}, Decision{Vary: true}
	none := Decision{}
	for _, tc := range []struct {
		name, request, response string
		want                    Decision
	}{
		{"plain", getRequest, okResponse + lengthHeader, compressed},
		{"chunked", getRequest, okResponse + "Transfer-Encoding: chunked|", compressed},
		{"until close", getRequest, okResponse, compressed},
		{"post", strings.Replace(getRequest, "GET", "POST", 1), okResponse + lengthHeader, compressed},
		{"error page", getRequest, strings.Replace(okResponse, "200 OK", "404 Not Found", 1) + lengthHeader, compressed},
		{"strong tag", getRequest, okResponse + lengthHeader + "ETag: \"x\"|", Decision{Coding: Gzip, Vary: true, Weak: true}},
		{"weak tag", getRequest, okResponse + lengthHeader + "ETag: W/\"x\"|", compressed},
		{"varies by something else", getRequest, okResponse + lengthHeader + "Vary: Cookie, Accept|", compressed},
		{"varies already", getRequest, okResponse + lengthHeader + "Vary: Cookie, accept-encoding|", Decision{Coding: Gzip}},
		{"varies by everything", getRequest, okResponse + lengthHeader + "Vary: *|", Decision{Coding: Gzip}},
		{"json", getRequest, "HTTP/1.1 200 OK|content-type: application/JSON|" + lengthHeader, compressed},
		{"just large enough", getRequest, okResponse + "Content-Length: 1024|", compressed},

		// The client does not accept it, but others may.
		{"nothing accepted", "GET / HTTP/1.1|Host: a|", okResponse + lengthHeader, varyOnly},
		{"refused", "GET / HTTP/1.1|Host: a|Accept-Encoding: gzip;q=0|", okResponse + lengthHeader + "ETag: \"x\"|", varyOnly},
		{"range", getRequest + "Range: bytes=0-9|", okResponse + lengthHeader, varyOnly},
		{"request: no-transform", getRequest + "Cache-Control: No-Transform|", okResponse + lengthHeader, varyOnly},
		{"HTTP/1.0", "GET / HTTP/1.0|Accept-Encoding: gzip|", okResponse + lengthHeader, varyOnly},
		{"HEAD", strings.Replace(getRequest, "GET", "HEAD", 1), okResponse + lengthHeader + "ETag: \"x\"|", varyOnly},

		// Never compressed.
		{"no content", getRequest, strings.Replace(okResponse, "200 OK", "204 No", 1), none},
		{"reset content", getRequest, strings.Replace(okResponse, "200 OK", "205 No", 1) + lengthHeader, none},
		{"partial", getRequest, strings.Replace(okResponse, "200 OK", "206 Partial", 1) + lengthHeader, none},
		{"content range", getRequest, okResponse + lengthHeader + "Content-Range: bytes 0-4999/9999|", none},
		{"too small", getRequest, okResponse + "Content-Length: 1023|", none},
		{"empty", getRequest, okResponse + "Content-Length: 0|", none},
		{"no-transform", getRequest, okResponse + lengthHeader + "Cache-Control: private, No-Transform|", none},
		{"encoded", getRequest, okResponse + lengthHeader + "Content-Encoding: br|", none},
		{"explicit identity", getRequest, okResponse + lengthHeader + "Content-Encoding: identity|", none},
		{"no type", getRequest, "HTTP/1.1 200 OK|" + lengthHeader, none},
		{"empty type", getRequest, "HTTP/1.1 200 OK|Content-Type:|" + lengthHeader, none},
		{"two types", getRequest, okResponse + "Content-Type: text/html|" + lengthHeader, none},
		{"image", getRequest, "HTTP/1.1 200 OK|Content-Type: image/png|" + lengthHeader, none},
		{"grpc", getRequest, "HTTP/1.1 200 OK|Content-Type: application/grpc|", none},
		{"events", getRequest, "HTTP/1.1 200 OK|Content-Type: text/event-stream; charset=utf-8|", none},
		{"digest", getRequest, okResponse + lengthHeader + "Repr-Digest: sha-256=:x:|", none},
		{"content digest", getRequest, okResponse + lengthHeader + "content-digest: sha-256=:x:|", none},
		{"old digest", getRequest, okResponse + lengthHeader + "Digest: sha-256=x|", none},
		{"md5", getRequest, okResponse + lengthHeader + "Content-MD5: x|", none},
		{"digest in the trailers", getRequest, okResponse + "Transfer-Encoding: chunked|Trailer: Content-Digest|", none},

		// The client's copy is still valid.
		{"not modified", getRequest + "If-None-Match: W/\"x\"|", "HTTP/1.1 304 Not|ETag: \"x\"|", Decision{Vary: true, Weak: true}},
		{"not modified, in a list", getRequest + "If-None-Match: \"y\", W/\"x\"|", "HTTP/1.1 304 Not|ETag: \"x\"|Vary: Accept-Encoding|", Decision{Weak: true}},
		{"not modified, strong tag", getRequest + "If-None-Match: \"x\"|", "HTTP/1.1 304 Not|ETag: \"x\"|", varyOnly},
		{"not modified, already weak", getRequest + "If-None-Match: W/\"x\"|", "HTTP/1.1 304 Not|ETag: W/\"x\"|", varyOnly},
		{"not modified, no tag", getRequest, "HTTP/1.1 304 Not|", varyOnly},
	} {
		if got := decide(t, c, tc.request, tc.response); got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

// TestDecideTypes: configured types replace the defaults, and event streams are compressed
// only if they are named.
func TestDecideTypes(t *testing.T) {
	for types, want := range map[string]string{
		"text/*":            "text/html",
		"text/event-stream": "text/event-stream",
		"application/*":     "application/json application/x-anything",
		"image/svg+xml":     "image/svg+xml",
	} {
		o, err := Parse("gzip types=" + types)
		if err != nil {
			t.Fatal(err)
		}
		c := newCompressor(t, o)
		for _, media := range strings.Fields("text/html text/event-stream application/json application/x-anything image/svg+xml text textual/html") {
			got := decide(t, c, getRequest, "HTTP/1.1 200 OK|Content-Type: "+media+"|").Coding != 0
			if wanted := strings.Contains(" "+want+" ", " "+media+" "); got != wanted {
				t.Errorf("types=%s, %s: %v", types, media, got)
			}
		}
	}
}

// FuzzDecide: responses that must not change are never compressed, and the decision is
// consistent.
func FuzzDecide(f *testing.F) {
	for _, r := range []string{getRequest, getRequest + "Range: bytes=0-|", "HEAD / HTTP/1.0|Accept-Encoding: *;q=0.5, identity;q=0|"} {
		f.Add(r, okResponse+lengthHeader+"ETag: \"x\"|Vary: a,*|")
		f.Add(r, "HTTP/1.1 304 x|ETag: \"x\"|Cache-Control: no-transform|")
	}
	c, err := New(Options{Codings: []Coding{Brotli, Gzip}})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, request, response string) {
		req, resp, reqBuf, respBuf, ok := parseMessages(request, response)
		if !ok {
			return
		}
		d := c.Decide(req, reqBuf, resp, respBuf)
		kind, _ := resp.Body(req.Method)
		mustStayUnchanged := kind == http1.NoBody || req.Minor() == 0 ||
			resp.Value(respBuf, "content-encoding") != nil || req.Value(reqBuf, "accept-encoding") == nil
		if d.Coding != 0 && mustStayUnchanged {
			t.Errorf("compressed: %q, %q", request, response)
		}
		if d.Weak && d.Coding == 0 && resp.Status != 304 {
			t.Errorf("weak tag for an unchanged body: %q, %q", request, response)
		}
		// The headers that result from the decision must be valid, and a compressed body must be
		// chunked.
		reply := &http1.Reply{Method: req.Method, Minor: req.Minor(), Weak: d.Weak, Chunk: d.Coding != 0 && kind != http1.ChunkedBody}
		if d.Coding != 0 {
			reply.Coding = d.Coding.String()
		}
		var again http1.Response
		out := resp.Append(nil, respBuf, reply)
		if len(out) > 30_000 || strings.Count(response, "|") > 190 {
			return // the added lines exceed the limit
		}
		if n, err := again.Parse(out); n != len(out) || err != nil {
			t.Fatalf("%q: %v", out, err)
		}
		if k, _ := again.Body(req.Method); d.Coding != 0 && k != http1.ChunkedBody {
			t.Errorf("compressed, with framing %d: %q", k, out)
		}
	})
}
