package fileserver

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/http1"
)

// answer sets what the request gets of a file: all of it, a part, or nothing because the client has
// it (RFC 9110 sections 13 and 14).
func (e *found) answer(q *exchange.Query, r *exchange.File) {
	*r = exchange.File{Status: http.StatusOK, Fields: e.fields, Size: e.size, All: e.size}
	field := func(name string) string { return string(q.Request.Value(q.Buf, name)) }
	if tags := field("if-match"); tags != "" {
		if !matches(tags, e.tag, false) {
			r.Status, r.Size = http.StatusPreconditionFailed, 0
			return
		}
	} else if t, err := http.ParseTime(field("if-unmodified-since")); err == nil && e.changedSince(t) {
		r.Status, r.Size = http.StatusPreconditionFailed, 0
		return
	}
	if tags := field("if-none-match"); tags != "" {
		if matches(tags, e.tag, true) {
			r.Status, r.Size = http.StatusNotModified, 0
			return
		}
	} else if since := field("if-modified-since"); since != "" {
		if t, err := http.ParseTime(since); since == e.since || err == nil && !e.changedSince(t) {
			r.Status, r.Size = http.StatusNotModified, 0
			return
		}
	}
	wanted := field("range")
	if wanted == "" || q.Request.Method != http1.GET {
		return
	}
	if still := field("if-range"); still != "" && still != e.tag && still != e.since {
		return
	}
	switch from, to, ok := part(wanted, e.size); {
	case !ok:
	case from >= e.size:
		r.Status, r.Size = http.StatusRequestedRangeNotSatisfiable, 0
	default:
		r.Status, r.Offset, r.Size = http.StatusPartialContent, from, to-from
	}
}

// changedSince compares with the precision of HTTP.
func (e *found) changedSince(t time.Time) bool {
	return e.modified.Truncate(time.Second).After(t)
}

// matches reports whether a list of entity tags has tag, or is "*".
func matches(list, tag string, weak bool) bool {
	if strings.TrimSpace(list) == "*" {
		return true
	}
	for one := range strings.SplitSeq(list, ",") {
		one = strings.TrimSpace(one)
		if weak {
			one = strings.TrimPrefix(one, "W/")
		}
		if one == tag {
			return true
		}
	}
	return false
}

// part parses a Range of one part: bytes from up to to. A from of at least size cannot be satisfied.
// ok is false for anything else, such as several parts, which gets the whole file.
func part(text string, size int64) (from, to int64, ok bool) {
	text, ok = strings.CutPrefix(text, "bytes=")
	first, last, dash := strings.Cut(strings.TrimSpace(text), "-")
	if !ok || !dash || first+last == "" || strings.Trim(first+last, "0123456789") != "" {
		return 0, 0, false
	}
	number := func(s string) int64 {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil { // too large
			return size
		}
		return n
	}
	if first == "" { // the last bytes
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
