package fastcgi

import (
	"bytes"
	"strconv"
)

// response is the state of the application's output.
type response struct {
	headers     []byte // incomplete CGI headers
	headersDone bool   // the end of the headers has been seen
	stderrLine  []byte // an incomplete line from standard error
}

// maxHeaderSize limits the response headers, and maxLogLine a line that is logged from standard
// error.
const (
	maxHeaderSize = 64 << 10
	maxLogLine    = 2 << 10
)

// translateHeaders collects p, a part of the output, until the CGI headers are complete. It then
// appends them to dst as HTTP/1.1 headers, followed by the rest of p. rest is the size of the body
// after p, or -1 if that is unknown.
func (r *response) translateHeaders(dst, p []byte, rest int) []byte {
	if len(r.headers) > 0 {
		r.headers = append(r.headers, p...)
		p = r.headers
	}
	size := cgiHeaderSize(p)
	switch {
	case size > 0:
		r.headersDone = true
		if rest >= 0 {
			rest += len(p) - size
		}
		return append(appendHTTPHeaders(dst, p[:size], rest), p[size:]...)
	case len(p) >= maxHeaderSize:
		r.headersDone = true
		return append(dst, p...) // not valid HTTP, which the proxy will report
	case len(r.headers) == 0:
		r.headers = append(r.headers, p...)
	}
	return dst
}

// cgiHeaderSize returns the size of the headers at the start of p, including the empty line. It
// returns 0 if they are incomplete.
func cgiHeaderSize(p []byte) (size int) {
	for {
		n := bytes.IndexByte(p[size:], '\n') + 1
		if n == 0 {
			return 0
		}
		size += n
		if n == 1 || (n == 2 && p[size-2] == '\r') { // an empty line, with or without CR
			return size
		}
	}
}

// appendHTTPHeaders converts CGI response headers (RFC 3875 section 6) to an HTTP/1.1 status line
// and headers. length is the size of the body, or -1 if that is unknown.
func appendHTTPHeaders(dst, headers []byte, length int) []byte {
	var status []byte
	defaultStatus := "200 OK"
	for line := range bytes.Lines(headers) {
		switch name, value := splitHeader(line); name {
		case "status":
			status = value
		case "location":
			defaultStatus = "302 Found"
		case "content-length":
			length = -1 // the application has its own, so add none
		}
	}
	dst = append(dst, "HTTP/1.1 "...)
	if len(status) == 0 {
		dst = append(dst, defaultStatus...)
	} else {
		dst = append(dst, status...)
		if len(status) == len("200") { // the grammar requires a space after the code
			dst = append(dst, ' ')
		}
	}
	if length >= 0 && hasBody(status) {
		dst = strconv.AppendInt(append(dst, "\r\nContent-Length: "...), int64(length), 10)
	}
	dst = append(dst, "\r\n"...)
	for line := range bytes.Lines(headers) {
		switch name, _ := splitHeader(line); name {
		case "", "location", "content-length": // "" stands for every ordinary header
			line = bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
			dst = append(append(dst, line...), "\r\n"...)
		}
	}
	return dst
}

// hasBody reports whether a response with this status, which may be empty, can have a body.
func hasBody(status []byte) bool {
	return !bytes.HasPrefix(status, []byte("1")) && !bytes.HasPrefix(status, []byte("204")) && !bytes.HasPrefix(status, []byte("304"))
}

// specialHeaders lists the headers that are not simply forwarded. The first three affect the status
// line or the framing. The others are hop-by-hop and are dropped.
var specialHeaders = [...]string{"status", "location", "content-length", "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade", "trailer"}

// splitHeader returns the name and the value of a header line. The name is empty unless it is one
// of specialHeaders.
func splitHeader(line []byte) (name string, value []byte) {
	given, value, _ := bytes.Cut(line, []byte(":"))
	given = bytes.TrimSpace(given)
	for _, name := range specialHeaders {
		if len(name) == len(given) && bytes.EqualFold([]byte(name), given) {
			return name, bytes.TrimSpace(value)
		}
	}
	return "", value
}

// logLines splits the application's standard error into lines and passes them to log. last is true
// at the end of a record.
func (r *response) logLines(p []byte, last bool, log func(string)) {
	r.stderrLine = append(r.stderrLine, p...)
	for len(r.stderrLine) > 0 {
		line, rest, ended := bytes.Cut(r.stderrLine, []byte("\n"))
		if !ended && !last && len(line) < maxLogLine {
			return
		}
		if text := bytes.TrimSpace(line[:min(len(line), maxLogLine)]); len(text) > 0 {
			log(string(text))
		}
		r.stderrLine = append(r.stderrLine[:0], rest...)
	}
}
