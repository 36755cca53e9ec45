package loadgen

import (
	"bytes"
	"strconv"
)

// parseSimpleResponse is a fast path for the usual HTTP response at the start of buf: it is
// complete, has status 200, a Content-Length and a number as its body, and has no Connection or
// Transfer-Encoding header. It returns that number and the size of the response. If ok is false,
// the caller falls back to net/http, which costs about 2 µs more.
func parseSimpleResponse(buf []byte) (number int64, size int, ok bool) {
	header, rest, complete := bytes.Cut(buf, []byte("\r\n\r\n"))
	if !complete || !bytes.HasPrefix(header, []byte("HTTP/1.1 200 ")) {
		return 0, 0, false
	}
	length := -1
	for more := true; more; {
		var line []byte
		line, header, more = bytes.Cut(header, []byte("\r\n"))
		name, value, _ := bytes.Cut(line, []byte{':'})
		switch {
		case bytes.EqualFold(name, []byte("Content-Length")):
			n, err := strconv.Atoi(string(bytes.TrimSpace(value)))
			if err != nil || length >= 0 {
				return 0, 0, false
			}
			length = n
		case bytes.EqualFold(name, []byte("Connection")), bytes.EqualFold(name, []byte("Transfer-Encoding")):
			return 0, 0, false
		}
	}
	if length < 0 || length > len(rest) {
		return 0, 0, false
	}
	number, err := strconv.ParseInt(string(bytes.TrimSpace(rest[:length])), 10, 64)
	return number, len(buf) - len(rest) + length, err == nil
}
