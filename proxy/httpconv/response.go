package httpconv

import (
	"unsafe"

	"golang.org/x/net/http2/hpack"

	"pingd/proxy/http1"
)

// AppendResponse appends the HTTP/1.1 status line and headers for a header list, and returns the
// framing for the body. end is true if the response has no body, and isHEAD if the request's method
// was HEAD.
func AppendResponse(dst []byte, fields []hpack.HeaderField, end, isHEAD bool) ([]byte, BodyFraming, error) {
	if len(fields) == 0 || fields[0].Name != ":status" {
		return dst, BodyNone, errMalformed
	}
	status := fields[0].Value
	if len(status) != 3 || status[0] < '1' || status[0] > '9' || status == "101" { // HTTP/2 and HTTP/3 have no 101
		return dst, BodyNone, errMalformed
	}
	dst = append(dst, "HTTP/1.1 "...)
	dst = append(append(dst, status...), ' ', '\r', '\n')
	hasLength, trailers := false, !end && announcesTrailers(fields)
	for i := range fields[1:] {
		f := &fields[1+i]
		if !validField(f) {
			return dst, BodyNone, errMalformed
		}
		switch f.Name {
		case "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade":
			return dst, BodyNone, errMalformed
		case "content-length":
			if hasLength || trailers {
				continue
			}
			hasLength = true
		}
		dst = appendField(dst, f.Name, f.Value)
	}
	body := BodyChunked
	switch {
	case status[0] == '1', status == "204", status == "304", isHEAD:
		body = BodyNone
	case end && !hasLength:
		dst = appendField(dst, "content-length", "0")
		body = BodyNone
	case end:
		body = BodyNone
	case hasLength:
		body = BodyLength
	default:
		dst = appendField(dst, "transfer-encoding", "chunked")
	}
	return append(dst, '\r', '\n'), body, nil
}

// announcesTrailers reports whether fields contains a Trailer header. In HTTP/1.1, trailers require
// a chunked body, so Content-Length must then be dropped.
func announcesTrailers(fields []hpack.HeaderField) bool {
	for i := range fields {
		if fields[i].Name == "trailer" {
			return true
		}
	}
	return false
}

// hopByHop reports whether an HTTP/1.1 header must not be sent in HTTP/2 or HTTP/3. name must be in
// lower case.
func hopByHop(name string) bool {
	switch name {
	case "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade", "te", "http2-settings":
		return true
	}
	return false
}

// commonNames lets lowerName return common header names without allocating.
var commonNames = func() map[string]string {
	m := map[string]string{}
	for _, n := range []string{
		"accept", "accept-encoding", "accept-language", "accept-ranges", "access-control-allow-origin", "age", "allow", "authorization",
		"cache-control", "connection", "content-disposition", "content-encoding", "content-language", "content-length", "content-location",
		"content-range", "content-security-policy", "content-type", "cookie", "date", "etag", "expect", "expires", "grpc-message",
		"grpc-status", "host", "idempotency-key", "if-match", "if-modified-since", "if-none-match", "keep-alive", "last-modified", "link",
		"location", "origin", "pragma", "range", "referer", "referrer-policy", "retry-after", "server", "set-cookie",
		"strict-transport-security", "te", "trailer", "transfer-encoding", "upgrade", "user-agent", "vary", "via", "www-authenticate",
		"x-content-type-options", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-frame-options", "x-request-id",
	} {
		m[n] = n
	}
	return m
}()

// lowerName returns a header name in lower case, as HTTP/2 and HTTP/3 require.
func lowerName(name []byte) string {
	var buf [64]byte
	if len(name) > len(buf) {
		return string(copyLower(make([]byte, len(name)), name))
	}
	low := copyLower(buf[:len(name)], name)
	if n, ok := commonNames[string(low)]; ok {
		return n
	}
	return string(low)
}

// copyLower copies name to dst in lower case, and returns dst.
func copyLower(dst, name []byte) []byte {
	for i, c := range name {
		if c >= 'A' && c <= 'Z' {
			c |= 0x20
		}
		dst[i] = c
	}
	return dst
}

// statusText formats a status code, without allocating for the most common codes.
func statusText(status int) string {
	switch status {
	case 200:
		return "200"
	case 204:
		return "204"
	case 304:
		return "304"
	case 404:
		return "404"
	}
	return string([]byte{byte('0' + status/100), byte('0' + status/10%10), byte('0' + status%10)})
}

// unsafeString returns b as a string without copying it. The string changes if b does.
func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// EachResponseField calls fn with each entry of the header list for r, which was parsed from buf.
// :status comes first. The values are valid only while buf does not change. tunnel is true for a
// 101 response to an extended CONNECT, which becomes a 200 response.
func EachResponseField(r *http1.Response, buf []byte, tunnel bool, fn func(name, value string)) {
	if tunnel {
		fn(":status", "200")
	} else {
		fn(":status", statusText(r.Status))
	}
	r.Each(buf, func(name, value []byte) bool {
		n := lowerName(name)
		http1UpgradeOnly := n == "sec-websocket-accept" || n == "content-length"
		if !hopByHop(n) && (!tunnel || !http1UpgradeOnly) {
			fn(n, unsafeString(value))
		}
		return true
	})
}

// EachRequestField calls fn with each entry of the header list for r, which was parsed from buf.
// The pseudo-headers come first.
func EachRequestField(r *http1.Request, buf []byte, fn func(name, value string)) {
	fn(":method", string(r.MethodBytes(buf)))
	fn(":scheme", "http")
	if host := r.Host(buf); len(host) > 0 {
		fn(":authority", string(host))
	}
	switch path := r.Path(buf); {
	case len(path) == 0:
		fn(":path", "/")
	case path[0] == '?':
		fn(":path", "/"+string(path))
	default:
		fn(":path", string(path))
	}
	r.Each(buf, func(name, value []byte) bool {
		if n := lowerName(name); !hopByHop(n) && n != "host" {
			fn(n, string(value))
		}
		return true
	})
	fn("te", "trailers") // the proxy forwards trailers (RFC 9110 section 10.1.4)
}
