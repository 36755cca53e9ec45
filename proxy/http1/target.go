package http1

import "bytes"

// parseTarget parses a request target. It accepts the origin form, the absolute form with the
// scheme http or https, and "*" for OPTIONS (RFC 9112 section 3.2).
func (r *Request) parseTarget(target []byte) *Error {
	if len(target) == 0 {
		return errTarget
	}
	if target[0] == '/' {
		r.path = r.target
		return nil
	}
	if len(target) == 1 && target[0] == '*' && r.Method == OPTIONS {
		r.path = r.target
		return nil
	}
	const httpPrefix, httpsPrefix = "http://", "https://"
	skip := 0 // length of the prefix
	switch {
	case len(target) > len(httpPrefix) && bytes.EqualFold(target[:len(httpPrefix)], []byte(httpPrefix)):
		skip = len(httpPrefix)
	case len(target) > len(httpsPrefix) && bytes.EqualFold(target[:len(httpsPrefix)], []byte(httpsPrefix)):
		skip = len(httpsPrefix)
	default:
		return errTarget
	}
	rest := target[skip:]
	end := bytes.IndexAny(rest, "/?")
	if end < 0 {
		end = len(rest)
	}
	// validHost also rejects user information, which RFC 9110 section 4.2.4 treats as an error.
	if end == 0 || !validHost(rest[:end]) {
		return errTarget
	}
	base := r.target.from + uint16(skip) // spans are offsets into the buffer, not into target
	r.absolute = true
	r.authority = span{base, base + uint16(end)}
	r.path = span{base + uint16(end), r.target.to}
	return nil
}

// validHost reports whether b is a non-empty uri-host [ ":" port ] (RFC 9110 section 7.2). It
// rejects a comma although RFC 3986 allows it, because such a value results from another proxy
// joining two Host headers.
func validHost(b []byte) bool {
	if len(b) == 0 {
		return false
	}
	var rest []byte
	if b[0] == '[' {
		end := bytes.IndexByte(b, ']')
		if end < len("[::") {
			return false
		}
		for _, c := range b[1:end] {
			if charClass[c]&isHex == 0 && c != ':' && c != '.' {
				return false
			}
		}
		rest = b[end+1:]
	} else {
		end := bytes.IndexByte(b, ':')
		if end < 0 {
			end = len(b)
		}
		if end == 0 || !allInClass(b[:end], isHost) {
			return false
		}
		rest = b[end:]
	}
	if len(rest) == 0 {
		return true
	}
	if rest[0] != ':' || len(rest) > len(":65535") || !allInClass(rest[1:], isDigit) {
		return false
	}
	port, ok := parseLength(rest[1:])
	return !ok || port <= 65535 // an empty port is allowed
}
