package exchange

import (
	"net/http"
	"strconv"

	"pingd/proxy/http1"
	"pingd/proxy/rawconn"
)

// Responses to clients that stall in the middle of a request.
var (
	ErrSlowHeaders = &http1.Error{Status: 408, Reason: "the request did not arrive in time"}
	ErrSlowBody    = &http1.Error{Status: 408, Reason: "the request body did not arrive in time"}
)

// ErrTooLarge is the response to a request whose body is larger than its route allows.
var ErrTooLarge = &http1.Error{Status: 413, Reason: "the request body is larger than the limit"}

// Responses to requests that the proxy cannot forward, or that got no usable response from a
// backend.
var (
	ErrNoService = &http1.Error{Status: 404, Reason: "no service has this host and path"}
	ErrNoBackend = &http1.Error{Status: 503, Reason: "no backend is available"}
	ErrQueue     = &http1.Error{Status: 503, Reason: "no backend had a free slot in time"}
	ErrCrowded   = &http1.Error{Status: 503, Reason: "the proxy is at its limit of concurrent requests"}
	// ErrMaintenance is the response while an operator has closed a site.
	ErrMaintenance = &http1.Error{Status: 503, Reason: "closed for maintenance"}

	ErrStopping  = &http1.Error{Status: 503, Reason: "the proxy is stopping"}
	ErrExhausted = &http1.Error{Status: 503, Reason: "the proxy is out of file descriptors or ports"}

	errMaxForwards      = &http1.Error{Status: 200, Reason: "the request was not forwarded because Max-Forwards is 0"}
	errMaxForwardsTrace = &http1.Error{Status: 501, Reason: "this proxy does not implement TRACE"}
	errConnect          = &http1.Error{Status: 503, Reason: "no connection to the backend could be made"}
	errTimedOut         = &http1.Error{Status: 504, Reason: "the backend did not respond in time"}
	errDied             = &http1.Error{Status: 502, Reason: "the backend closed the connection without a response"}
	errInvalid          = &http1.Error{Status: 502, Reason: "the backend sent an invalid response"}
)

// maxForwardsResponse returns the response to a request whose Max-Forwards is 0 (RFC 9110 section
// 7.6.2).
func maxForwardsResponse(m http1.Method) *http1.Error {
	if m == http1.TRACE {
		return errMaxForwardsTrace
	}
	return errMaxForwards
}

// responseForFailure returns the response to a request whose last attempt ended with failure.
func responseForFailure(failure Failure) *http1.Error {
	switch failure {
	case FailedConnect:
		return errConnect
	case FailedTimeout:
		return errTimedOut
	case FailedDied, FailedReset, FailedCut:
		return errDied
	}
	return errInvalid
}

// OwnResponse is a response that the proxy generates itself. By default its body is one line of
// plain text with the status and the reason.
type OwnResponse struct {
	Status int
	Reason string
	// Date is the value of the Date header.
	Date []byte
	// Close adds Connection: close. Without it, an HTTP/1.0 client gets Connection: keep-alive.
	Close bool
	// Minor is the minor HTTP version of the request.
	Minor int
	// RequestID is the value of X-Request-Id, if it is not empty.
	RequestID []byte
	// Location is the target of a redirect.
	Location string
	// Text replaces the default body, if it is not empty.
	Text string
	// Realm is the realm for which a 401 response asks for a password.
	Realm string
	// RetryAfter is the value of Retry-After in seconds. If it is 0, a 503 response says 1 and
	// other responses have no such header.
	RetryAfter int
	// Page replaces both Text and the default body, if it is not nil.
	Page *Page
	// OmitBody is true for a HEAD request, whose response has only the headers.
	OmitBody bool
}

// Append appends the complete response to b.
func (a *OwnResponse) Append(b []byte) []byte { return a.AppendBody(a.AppendHeaders(b)) }

// AppendHeaders appends the status line and the headers to b.
func (a *OwnResponse) AppendHeaders(b []byte) []byte {
	phrase := http.StatusText(a.Status)
	b = append(b, "HTTP/1.1 "...)
	b = strconv.AppendInt(b, int64(a.Status), 10)
	b = append(b, ' ')
	b = append(b, phrase...)
	if a.Status != http.StatusNoContent {
		b = a.appendContentHeaders(b, phrase)
	}
	b = append(b, "\r\nCache-Control: no-store\r\nDate: "...)
	b = append(b, a.Date...)
	switch {
	case a.RetryAfter > 0:
		b = append(b, "\r\nRetry-After: "...)
		b = strconv.AppendInt(b, int64(a.RetryAfter), 10)
	case a.Status == 503:
		b = append(b, "\r\nRetry-After: 1"...)
	case a.Status == 200 && a.Text == "", a.Status == 405: // a 200 without Text is the response to OPTIONS with Max-Forwards: 0
		b = append(b, "\r\nAllow: GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS, TRACE"...)
	}
	if a.Realm != "" {
		b = append(b, "\r\nWWW-Authenticate: Basic realm=\""...)
		b = append(b, a.Realm...)
		b = append(b, `", charset="UTF-8"`...)
	}
	if a.Location != "" {
		b = append(b, "\r\nLocation: "...)
		b = append(b, a.Location...)
	}
	if len(a.RequestID) > 0 {
		b = append(b, "\r\nX-Request-Id: "...)
		b = append(b, a.RequestID...)
	}
	switch {
	case a.Close:
		b = append(b, "\r\nConnection: close"...)
	case a.Minor == 0:
		b = append(b, "\r\nConnection: keep-alive"...)
	}
	return append(b, "\r\n\r\n"...)
}

// appendContentHeaders appends Content-Type and Content-Length.
func (a *OwnResponse) appendContentHeaders(b []byte, phrase string) []byte {
	// The default body is "STATUS PHRASE: REASON\n"; see AppendBody.
	contentType, size := "text/plain; charset=utf-8", len("000 : \n")+len(phrase)+len(a.Reason)
	switch {
	case a.Page != nil:
		contentType, size = a.Page.Type, len(a.Page.Body)
	case a.Text != "":
		size = len(a.Text)
	}
	b = append(b, "\r\nContent-Type: "...)
	b = append(b, contentType...)
	b = append(b, "\r\nContent-Length: "...)
	return strconv.AppendInt(b, int64(size), 10)
}

// AppendBody appends the body, unless the request is HEAD.
func (a *OwnResponse) AppendBody(b []byte) []byte {
	if a.OmitBody || a.Status == http.StatusNoContent {
		return b
	}
	switch {
	case a.Page != nil:
		return append(b, a.Page.Body...)
	case a.Text != "":
		return append(b, a.Text...)
	}
	phrase := http.StatusText(a.Status)
	b = strconv.AppendInt(b, int64(a.Status), 10)
	b = append(b, ' ')
	b = append(b, phrase...)
	b = append(b, ": "...)
	b = append(b, a.Reason...)
	return append(b, '\n')
}

// DateCache formats the value of the Date header at most once a second. The zero value is ready to
// use.
type DateCache struct {
	second int64
	text   []byte
}

// At returns the header value for now. The result is valid until the next call.
func (k *DateCache) At(now rawconn.Instant) []byte {
	t := now.Time()
	if s := t.Unix(); s != k.second {
		k.second = s
		k.text = t.UTC().AppendFormat(k.text[:0], http.TimeFormat)
	}
	return k.text
}
