package counter

import (
	"errors"
	"net/http"
	"strconv"
)

// The bodies of 503 responses.
const (
	textNotCounted = "The visit was not counted: the store is not available. Please try again.\n"
	textFull       = "The visit was not counted: too many are waiting. Please try again.\n"
	textUncertain  = "The visit may or may not have been counted: the store did not answer in time.\n"
)

// errTimedOut is the error of a visit that exceeded VisitTimeout.
var errTimedOut = errors.New("no answer within the visit timeout")

// definitelyNotCounted reports whether err guarantees that nothing was counted.
func definitelyNotCounted(err error) bool {
	if errors.Is(err, errStopped) || errors.Is(err, errFull) {
		return true
	}
	var d interface{ Definite() bool }
	return errors.As(err, &d) && d.Definite()
}

// textResponse is any response other than the number of a visit.
type textResponse struct {
	status   int
	text     string
	header   string // an additional header line, with CRLF
	omitBody bool   // the request was HEAD
}

// Header lines of some responses (RFC 9110, sections 10.2.1 and 10.2.3).
const (
	headerAllow      = "Allow: GET, HEAD\r\n"
	headerRetryAfter = "Retry-After: 1\r\n"
)

// headerPipelining, in the response to a health check, tells the proxy that it may pipeline
// requests. That is safe because waiting visits are counted together, so no request delays the
// requests after it.
const headerPipelining = "Pingd-Pipelining: yes\r\n"

// connHeader is the Connection header of a response.
type connHeader uint8

const (
	keepOpen     connHeader = iota // no header: HTTP/1.1 keeps the connection open
	sayKeepAlive                   // "keep-alive", for HTTP/1.0
	sayClose                       // "close"
)

func (h connHeader) line() string {
	switch h {
	case sayKeepAlive:
		return "Connection: keep-alive\r\n"
	case sayClose:
		return "Connection: close\r\n"
	}
	return ""
}

const commonHeaders = "\r\nContent-Type: text/plain; charset=utf-8\r\nCache-Control: no-store\r\n"

// appendTextResponse appends a complete response.
func appendTextResponse(dst []byte, resp textResponse, date string, connection connHeader) []byte {
	dst = append(dst, "HTTP/1.1 "...)
	dst = strconv.AppendInt(dst, int64(resp.status), 10)
	dst = append(dst, ' ')
	dst = append(dst, http.StatusText(resp.status)...)
	dst = append(dst, "\r\nDate: "...)
	dst = append(dst, date...)
	dst = append(dst, commonHeaders...)
	dst = append(dst, resp.header...)
	dst = append(dst, connection.line()...)
	dst = appendLength(dst, len(resp.text))
	if resp.omitBody {
		return dst
	}
	return append(dst, resp.text...)
}

// appendNumber appends the response to a counted visit.
func appendNumber(dst []byte, number int64, date string, connection connHeader) []byte {
	var buf [24]byte
	body := append(strconv.AppendInt(buf[:0], number, 10), '\n')
	dst = append(dst, "HTTP/1.1 200 OK\r\nDate: "...)
	dst = append(dst, date...)
	dst = append(dst, commonHeaders...)
	dst = append(dst, connection.line()...)
	dst = appendLength(dst, len(body))
	return append(dst, body...)
}

// appendHeadOnly appends the response to HEAD /. It has no Content-Length, because there is
// no number.
func appendHeadOnly(dst []byte, date string, connection connHeader) []byte {
	dst = append(dst, "HTTP/1.1 200 OK\r\nDate: "...)
	dst = append(dst, date...)
	dst = append(dst, commonHeaders...)
	dst = append(dst, connection.line()...)
	return append(dst, "\r\n"...)
}

// appendLength appends Content-Length and the empty line that ends the headers.
func appendLength(dst []byte, n int) []byte {
	dst = append(dst, "Content-Length: "...)
	dst = strconv.AppendInt(dst, int64(n), 10)
	return append(dst, "\r\n\r\n"...)
}
