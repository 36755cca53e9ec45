package http1

import (
	"bytes"
	"strconv"
)

// Forward describes how the headers of a request are rewritten for a backend. All fields are
// optional.
type Forward struct {
	// ClientIP is appended to X-Forwarded-For.
	ClientIP []byte
	// OriginalClient is the client address that a trusted proxy has reported. If that proxy sent no
	// X-Forwarded-For, the address is inserted before ClientIP.
	OriginalClient []byte
	// Proto is the scheme that the client used. It is sent as X-Forwarded-Proto.
	Proto string
	// Trusted is true if the client is a trusted proxy. Only then are its Forwarded, X-Forwarded-*
	// and X-Real-IP headers kept (RFC 7239 section 8.1).
	Trusted bool
	// DefaultHost is sent as Host when an HTTP/1.0 request has none.
	DefaultHost []byte
	// IdempotencyKey replaces the client's Idempotency-Key.
	IdempotencyKey []byte
	// RequestID replaces the client's X-Request-Id.
	RequestID []byte
	// Via is the proxy's name for an additional Via header (RFC 9110 section 7.6.3).
	Via string
	// Secure is true if the connection to the backend uses TLS.
	Secure bool
	// Version is the HTTP version of the request for Via, empty for HTTP/1.
	Version string
	// Path replaces the first Cut bytes of the request path. The removed prefix is sent as
	// X-Forwarded-Prefix.
	Cut  int
	Path string
	// Target replaces the path and the query.
	Target []byte
	// FastCGI is true for a FastCGI backend, and adds OriginalTargetHeader.
	FastCGI bool
}

// OriginalTargetHeader passes the path and query of the client's request to package fastcgi if
// Forward.Target has replaced them. It is empty otherwise. It is always added after the client's
// headers, and only its last occurrence counts, so a client cannot forge it.
const OriginalTargetHeader = "X-Pingd-Asked"

// Append appends the header section for the backend to dst. It writes an HTTP/1.1 request line with
// the target in origin form, then the received end-to-end headers in their original order and
// spelling, and then the headers that fwd adds.
func (r *Request) Append(dst, buf []byte, fwd *Forward) []byte {
	dst = r.appendRequestLine(dst, buf, fwd)
	upgrade := r.Upgrade(buf) != nil
	// Consecutive lines that are forwarded unchanged are copied in one piece, starting at copyFrom.
	copyFrom := int(r.startLine.to) + len("\r\n")
	hasAdminSession := false // a cookie for pingd's admin listener, which backends must not see
	for i := range r.fields[:r.count] {
		f := &r.fields[i]
		var destination []byte
		if f.id == nameCookie && f.hasSession(buf) {
			hasAdminSession = true
		} else {
			destination = r.destinationToRewrite(buf, f, fwd)
			if destination == nil && r.forwardsHeader(buf, f, fwd, upgrade) {
				continue
			}
		}
		dst = append(dst, buf[copyFrom:f.start]...)
		copyFrom = int(f.end)
		if destination != nil {
			dst = r.appendDestination(dst, buf, destination, fwd)
		}
	}
	dst = append(dst, buf[copyFrom:r.bodyAt-len("\r\n")]...)
	if r.hostAt < 0 && !r.absolute {
		dst = appendField(dst, "Host: ", fwd.DefaultHost)
	}
	if hasAdminSession {
		dst = r.appendOtherCookies(dst, buf)
	}
	if upgrade {
		dst = append(dst, "Connection: Upgrade\r\n"...)
	}
	if r.maxForwards > 0 {
		dst = append(dst, "Max-Forwards: "...)
		dst = strconv.AppendInt(dst, int64(r.maxForwards)-1, 10)
		dst = append(dst, '\r', '\n')
	}
	dst = r.appendForwarded(dst, buf, fwd)
	if path := r.path.of(buf); fwd.Cut > 0 && fwd.replacesPrefix(path) {
		dst = appendField(dst, "X-Forwarded-Prefix: ", path[:fwd.Cut])
	}
	if len(fwd.IdempotencyKey) > 0 {
		dst = appendField(dst, "Idempotency-Key: ", fwd.IdempotencyKey)
	}
	if len(fwd.RequestID) > 0 {
		dst = appendField(dst, "X-Request-Id: ", fwd.RequestID)
	}
	if fwd.FastCGI {
		var original []byte
		if len(fwd.Target) > 0 {
			original = r.path.of(buf)
		}
		dst = appendField(dst, OriginalTargetHeader+": ", original)
	}
	if fwd.Via != "" {
		dst = r.appendVia(dst, fwd)
	}
	return append(dst, '\r', '\n')
}

func (r *Request) appendVia(dst []byte, fwd *Forward) []byte {
	dst = append(dst, "Via: "...)
	if fwd.Version != "" {
		dst = append(dst, fwd.Version...)
	} else {
		dst = append(dst, '1', '.', '0'+r.minor)
	}
	dst = append(dst, ' ')
	dst = append(dst, fwd.Via...)
	return append(dst, '\r', '\n')
}

func (r *Request) appendRequestLine(dst, buf []byte, fwd *Forward) []byte {
	dst = append(dst, r.method.of(buf)...)
	dst = append(dst, ' ')
	switch path := r.path.of(buf); {
	case len(fwd.Target) > 0:
		dst = append(dst, fwd.Target...)
	case fwd.replacesPrefix(path):
		dst = fwd.appendPath(dst, path)
	case len(path) == 0 && r.Method == OPTIONS: // RFC 9112 section 3.2.4
		dst = append(dst, '*')
	case len(path) == 0 || path[0] == '?':
		dst = append(append(dst, '/'), path...)
	default:
		dst = append(dst, path...)
	}
	dst = append(dst, " HTTP/1.1\r\n"...)
	if r.absolute {
		dst = appendField(dst, "Host: ", r.authority.of(buf))
	}
	return dst
}

// replacesPrefix reports whether Cut and Path apply to path.
func (o *Forward) replacesPrefix(path []byte) bool {
	return o.Cut+len(o.Path) > 0 && len(path) >= o.Cut && (len(path) == 0 || path[0] != '*')
}

// appendPath appends path, with its prefix replaced if Cut and Path apply.
func (o *Forward) appendPath(dst, path []byte) []byte {
	if !o.replacesPrefix(path) {
		return append(dst, path...)
	}
	rest := path[o.Cut:]
	if o.Path == "" && (len(rest) == 0 || rest[0] == '?') {
		dst = append(dst, '/')
	}
	return append(append(dst, o.Path...), rest...)
}

// destinationToRewrite returns the path in f if f is a Destination header that must be rewritten,
// and nil otherwise. WebDAV uses this header for MOVE and COPY (RFC 4918 section 10.3). If the
// backend sees a different scheme or path prefix than the client does, it would not recognize the
// destination as its own.
func (r *Request) destinationToRewrite(buf []byte, f *field, fwd *Forward) []byte {
	if f.id != nameDestination {
		return nil
	}
	path := f.value.of(buf)
	scheme, rest, absolute := bytes.Cut(path, []byte("://"))
	if host := r.Host(buf); absolute {
		if len(rest) <= len(host) || !bytes.EqualFold(rest[:len(host)], host) {
			return nil // the destination is on another host
		}
		path = rest[len(host):]
	}
	requestPath := r.path.of(buf)
	if len(path) == 0 || path[0] != '/' {
		return nil
	}
	if len(path) < fwd.Cut || len(requestPath) < fwd.Cut || !bytes.Equal(path[:fwd.Cut], requestPath[:fwd.Cut]) {
		return nil // the destination is outside the route's prefix
	}
	schemeDiffers := absolute && foldEqual(scheme, "https") != fwd.Secure
	if schemeDiffers || fwd.replacesPrefix(path) {
		return path
	}
	return nil
}

func (r *Request) appendDestination(dst, buf, path []byte, fwd *Forward) []byte {
	dst = append(dst, "Destination: http"...)
	if fwd.Secure {
		dst = append(dst, 's')
	}
	dst = append(append(dst, "://"...), r.Host(buf)...)
	return append(fwd.appendPath(dst, path), '\r', '\n')
}

// forwardsHeader reports whether the header f is forwarded to the backend. Headers that the
// Connection header names (nominates) are hop-by-hop. Append writes its own version of some headers
// that are dropped here, such as Max-Forwards and X-Forwarded-For.
func (r *Request) forwardsHeader(buf []byte, f *field, fwd *Forward, upgrade bool) bool {
	switch f.id {
	case nameOther, nameCookie:
	case nameHost:
		return !r.absolute
	case nameTransferEncoding:
		return true
	case nameUpgrade:
		return upgrade
	case nameExpect:
		return r.minor > 0 // RFC 9110 section 10.1.1
	case nameMaxForwards:
		return r.maxForwards < 0
	case nameForwardedFor:
		return fwd.Trusted && len(fwd.ClientIP) == 0
	case nameForwarded, nameForwardedHost, nameForwardedProto:
		return fwd.Trusted
	case nameIdempotencyKey:
		return len(fwd.IdempotencyKey) == 0
	case nameRequestID:
		return len(fwd.RequestID) == 0
	default:
		if f.id.isHopByHop() {
			return false
		}
	}
	return !r.nominates(buf, f)
}

// appendForwarded appends X-Forwarded-For, X-Forwarded-Proto and X-Forwarded-Host. Several
// X-Forwarded-For lines from a trusted proxy are joined, because some backends read only the first.
func (r *Request) appendForwarded(dst, buf []byte, fwd *Forward) []byte {
	if len(fwd.ClientIP) > 0 {
		dst = append(dst, "X-Forwarded-For: "...)
		if fwd.Trusted {
			before := len(dst)
			for i := range r.fields[:r.count] {
				if f := &r.fields[i]; f.id == nameForwardedFor && f.value.from < f.value.to {
					dst = append(dst, f.value.of(buf)...)
					dst = append(dst, ',', ' ')
				}
			}
			if len(dst) == before && len(fwd.OriginalClient) > 0 {
				dst = append(dst, fwd.OriginalClient...)
				dst = append(dst, ',', ' ')
			}
		}
		dst = append(dst, fwd.ClientIP...)
		dst = append(dst, '\r', '\n')
	}
	if fwd.Proto != "" && !r.trustedHas(buf, fwd, nameForwardedProto) {
		dst = append(dst, "X-Forwarded-Proto: "...)
		dst = append(dst, fwd.Proto...)
		dst = append(dst, '\r', '\n')
		if host := r.Host(buf); len(host) > 0 && !r.trustedHas(buf, fwd, nameForwardedHost) {
			dst = appendField(dst, "X-Forwarded-Host: ", host)
		}
	}
	return dst
}

// trustedHas reports whether the client is a trusted proxy and has sent the header id.
func (r *Request) trustedHas(buf []byte, fwd *Forward, id headerID) bool {
	if !fwd.Trusted {
		return false
	}
	_, ok := r.value(buf, id)
	return ok
}

// Reply describes how the headers of a response are rewritten for the client.
type Reply struct {
	// Method and Minor are the method and the minor HTTP version of the request.
	Method Method
	Minor  int
	// Close adds Connection: close. Without it, an HTTP/1.0 client gets Connection: keep-alive.
	Close bool
	// Chunk adds Transfer-Encoding: chunked, because the proxy is going to chunk the body.
	Chunk bool
	// Coding is the content coding that the proxy applies to the body, if any. Since that changes
	// the length, Content-Length and Accept-Ranges are removed.
	Coding string
	// Weak turns a strong ETag into a weak ETag.
	Weak bool
	// Switch marks a 101 response that the client has asked for. Its Upgrade header is kept.
	Switch bool
	// RequestID replaces the backend's X-Request-Id, unless it is empty.
	RequestID []byte
	// Extra holds complete header lines to add.
	Extra []byte
	// Date is the value of the Date header to add if the backend sent none (RFC 9110 section
	// 6.6.1). It may be empty.
	Date []byte
}

// Append appends the header section for the client to dst. It writes an HTTP/1.1 status line, then
// the received end-to-end headers in their original order and spelling, and then the headers that reply
// adds.
func (r *Response) Append(dst, buf []byte, reply *Reply) []byte {
	line := r.startLine.of(buf)
	dst = append(dst, "HTTP/1.1"...)
	dst = append(dst, line[len("HTTP/1.1"):]...)
	if len(line) == len("HTTP/1.1 200") { // the grammar requires a space after the code
		dst = append(dst, ' ')
	}
	dst = append(dst, '\r', '\n')
	copyFrom := r.emptyLineAt
	if r.count > 0 {
		copyFrom = int(r.fields[0].start)
	}
	for i := range r.fields[:r.count] {
		f := &r.fields[i]
		keep := r.forwardsHeader(buf, f, reply)
		weaken := reply.Weak && f.id == nameOther && f.isStrongETag(buf)
		// Lines that stay as they are get copied in one piece, starting at copyFrom. A line that
		// the parser has normalized is rebuilt from its name and value.
		if keep && !f.normalized && !weaken {
			continue
		}
		dst = append(dst, buf[copyFrom:f.start]...)
		copyFrom = int(f.end)
		if keep {
			dst = append(dst, buf[f.start:f.nameEnd]...)
			dst = append(dst, ": "...)
			if weaken {
				dst = append(dst, "W/"...)
			}
			dst = appendField(dst, "", f.value.of(buf))
		}
	}
	dst = append(dst, buf[copyFrom:r.emptyLineAt]...)
	if reply.Chunk {
		dst = append(dst, "Transfer-Encoding: chunked\r\n"...)
	}
	if reply.Coding != "" {
		dst = append(dst, "Content-Encoding: "...)
		dst = append(dst, reply.Coding...)
		dst = append(dst, '\r', '\n')
	}
	if len(reply.RequestID) > 0 && (r.Status >= 200 || reply.Switch) {
		dst = appendField(dst, "X-Request-Id: ", reply.RequestID)
	}
	if r.Status >= 200 || reply.Switch {
		dst = append(dst, reply.Extra...)
	}
	if len(reply.Date) > 0 && !r.hasDate && r.Status >= 200 {
		dst = appendField(dst, "Date: ", reply.Date)
	}
	switch {
	case reply.Switch:
		dst = append(dst, "Connection: Upgrade\r\n"...)
	case r.Status < 200:
	case reply.Close:
		dst = append(dst, "Connection: close\r\n"...)
	case reply.Minor == 0:
		dst = append(dst, "Connection: keep-alive\r\n"...)
	}
	return append(dst, '\r', '\n')
}

// forwardsHeader reports whether the header f is forwarded to the client.
func (r *Response) forwardsHeader(buf []byte, f *field, reply *Reply) bool {
	switch f.id {
	case nameOther:
		if reply.Coding != "" && bytes.EqualFold(buf[f.start:f.nameEnd], []byte("accept-ranges")) {
			return false // ranges would refer to the uncompressed body
		}
	case nameContentLength:
		// RFC 9110 section 8.6: never in 1xx and 204.
		return r.Status >= 200 && r.Status != 204 && reply.Coding == ""
	case nameTransferEncoding:
		return reply.Minor > 0 && r.Status >= 200 && r.Status != 204
	case nameUpgrade:
		return reply.Switch
	case nameRequestID:
		return len(reply.RequestID) == 0
	case nameTrailer:
		return reply.Minor > 0 // an HTTP/1.0 client gets the body without framing
	default:
		if f.id.isHopByHop() {
			return false
		}
	}
	return !r.nominates(buf, f)
}

// isStrongETag reports whether f is an ETag header with a strong entity tag.
func (f *field) isStrongETag(buf []byte) bool {
	value := f.value.of(buf)
	return len(value) > 1 && value[0] == '"' && bytes.EqualFold(buf[f.start:f.nameEnd], []byte("etag"))
}

func appendField(dst []byte, name string, value []byte) []byte {
	dst = append(dst, name...)
	dst = append(dst, value...)
	return append(dst, '\r', '\n')
}
