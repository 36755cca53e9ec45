package fileserver

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/http1"
)

// prepareResponse evaluates the conditional and Range headers of the request (RFC 9110 sections 13
// and 14) against e, the cached description of the requested file. It sets the status and headers
// in r, and the part of the file to send.
func (e *entry) prepareResponse(q *exchange.Query, r *exchange.File) {
	*r = exchange.File{Status: http.StatusOK, Headers: e.headers, Size: e.size, TotalSize: e.size}
	header := func(name string) string { return string(q.Request.Value(q.Buf, name)) }
	if tags := header("if-match"); tags != "" {
		if !matchesETag(tags, e.etag, false /* weak */) {
			r.Status, r.Size = http.StatusPreconditionFailed, 0
			return
		}
	} else if t, err := http.ParseTime(header("if-unmodified-since")); err == nil && e.changedSince(t) {
		r.Status, r.Size = http.StatusPreconditionFailed, 0
		return
	}
	if tags := header("if-none-match"); tags != "" {
		if matchesETag(tags, e.etag, true /* weak */) {
			r.Status, r.Size = http.StatusNotModified, 0
			return
		}
	} else if since := header("if-modified-since"); since != "" {
		if t, err := http.ParseTime(since); since == e.lastModified || (err == nil && !e.changedSince(t)) {
			r.Status, r.Size = http.StatusNotModified, 0
			return
		}
	}
	rangeHeader := header("range")
	if rangeHeader == "" || q.Request.Method != http1.GET {
		return
	}
	// If-Range asks for the entire file if the client's copy is outdated.
	if ifRange := header("if-range"); ifRange != "" && ifRange != e.etag && ifRange != e.lastModified {
		return
	}
	switch from, to, ok := parseRange(rangeHeader, e.size); {
	case !ok: // ignore the header and send the entire file
	case from >= e.size:
		r.Status, r.Size = http.StatusRequestedRangeNotSatisfiable, 0
	default:
		r.Status, r.Offset, r.Size = http.StatusPartialContent, from, to-from
	}
}

// changedSince reports whether the file was modified after t. HTTP dates have a precision of one
// second.
func (e *entry) changedSince(t time.Time) bool {
	return e.modified.Truncate(time.Second).After(t)
}

// matchesETag reports whether a list of entity tags contains tag or is "*". If weak is true, weak
// tags match as well.
func matchesETag(list, tag string, weak bool) bool {
	if strings.TrimSpace(list) == "*" {
		return true
	}
	for candidate := range strings.SplitSeq(list, ",") {
		candidate = strings.TrimSpace(candidate)
		if weak {
			candidate = strings.TrimPrefix(candidate, "W/")
		}
		if candidate == tag {
			return true
		}
	}
	return false
}

// parseRange parses a Range header with a single byte range, for a file of the given size. It
// returns the half-open interval [from, to). If from >= size, the range is not satisfiable. ok is
// false for any other header, including one with several ranges.
func parseRange(text string, size int64) (from, to int64, ok bool) {
	text, ok = strings.CutPrefix(text, "bytes=")
	first, last, dash := strings.Cut(strings.TrimSpace(text), "-")
	onlyDigits := strings.Trim(first+last, "0123456789") == ""
	if !ok || !dash || first+last == "" || !onlyDigits {
		return 0, 0, false
	}
	number := func(s string) int64 {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil { // too large
			return size
		}
		return n
	}
	if first == "" { // a suffix range, such as bytes=-500
		n := min(number(last), size)
		if n == 0 {
			return size, size, true
		}
		return size - n, size, true
	}
	from, to = number(first), size
	if last != "" {
		end := number(last)
		if end < from {
			return 0, 0, false
		}
		to = min(end, size-1) + 1
	}
	return from, to, true
}
