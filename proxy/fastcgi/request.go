package fastcgi

import (
	"bytes"
	"cmp"
	"net/netip"
	"net/url"
	"path"
	"strconv"
	"strings"

	"pingd/proxy/http1"
)

// Addrs holds the address of the client and the local address to which it has connected. The
// client's port is 0 if the request came through another proxy.
type Addrs struct{ Client, Local netip.AddrPort }

// append appends the parameters that describe the addresses.
func (e Addrs) append(dst []byte) []byte {
	var buf [64]byte
	if from := e.Client; from.IsValid() {
		dst = appendParam(dst, "REMOTE_ADDR", from.Addr().AppendTo(buf[:0]))
		if from.Port() > 0 {
			dst = appendParam(dst, "REMOTE_PORT", strconv.AppendUint(buf[:0], uint64(from.Port()), 10))
		}
	}
	if e.Local.IsValid() {
		dst = appendParam(dst, "SERVER_ADDR", e.Local.Addr().AppendTo(buf[:0]))
	}
	return dst
}

// appendParams appends the CGI parameters, as PHP expects them, for the request r that runs the
// script sc. r was parsed from buf. length is the length of the body, or empty if there is none.
// sc.name is the script's path below the root, and sc.info is the rest of the request's path.
func (s *Site) appendParams(dst []byte, r *http1.Request, buf []byte, sc script, length []byte, addrs Addrs) []byte {
	target := r.Path(buf)
	pathOnly, query, _ := bytes.Cut(target, []byte("?"))
	if sc.query != "" {
		query = bytes.TrimSuffix([]byte(sc.query+"&"+string(query)), []byte("&"))
	}
	scheme, port := "http", "80"
	if r.ForwardedSecure(buf) {
		scheme, port = "https", "443"
		dst = appendParam(dst, "HTTPS", "on")
	}
	name, explicitPort := splitPort(r.Host(buf))
	scriptName := s.Base + sc.name
	dst = appendParam(dst, "GATEWAY_INTERFACE", "CGI/1.1")
	dst = appendParam(dst, "SERVER_SOFTWARE", "pingd")
	dst = appendParam(dst, "SERVER_PROTOCOL", "HTTP/1.1")
	dst = appendParam(dst, "REDIRECT_STATUS", "200") // php-cgi refuses to run without it
	dst = appendParam(dst, "REQUEST_METHOD", r.MethodBytes(buf))
	dst = appendParam(dst, "REQUEST_SCHEME", scheme)
	dst = appendParam(dst, "REQUEST_URI", originalTarget(r, buf, target))
	dst = appendParam(dst, "QUERY_STRING", query)
	dst = appendParam(dst, "DOCUMENT_ROOT", s.Root)
	dst = appendParam(dst, "DOCUMENT_URI", scriptName+sc.info)
	dst = appendParam(dst, "SCRIPT_NAME", scriptName)
	dst = appendParam(dst, "SCRIPT_FILENAME", path.Join(s.Root, sc.name))
	dst = appendParam(dst, "SERVER_NAME", name)
	dst = appendParam(dst, "SERVER_PORT", cmp.Or(string(explicitPort), port))
	dst = appendParam(dst, "CONTENT_TYPE", r.Value(buf, "content-type"))
	dst = appendParam(dst, "CONTENT_LENGTH", length)
	if sc.info != "" {
		dst = appendParam(dst, "PATH_INFO", sc.info)
		dst = appendParam(dst, "PATH_TRANSLATED", path.Join(s.Root, sc.info))
	}
	dst = appendHeaders(addrs.append(dst), r, buf)
	if s.Params == "" {
		return dst
	}
	decodedPath, _ := url.PathUnescape(string(pathOnly)) // findScript has already checked the encoding
	for p := range strings.SplitSeq(s.Params, "\x00") {
		if name, value, ok := strings.Cut(p, "="); ok {
			dst = appendParam(dst, name, strings.ReplaceAll(value, "{path}", decodedPath))
		}
	}
	return dst
}

// splitPort splits a valid Host value. name has no brackets, and port is empty if there is none.
func splitPort(host []byte) (name, port []byte) {
	name = host
	if i := bytes.LastIndexByte(host, ':'); i >= 0 && host[len(host)-1] != ']' {
		name, port = host[:i], host[i+1:]
	}
	return bytes.Trim(name, "[]"), port
}

// originalTarget returns the path and query as the client sent them, before any rewrite by the
// proxy. The proxy passes them in a header that it adds after the client's headers. Only the last
// occurrence counts, so a client cannot forge it.
func originalTarget(r *http1.Request, buf, target []byte) []byte {
	var last []byte
	r.Each(buf, func(name, value []byte) bool {
		if len(name) == len(http1.OriginalTargetHeader) && bytes.EqualFold(name, []byte(http1.OriginalTargetHeader)) {
			last = value
		}
		return true
	})
	if len(last) == 0 {
		return target
	}
	return last
}

// header is one request header.
type header struct{ name, value []byte }

// appendHeaders appends the request headers as HTTP_NAME parameters. The values of headers with the
// same name are joined.
func appendHeaders(dst []byte, r *http1.Request, buf []byte) []byte {
	var storage [24]header
	all := storage[:0]
	r.Each(buf, func(name, value []byte) bool {
		if !isForwardedHeader(name) {
			return true
		}
		for i := range all {
			if h := &all[i]; len(h.name) == len(name) && bytes.EqualFold(h.name, name) {
				separator := ", "
				if bytes.EqualFold(name, []byte("cookie")) {
					separator = "; "
				}
				h.value = bytes.Join([][]byte{h.value, value}, []byte(separator))
				return true
			}
		}
		all = append(all, header{name: name, value: value})
		return true
	})
	for _, h := range all {
		dst = appendSizes(dst, len("HTTP_")+len(h.name), len(h.value))
		dst = append(dst, "HTTP_"...)
		for _, c := range h.name {
			switch {
			case c == '-':
				c = '_'
			case 'a' <= c && c <= 'z':
				c -= 'a' - 'A'
			}
			dst = append(dst, c)
		}
		dst = append(dst, h.value...)
	}
	return dst
}

// isForwardedHeader reports whether a header becomes an HTTP_NAME parameter. Headers that concern
// framing or the connection do not. Neither do headers that could be mistaken for something else:
// Proxy would become HTTP_PROXY, which many programs treat as a setting, and X_Real_IP would get
// the same name as X-Real-IP.
func isForwardedHeader(name []byte) bool {
	for _, c := range name {
		isDigit := '0' <= c && c <= '9'
		isLetter := 'a' <= c|0x20 && c|0x20 <= 'z' // the bit 0x20 makes a letter lower case
		if c != '-' && !isDigit && !isLetter {
			return false
		}
	}
	for _, other := range [...]string{"proxy", "x-pingd-asked", "content-type", "content-length", "transfer-encoding", "connection", "expect"} {
		if len(name) == len(other) && bytes.EqualFold(name, []byte(other)) {
			return false
		}
	}
	return true
}
