package httpconv

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/net/http2/hpack"

	"pingd/proxy/http1"
)

// headerList parses "name=value" words, with _ for a space in a value.
func headerList(words string) (f []hpack.HeaderField) {
	for w := range strings.FieldsSeq(words) {
		name, value, _ := strings.Cut(w, "=")
		f = append(f, hpack.HeaderField{Name: name, Value: strings.ReplaceAll(value, "_", " ")})
	}
	return f
}

const getPseudoHeaders = ":method=GET :scheme=https :authority=a.example :path=/x?y=1 "

// TestRequests checks the HTTP/1.1 text for valid header lists. Each row has the list, whether the
// stream ends with it, and the expected framing and text. | stands for CRLF, and "k" is the
// WebSocket key.
func TestRequests(t *testing.T) {
	for _, c := range []struct {
		fields string
		end    bool
		body   BodyFraming
		want   string
	}{
		{getPseudoHeaders, true, BodyNone, "GET /x?y=1 HTTP/1.1|host: a.example||"},
		{":path=/ :scheme=http :method=HEAD host=b", true, BodyNone, "HEAD / HTTP/1.1|host: b||"},
		{getPseudoHeaders + "host=A.Example a=1 b=2_3", true, BodyNone, "GET /x?y=1 HTTP/1.1|host: a.example|a: 1|b: 2 3||"},
		{getPseudoHeaders + "cookie=a=1 x=y cookie=b=2 cookie=c=3", true, BodyNone, "GET /x?y=1 HTTP/1.1|host: a.example|x: y|cookie: a=1; b=2; c=3||"},
		{getPseudoHeaders + "te=trailers expect=100-continue", true, BodyNone, "GET /x?y=1 HTTP/1.1|host: a.example|expect: 100-continue||"},
		{getPseudoHeaders + "empty=", true, BodyNone, "GET /x?y=1 HTTP/1.1|host: a.example|empty: ||"},
		{":method=POST :scheme=http :authority=a :path=/ content-length=5 content-length=5", false, BodyLength, "POST / HTTP/1.1|host: a|content-length: 5||"},
		{":method=POST :scheme=http :authority=a :path=/ content-length=5 trailer=x", false, BodyChunked, "POST / HTTP/1.1|host: a|trailer: x|transfer-encoding: chunked||"},
		{":method=POST :scheme=http :authority=a :path=/", false, BodyChunked, "POST / HTTP/1.1|host: a|transfer-encoding: chunked||"},
		{":method=POST :scheme=http :authority=a :path=/", true, BodyNone, "POST / HTTP/1.1|host: a|content-length: 0||"},
		{":method=OPTIONS :scheme=http :authority=a :path=*", true, BodyNone, "OPTIONS * HTTP/1.1|host: a||"},
		{
			":method=CONNECT :protocol=websocket :scheme=https :authority=a :path=/chat sec-websocket-version=13 sec-websocket-key=mine", false, BodyTunnel,
			"GET /chat HTTP/1.1|host: a|sec-websocket-version: 13|connection: Upgrade|upgrade: websocket|sec-websocket-key: k||",
		},
	} {
		got, body, err := AppendRequest([]byte("before"), headerList(c.fields), c.end, "k")
		text := strings.ReplaceAll(string(got), "\r\n", "|")
		if err != nil || text != "before"+c.want || body != c.body {
			t.Errorf("%s\ngot  %s %v %v\nwant %s", c.fields, text, body, err, c.want)
		}
		var r http1.Request
		if n, perr := r.Parse(got[len("before"):]); perr != nil || n != len(got)-len("before") {
			t.Errorf("%s: http1 refuses it: %v", c.fields, perr)
		}
	}
}

// TestMalformedRequests: header lists that are invalid, or that would mean something else as
// HTTP/1.1 text, are rejected.
func TestMalformedRequests(t *testing.T) {
	with := func(name, value string) []hpack.HeaderField {
		return append(headerList(getPseudoHeaders), hpack.HeaderField{Name: name, Value: value})
	}
	for name, f := range map[string][]hpack.HeaderField{
		"nothing":                  nil,
		"no method":                headerList(":scheme=http :authority=a :path=/"),
		"no scheme":                headerList(":method=GET :authority=a :path=/"),
		"no path":                  headerList(":method=GET :scheme=http :authority=a"),
		"empty path":               headerList(":method=GET :scheme=http :authority=a :path="),
		"path without slash":       headerList(":method=GET :scheme=http :authority=a :path=x"),
		"star without OPTIONS":     headerList(":method=GET :scheme=http :authority=a :path=*"),
		"space in path":            headerList(":method=GET :scheme=http :authority=a :path=/_HTTP/1.1"),
		"fragment":                 headerList(":method=GET :scheme=http :authority=a :path=/#x"),
		"space in method":          headerList(":method=GET_/ :scheme=http :authority=a :path=/"),
		"space in authority":       headerList(":method=GET :scheme=http :authority=a_b :path=/"),
		"another scheme":           headerList(":method=GET :scheme=ftp :authority=a :path=/"),
		"method twice":             headerList(":method=GET :method=GET :scheme=http :authority=a :path=/"),
		"unknown pseudo":           headerList(getPseudoHeaders + ":x=y"),
		"of a response":            headerList(getPseudoHeaders + ":status=200"),
		"pseudo after others":      headerList(":method=GET :scheme=http x=y :path=/"),
		"CONNECT":                  headerList(":method=CONNECT :authority=a:443"),
		"CONNECT without protocol": headerList(":method=CONNECT :scheme=http :authority=a :path=/"),
		"protocol with GET":        headerList(getPseudoHeaders + ":protocol=websocket"),
		"connection":               headerList(getPseudoHeaders + "connection=close"),
		"keep-alive":               headerList(getPseudoHeaders + "keep-alive=1"),
		"proxy-connection":         headerList(getPseudoHeaders + "proxy-connection=close"),
		"transfer-encoding":        headerList(getPseudoHeaders + "transfer-encoding=chunked"),
		"upgrade":                  headerList(getPseudoHeaders + "upgrade=h2c"),
		"te":                       headerList(getPseudoHeaders + "te=gzip"),
		"two hosts":                headerList(getPseudoHeaders + "host=b"),
		"upper case":               with("X-A", "1"),
		"empty name":               with("", "1"),
		"space in name":            with("a b", "1"),
		"colon in name":            with("a:", "1"),
		"line end in name":         with("a\r\nb", "1"),
		"line end in value":        with("a", "1\r\nb: 2"),
		"CR in value":              with("a", "1\r"),
		"NUL in value":             with("a", "\x00"),
		"leading space":            with("a", " 1"),
		"trailing tab":             with("a", "1\t"),
		"line end in path":         {{Name: ":method", Value: "GET"}, {Name: ":scheme", Value: "http"}, {Name: ":path", Value: "/ HTTP/1.1\r\nx: y"}},
		"line end in protocol":     {{Name: ":method", Value: "CONNECT"}, {Name: ":protocol", Value: "a\r\nb"}, {Name: ":scheme", Value: "http"}, {Name: ":path", Value: "/"}},
	} {
		if got, _, err := AppendRequest(nil, f, true, "k"); !errors.Is(err, errMalformed) {
			t.Errorf("%s became %q, %v", name, got, err)
		}
	}
}

// TestResponseText is TestRequests for responses. head is true if the request was HEAD.
func TestResponseText(t *testing.T) {
	for _, c := range []struct {
		fields    string
		end, head bool
		body      BodyFraming
		want      string
	}{
		{":status=200 content-length=5 x=y", false, false, BodyLength, "HTTP/1.1 200 |content-length: 5|x: y||"},
		{":status=200 content-length=5 trailer=x", false, false, BodyChunked, "HTTP/1.1 200 |trailer: x|transfer-encoding: chunked||"},
		{":status=200", false, false, BodyChunked, "HTTP/1.1 200 |transfer-encoding: chunked||"},
		{":status=200 grpc-status=5", true, false, BodyNone, "HTTP/1.1 200 |grpc-status: 5|content-length: 0||"},
		{":status=200 content-length=7", true, true, BodyNone, "HTTP/1.1 200 |content-length: 7||"},
		{":status=304 content-length=7", true, false, BodyNone, "HTTP/1.1 304 |content-length: 7||"},
		{":status=204", true, false, BodyNone, "HTTP/1.1 204 ||"},
		{":status=103 link=x", false, false, BodyNone, "HTTP/1.1 103 |link: x||"},
	} {
		got, body, err := AppendResponse(nil, headerList(c.fields), c.end, c.head)
		if text := strings.ReplaceAll(string(got), "\r\n", "|"); err != nil || text != c.want || body != c.body {
			t.Errorf("%s\ngot  %s %v %v\nwant %s", c.fields, text, body, err, c.want)
		}
	}
	for _, bad := range []string{
		"", "x=y", "status=200", ":status=", ":status=20", ":status=0x0", ":status=2000", ":status=101", ":status=200 connection=close",
		":status=200 transfer-encoding=chunked", ":status=200 X=y", ":status=200 :status=200",
	} {
		if got, _, err := AppendResponse(nil, headerList(bad), false, false); !errors.Is(err, errMalformed) {
			t.Errorf("%s became %q, %v", bad, got, err)
		}
	}
}

// readEvents parses text in pieces of size bytes and returns the events as text.
func readEvents(t testing.TB, request bool, method http1.Method, text string, size int) string {
	t.Helper()
	var r Reader
	r.Begin(request, method)
	var b strings.Builder
	field := func(name, value string) { fmt.Fprintf(&b, "%s=%s ", name, value) }
	var data strings.Builder
	flush := func() {
		if data.Len() > 0 {
			fmt.Fprintf(&b, "%q ", data.String())
			data.Reset()
		}
	}
	for rest := text; len(rest) > 0; {
		piece := rest[:min(size, len(rest))]
		rest = rest[len(piece):]
		for p := []byte(piece); len(p) > 0; {
			n, ev, d, err := r.Next(p)
			if err != nil {
				return b.String() + "error"
			}
			p = p[n:]
			switch ev {
			case GotHeaders:
				if request {
					EachRequestField(&r.Request, r.Buf, field)
				} else {
					EachResponseField(&r.Response, r.Buf, r.Tunnel, field)
				}
				if r.Final {
					b.WriteString("final ")
				}
			case GotData:
				data.Write(d)
			case GotEnd:
				flush()
				r.EachTrailer(field)
			}
			if n == 0 && ev == NeedMore {
				flush()
				return b.String() + fmt.Sprintf("rest %q", p)
			}
		}
	}
	flush()
	if r.Ended {
		b.WriteString("end")
	}
	return b.String()
}

// TestReader parses messages in pieces of every size. want lists the headers as name=value, "final"
// after the final headers, the body in quotes, the trailers, and "end" if the message is complete.
// request is false for a response to method.
func TestReader(t *testing.T) {
	for _, c := range []struct {
		request bool
		method  http1.Method
		text    string
		want    string
	}{
		{false, http1.GET, "HTTP/1.1 200 OK\r\nDate: x\r\nContent-Length: 3\r\nConnection: close\r\nKeep-Alive: 1\r\n\r\nabc", `:status=200 date=x content-length=3 final "abc" end`},
		{false, http1.GET, "HTTP/1.1 404 \r\nContent-Length: 0\r\n\r\n", ":status=404 content-length=0 final end"},
		{false, http1.HEAD, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n", ":status=200 content-length=3 final end"},
		{false, http1.GET, "HTTP/1.1 304 N\r\n\r\n", ":status=304 final end"},
		{false, http1.GET, "HTTP/1.1 103 E\r\nLink: a\r\n\r\nHTTP/1.1 100 C\r\n\r\nHTTP/1.1 204 N\r\n\r\n", ":status=103 link=a :status=100 :status=204 final end"},
		{
			false, http1.GET, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3;ext=1\r\nabc\r\n2\r\n\r\n\r\n0\r\nGrpc-Status: 0\r\nX:  y \r\nA:\r\n\r\n",
			`:status=200 final "abc\r\n" grpc-status=0 x=y a= end`,
		},
		{false, http1.GET, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", ":status=200 final end"},
		{false, http1.GET, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz", ":status=200 final error"},
		{false, http1.GET, "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nab", `:status=200 content-length=1 final "a" rest "b"`},
		{false, http1.GET, "HTTP/1.1 101 S\r\nUpgrade: websocket\r\nConnection: upgrade\r\nSec-WebSocket-Accept: x\r\nSec-WebSocket-Protocol: p\r\n\r\nraw", `:status=200 sec-websocket-protocol=p final "raw" `},
		{false, http1.GET, "nonsense\r\n", "error"},
		{
			true, 0, "POST /a?b HTTP/1.1\r\nHost: x\r\nTE: trailers\r\nContent-Length: 2\r\nVia: 1.1 p\r\n\r\nhi",
			`:method=POST :scheme=http :authority=x :path=/a?b content-length=2 via=1.1 p te=trailers final "hi" end`,
		},
		{true, 0, "GET / HTTP/1.1\r\nHost: x\r\n\r\n", ":method=GET :scheme=http :authority=x :path=/ te=trailers final end"},
		{true, 0, "PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\nt: 1\r\n\r\n", `:method=PUT :scheme=http :authority=x :path=/ te=trailers final "a" t=1 end`},
	} {
		for size := 1; size < len(c.text)+1; size++ {
			if got := readEvents(t, c.request, c.method, c.text, size); got != c.want && !strings.Contains(c.want, "rest") {
				t.Fatalf("%q in pieces of %d\ngot  %s\nwant %s", c.text, size, got, c.want)
			}
		}
		if got := readEvents(t, c.request, c.method, c.text, 1000); got != c.want {
			t.Errorf("%q\ngot  %s\nwant %s", c.text, got, c.want)
		}
	}
}

// TestReaderReuse: no state of a message affects the next one.
func TestReaderReuse(t *testing.T) {
	var r Reader
	for range 2 {
		r.Begin(false /* request */, http1.GET)
		p := []byte("HTTP/1.1 103 E\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\na: b\r\n\r\n")
		events := 0
		for len(p) > 0 {
			n, _, _, err := r.Next(p)
			if err != nil {
				t.Fatal(err)
			}
			p = p[n:]
			events++
		}
		if !r.Ended || string(r.Trailers) != "a: b\r\n\r\n" || events != 3 {
			t.Errorf("%d events, trailers %q", events, r.Trailers)
		}
	}
}

// TestChunks checks the chunk framing, and that a trailer cannot smuggle a request.
func TestChunks(t *testing.T) {
	got := AppendChunk(AppendChunk(nil, []byte("hello")), nil)
	got, err := AppendLastChunk(got, headerList("a=1 b="))
	if err != nil || string(got) != "5\r\nhello\r\n0\r\na: 1\r\nb: \r\n\r\n" {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := AppendLastChunk(nil, []hpack.HeaderField{{Name: "a", Value: "1\r\n\r\nGET /"}}); !errors.Is(err, errMalformed) {
		t.Error("a trailer starts another message")
	}
	if n := len(AppendChunk(nil, make([]byte, 1<<20))) - 1<<20; n > chunkOverhead {
		t.Errorf("%d bytes of framing", n)
	}
}

// TestLowerName: names become lower case, and common names need no allocation.
func TestLowerName(t *testing.T) {
	long := strings.Repeat("X", 100)
	for _, n := range []string{"Content-Type", "content-type", "X-Odd", "", long} {
		if lowerName([]byte(n)) != strings.ToLower(n) {
			t.Error(n)
		}
	}
	if n := testing.AllocsPerRun(10, func() { lowerName([]byte("Content-Type")) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// FuzzRequest: the text is at most one request, with the same meaning as the header list.
func FuzzRequest(f *testing.F) {
	f.Add("GET", "http", "a", "/", "x", "y", "cookie", "a=b", true)
	f.Add("POST", "https", "", "/a?b", "host", "h", "content-length", "3", false)
	f.Add("CONNECT", "https", "a", "/ HTTP/1.1\r\n\r\nGET /", ":protocol", "websocket", "te", "trailers", false)
	f.Fuzz(func(t *testing.T, method, scheme, authority, path, n1, v1, n2, v2 string, end bool) {
		fields := []hpack.HeaderField{
			{Name: ":method", Value: method},
			{Name: ":scheme", Value: scheme},
			{Name: ":authority", Value: authority},
			{Name: ":path", Value: path},
			{Name: n1, Value: v1},
			{Name: n2, Value: v2},
		}
		text, body, err := AppendRequest(nil, fields, end, "k")
		if err != nil {
			return
		}
		var r http1.Request
		n, perr := r.Parse(text)
		if perr != nil {
			return // refused with a response
		}
		if n != len(text) {
			t.Fatalf("%d of %d bytes are headers: %q", n, len(text), text)
		}
		if got := string(r.Target(text)); got != path {
			t.Fatalf("target %q from %q", got, path)
		}
		kind, _ := r.Body()
		unexpectedBody := end && body != BodyNone && body != BodyTunnel
		if (kind == http1.ChunkedBody) != (body == BodyChunked) || unexpectedBody {
			t.Fatalf("body %v, framed as %v: %q", body, kind, text)
		}
	})
}

// FuzzReader: the result does not depend on how a response is split.
func FuzzReader(f *testing.F) {
	f.Add("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\na: b\r\n\r\n", 3)
	f.Add("HTTP/1.1 100 C\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nabcd", 1)
	f.Fuzz(func(t *testing.T, text string, size int) {
		whole := readEvents(t, false /* request */, http1.GET, text, len(text)+1)
		parts := readEvents(t, false /* request */, http1.GET, text, max(size, 1))
		if i := strings.Index(whole, "rest"); i >= 0 {
			whole, parts = whole[:i], parts[:min(i, len(parts))]
		}
		if whole != parts && !strings.HasSuffix(whole, "error") {
			t.Fatalf("%q\nwhole     %s\nin pieces %s", text, whole, parts)
		}
	})
}
