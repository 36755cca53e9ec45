package counter

import (
	"bytes"
	"sync"

	"pingd/proxy/http1"
)

// maxHeaderBytes limits the request line and headers. A visit needs few headers.
const maxHeaderBytes = 16 << 10

// request holds the parts of a request that the counter uses.
type request struct {
	method       string // "GET", "HEAD" or "" for any other
	path         string // "/", "/healthz" or "" for any other
	close        bool   // the connection ends after the response
	sayKeepAlive bool   // an HTTP/1.0 client needs "Connection: keep-alive"
	hasBody      bool   // the counter never reads the body
	keyCount     int    // number of Idempotency-Key headers
	key          []byte // value of the last Idempotency-Key; points into the read buffer
}

// errBody is the response to a GET or HEAD request with a body.
var errBody = &http1.Error{Status: 400, Reason: "a visit must not have a request body"}

// parsers is shared by all connections, so that an idle connection does not hold a parser of 3 KiB.
var parsers = sync.Pool{New: func() any { return new(http1.Request) }}

// newParser returns a parser for one request. The caller puts it back into parsers.
func newParser() *http1.Request {
	p := parsers.Get().(*http1.Request)
	p.Reset(http1.Limits{HeaderBytes: maxHeaderBytes})
	return p
}

// summarizeRequest extracts the parts that the counter uses from the request that p parsed from
// buf.
func summarizeRequest(p *http1.Request, buf []byte) request {
	kind, _ := p.Body()
	r := request{path: servedPath(p.Path(buf)), close: !p.KeepAlive(), hasBody: kind != http1.NoBody}
	isHTTP10 := p.Minor() == 0
	r.sayKeepAlive = isHTTP10 && !r.close
	switch p.Method {
	case http1.GET:
		r.method = "GET"
	case http1.HEAD:
		r.method = "HEAD"
	}
	p.Each(buf, func(name, value []byte) bool {
		if len(name) == len("idempotency-key") && bytes.EqualFold(name, []byte("idempotency-key")) {
			r.keyCount++
			r.key = value
		}
		return true
	})
	return r
}

// servedPath returns the path of target without the query, or "" if the counter does not serve that
// path.
func servedPath(target []byte) string {
	target, _, _ = bytes.Cut(target, []byte{'?'})
	switch string(target) {
	case "", "/": // an absolute-form target may have no path
		return "/"
	case "/healthz":
		return "/healthz"
	}
	return ""
}
