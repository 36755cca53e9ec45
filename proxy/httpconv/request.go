package httpconv

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strconv"
	"strings"

	"golang.org/x/net/http2/hpack"

	"pingd/proxy/http1"
)

// errMalformed is returned for an invalid message (RFC 9113 section 8.1.1). The caller should reset
// its stream.
var errMalformed = errors.New("malformed HTTP/2 or HTTP/3 message")

// BodyFraming says how the body of a converted message must be written in HTTP/1.1.
type BodyFraming uint8

// The kinds of framing.
const (
	BodyNone    BodyFraming = iota // no body
	BodyLength                     // with Content-Length
	BodyChunked                    // in chunks, with AppendChunk and AppendLastChunk
	BodyTunnel                     // raw bytes until either side closes, after an extended CONNECT
)

// pseudoHeaders holds the pseudo-headers of a request.
type pseudoHeaders struct{ method, scheme, authority, path, protocol string }

// AppendRequest appends the HTTP/1.1 request line and headers for a header list, and returns the
// framing for the body. end is true if the request has no body. The caller must have checked the
// list with ContentLength.
//
// The method and the path are unchanged, :authority becomes Host, and cookie headers are joined
// (RFC 9113 section 8.2.3). An extended CONNECT (RFC 8441) becomes an upgrade request with key as
// its Sec-WebSocket-Key.
func AppendRequest(dst []byte, fields []hpack.HeaderField, end bool, key string) ([]byte, BodyFraming, error) {
	pseudo, rest, ok := splitRequest(fields)
	if !ok {
		return dst, BodyNone, errMalformed
	}
	connect := pseudo.protocol != "" // an extended CONNECT, as for a WebSocket
	if connect {
		dst = append(dst, "GET"...)
	} else {
		dst = append(dst, pseudo.method...)
	}
	dst = append(dst, ' ')
	dst = append(append(dst, pseudo.path...), " HTTP/1.1\r\n"...)
	if pseudo.authority != "" {
		dst = appendField(dst, "host", pseudo.authority)
	}
	dst, hasLength, ok := appendRequestFields(dst, rest, &pseudo, end)
	switch {
	case !ok:
		return dst, BodyNone, errMalformed
	case connect:
		dst = appendField(dst, "connection", "Upgrade")
		dst = appendField(dst, "upgrade", pseudo.protocol)
		dst = appendField(dst, "sec-websocket-key", key)
		return append(dst, '\r', '\n'), BodyTunnel, nil
	case end && !hasLength && ExpectsBody(pseudo.method):
		dst = appendField(dst, "content-length", "0") // RFC 9110 section 8.6
	case end:
	case hasLength:
		return append(dst, '\r', '\n'), BodyLength, nil
	default:
		dst = appendField(dst, "transfer-encoding", "chunked")
		return append(dst, '\r', '\n'), BodyChunked, nil
	}
	return append(dst, '\r', '\n'), BodyNone, nil
}

// ExpectsBody reports whether requests with this method normally have a body.
func ExpectsBody(method string) bool { return method == "POST" || method == "PUT" || method == "PATCH" }

// splitRequest validates the pseudo-headers (RFC 9113 section 8.3.1) and separates them from the
// other headers.
func splitRequest(fields []hpack.HeaderField) (pseudo pseudoHeaders, rest []hpack.HeaderField, ok bool) {
	n := 0
	for n < len(fields) && fields[n].IsPseudo() {
		f := &fields[n]
		var target *string
		switch f.Name {
		case ":method":
			target = &pseudo.method
		case ":scheme":
			target = &pseudo.scheme
		case ":authority":
			target = &pseudo.authority
		case ":path":
			target = &pseudo.path
		case ":protocol":
			target = &pseudo.protocol
		default:
			return pseudo, nil, false
		}
		if *target != "" || (f.Value == "" && f.Name != ":authority") { // a duplicate, or an empty value
			return pseudo, nil, false
		}
		*target = f.Value
		n++
	}
	switch {
	case !http1.IsToken(pseudo.method), pseudo.scheme != "http" && pseudo.scheme != "https", !http1.IsTarget(pseudo.path):
		return pseudo, nil, false
	case pseudo.path[0] != '/' && (pseudo.path != "*" || pseudo.method != "OPTIONS"): // only OPTIONS may have the path "*"
		return pseudo, nil, false
	case pseudo.authority != "" && !http1.IsURI(pseudo.authority):
		return pseudo, nil, false
	case (pseudo.protocol != "") != (pseudo.method == "CONNECT"), pseudo.protocol != "" && !http1.IsToken(pseudo.protocol): // only extended CONNECT is supported
		return pseudo, nil, false
	}
	return pseudo, fields[n:], true
}

// appendRequestFields appends the end-to-end headers. hasLength says whether they include a
// Content-Length, and ok whether they are valid.
func appendRequestFields(dst []byte, fields []hpack.HeaderField, pseudo *pseudoHeaders, end bool) (_ []byte, hasLength, ok bool) {
	cookies := 0
	// A tunnel has no length. Trailers require a chunked body in HTTP/1.1, which must not have a
	// Content-Length either.
	dropLength := pseudo.protocol != "" || (!end && announcesTrailers(fields))
	for i := range fields {
		f := &fields[i]
		if !validField(f) {
			return dst, false, false
		}
		switch f.Name {
		case "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade":
			return dst, false, false
		case "te":
			if f.Value != "trailers" {
				return dst, false, false
			}
			continue // hop-by-hop
		case "host":
			if pseudo.authority != "" {
				if !strings.EqualFold(f.Value, pseudo.authority) {
					return dst, false, false
				}
				continue
			}
		case "cookie":
			cookies++
			continue
		case "sec-websocket-key":
			if pseudo.protocol != "" {
				continue
			}
		case "content-length":
			if hasLength || dropLength {
				continue // ContentLength has checked that duplicates are equal
			}
			hasLength = true
		}
		dst = appendField(dst, f.Name, f.Value)
	}
	if cookies == 0 {
		return dst, hasLength, true
	}
	dst = append(dst, "cookie: "...)
	for i := range fields {
		if fields[i].Name != "cookie" {
			continue
		}
		dst = append(dst, fields[i].Value...)
		cookies--
		if cookies > 0 {
			dst = append(dst, ';', ' ')
		}
	}
	return append(dst, '\r', '\n'), hasLength, true
}

// validField reports whether f is valid (RFC 9113 section 8.2.1).
func validField(f *hpack.HeaderField) bool {
	if !http1.IsToken(f.Name) || !http1.IsValue(f.Value) {
		return false
	}
	for i := range len(f.Name) {
		if c := f.Name[i]; c >= 'A' && c <= 'Z' {
			return false
		}
	}
	v := f.Value
	return v == "" || (!isBlank(v[0]) && !isBlank(v[len(v)-1]))
}

func isBlank(c byte) bool { return c == ' ' || c == '\t' }

func appendField(dst []byte, name, value string) []byte {
	dst = append(dst, name...)
	dst = append(dst, ':', ' ')
	dst = append(dst, value...)
	return append(dst, '\r', '\n')
}

// chunkOverhead is the largest number of bytes that AppendChunk adds: 16 hex digits and two CRLF.
const chunkOverhead = 16 + 4

// AppendChunk appends p as a chunk, or nothing if p is empty.
func AppendChunk(dst, p []byte) []byte {
	if len(p) == 0 {
		return dst
	}
	dst = strconv.AppendInt(dst, int64(len(p)), 16)
	dst = append(dst, '\r', '\n')
	dst = append(dst, p...)
	return append(dst, '\r', '\n')
}

// AppendLastChunk appends the last chunk and the trailers. It returns an error if a trailer is
// invalid.
func AppendLastChunk(dst []byte, trailers []hpack.HeaderField) ([]byte, error) {
	dst = append(dst, "0\r\n"...)
	for i := range trailers {
		if !validField(&trailers[i]) {
			return dst, errMalformed
		}
		dst = appendField(dst, trailers[i].Name, trailers[i].Value)
	}
	return append(dst, '\r', '\n'), nil
}

// WebSocketKey returns a new Sec-WebSocket-Key if fields are an extended CONNECT, and "" otherwise.
// HTTP/2 and HTTP/3 do not use the key, but HTTP/1.1 backends require it.
func WebSocketKey(fields []hpack.HeaderField) string {
	for i := range fields {
		if fields[i].Name == ":protocol" {
			var b [16]byte
			_, _ = rand.Read(b[:]) // never fails
			return base64.StdEncoding.EncodeToString(b[:])
		}
	}
	return ""
}

// HasPseudoHeader reports whether fields contains a pseudo-header, which is forbidden in trailers
// (RFC 9113 section 8.1).
func HasPseudoHeader(fields []hpack.HeaderField) bool {
	for i := range fields {
		if fields[i].IsPseudo() {
			return true
		}
	}
	return false
}

// ContentLength returns the value of the content-length header, or -1 if there is none. ok is false
// if a value is not a number or if two values differ.
func ContentLength(fields []hpack.HeaderField) (length int64, ok bool) {
	length = -1
	for i := range fields {
		if fields[i].Name != "content-length" {
			continue
		}
		n, err := strconv.ParseUint(fields[i].Value, 10, 62) // 62 bits fit into an int64
		if err != nil || (length >= 0 && length != int64(n)) {
			return length, false
		}
		length = int64(n)
	}
	return length, true
}
