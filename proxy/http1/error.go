package http1

// Error is the reason for rejecting a message, with the status of the error response. Errors are
// shared values and must not be modified. After a parse error the connection must be closed,
// because the start of the next message is unknown (RFC 9112 section 6.3).
type Error struct {
	// Status is the status code of the error response: 4xx or 5xx for an invalid request, and
	// always 502 for an invalid response.
	Status int
	// Reason is a short phrase for the error page and the log.
	Reason string
}

// Error returns the reason.
func (e *Error) Error() string { return e.Reason }

// errorPair holds two errors for the same defect: one for a request, and one with the status 502
// for a response.
type errorPair struct{ request, response *Error }

func newErrorPair(reason string) errorPair {
	return errorPair{&Error{400, reason}, &Error{502, "bad response from the backend: " + reason}}
}

// The errors of the parser. Names that begin with "fault" apply to both requests and responses.
var (
	faultBareLF     = newErrorPair("a line does not end in CRLF")
	faultFieldName  = newErrorPair("invalid character in a header name")
	faultFieldValue = newErrorPair("invalid character in a header value")
	faultNoColon    = newErrorPair("a header line has no colon")
	faultFold       = newErrorPair("a header line is folded or starts with white space")
	faultLength     = newErrorPair("invalid Content-Length")
	faultTwoLengths = newErrorPair("more than one Content-Length")
	faultBoth       = newErrorPair("both Content-Length and Transfer-Encoding")
	faultCoding     = newErrorPair("Transfer-Encoding is not chunked")
	faultCoding10   = newErrorPair("Transfer-Encoding in an HTTP/1.0 message")
	faultNominated  = newErrorPair("too many Connection options")
	faultChunkSize  = newErrorPair("invalid chunk size")
	faultChunkEnd   = newErrorPair("chunk data is not followed by CRLF")
	faultChunkExt   = newErrorPair("invalid chunk extension")
	faultTrailer    = newErrorPair("invalid trailer section")
	faultTooLong    = errorPair{
		&Error{431, "the headers are larger than the limit"},
		&Error{502, "bad response from the backend: the headers are larger than the limit"},
	}
	faultTooMany = errorPair{
		&Error{431, "there are more headers than the limit"},
		&Error{502, "bad response from the backend: there are more headers than the limit"},
	}

	errRequestLine = &Error{400, "malformed request line"}
	errMethod      = &Error{400, "invalid character in the method"}
	errTarget      = &Error{400, "invalid request target"}
	errTargetLong  = &Error{414, "the request target is longer than the limit"}
	errVersion     = &Error{505, "HTTP version not supported"}
	errConnect     = &Error{405, "CONNECT is not supported"}
	errCoding      = &Error{501, "a transfer coding other than chunked is not implemented"}
	errNoHost      = &Error{400, "Host is missing"}
	errTwoHosts    = &Error{400, "more than one Host"}
	errLookalike   = &Error{400, "a header name could be mistaken for Content-Length or Transfer-Encoding"}
	errMaxForwards = &Error{400, "invalid Max-Forwards"}
	errTraceBody   = &Error{400, "TRACE with a body"}
	errHost        = &Error{400, "invalid Host"}

	errStatusLine = &Error{502, "bad response from the backend: malformed status line"}
)

// forMessage returns the error for a response if response is true, and for a request otherwise.
func (f errorPair) forMessage(response bool) *Error {
	if response {
		return f.response
	}
	return f.request
}
