package httpconv

import (
	"unsafe"

	"golang.org/x/net/http2/hpack"

	"pingd/proxy/http1"
)

// AppendResponse appends the HTTP/1.1 head of a response. If end is set, it has no body;
// head is set for the response to a HEAD request.
func AppendResponse(dst []byte, fields []hpack.HeaderField, end, head bool) ([]byte, BodyFraming, error) {
	if len(fields) == 0 || fields[0].Name != ":status" {
		return dst, BodyNone, errMalformed
	}
	status := fields[0].Value
	if len(status) != 3 || status[0] < '1' || status[0] > '9' || status == "101" {
		return dst, BodyNone, errMalformed
	}
	dst = append(dst, "HTTP/1.1 "...)
	dst = append(append(dst, status...), ' ', '\r', '\n')
	sized, trailers := false, !end && announcesTrailers(fields)
	for i := range fields[1:] {
		f := &fields[1+i]
		if !validField(f) {
			return dst, BodyNone, errMalformed
		}
		switch f.Name {
		case "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade":
			return dst, BodyNone, errMalformed
		case "content-length":
			if sized || trailers {
				continue
			}
			sized = true
		}
		dst = appendField(dst, f.Name, f.Value)
	}
	body := BodyChunked
	switch {
	case status[0] == '1', status == "204", status == "304", head:
		body = BodyNone
	case end && !sized:
		dst = appendField(dst, "content-length", "0")
		body = BodyNone
	case end:
		body = BodyNone
	case sized:
		body = BodyLength
	default:
		dst = appendField(dst, "transfer-encoding", "chunked")
	}
	return append(dst, '\r', '\n'), body, nil
}

// announcesTrailers reports whether fields contains Trailer. In HTTP/1.1 trailers require a
// chunked body, which excludes Content-Length.
func announcesTrailers(fields []hpack.HeaderField) bool {
	for i := range fields {
		if fields[i].Name == "trailer" {
			return true
		}
	}
	return false
}

// hopByHop reports whether a field of HTTP/1.1, its name in lower case, must not be sent in
// HTTP/2.
func hopByHop(name string) bool {
	switch name {
	case "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade", "te", "http2-settings":
		return true
	}
	return false
}

// commonNames avoids an allocation for common field names.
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

// lowerName returns a field name in lower case, as HTTP/2 requires.
func lowerName(name []byte) string {
	var buf [64]byte
	if len(name) > len(buf) {
		return string(appendLower(make([]byte, len(name)), name))
	}
	low := appendLower(buf[:len(name)], name)
	if n, ok := commonNames[string(low)]; ok {
		return n
	}
	return string(low)
}

func appendLower(dst, name []byte) []byte {
	for i, c := range name {
		if c >= 'A' && c <= 'Z' {
			c |= 0x20
		}
		dst[i] = c
	}
	return dst
}

// statusText formats a status code.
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

// text returns b as a string, which changes with b.
func text(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// EachResponseField calls fn with the HTTP/2 fields of a response head that was parsed from
// buf, :status first. The values are valid as long as buf does not change. tunnel is set for a 101 that accepts an extended CONNECT.
func EachResponseField(r *http1.Response, buf []byte, tunnel bool, fn func(name, value string)) {
	if tunnel {
		fn(":status", "200")
	} else {
		fn(":status", statusText(r.Status))
	}
	r.Each(buf, func(name, value []byte) bool {
		n := lowerName(name)
		if !hopByHop(n) && (!tunnel || n != "sec-websocket-accept" && n != "content-length") {
			fn(n, text(value))
		}
		return true
	})
}

// EachRequestField calls fn with the HTTP/2 fields of a request head that was parsed from
// buf, pseudo-header fields first.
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
