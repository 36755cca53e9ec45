package proxy

import (
	"strconv"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// This file formats an exchange.Record, the summary of a finished request, as a line of the access
// log. It runs for every request, so it appends to a buffer instead of using fmt or encoding/json.

// timeFormatter formats timestamps. It caches the text of the current second.
type timeFormatter struct {
	second int64  // Unix time
	text   []byte // that second, formatted without a fraction
}

// append appends t as 2006-01-02T15:04:05.000Z.
func (f *timeFormatter) append(b []byte, t time.Time) []byte {
	if u := t.Unix(); u != f.second || f.text == nil {
		f.second = u
		f.text = t.UTC().AppendFormat(f.text[:0], "2006-01-02T15:04:05")
	}
	b = append(b, f.text...)
	ms := t.Nanosecond() / 1_000_000
	return append(b, '.', byte('0'+ms/100), byte('0'+ms/10%10), byte('0'+ms%10), 'Z')
}

// appendTextLine appends r in the text format, in which "-" marks a missing value:
//
//	client [start] backend queue/connect/response/total status bytes retries/redispatches "end" "method host target" id service
//
// The durations are in milliseconds, and "end" says how the request ended, for example "ok".
// Redispatches are the retries that went to a different backend.
func appendTextLine(b []byte, r *exchange.Record, times *timeFormatter) []byte {
	b = appendWord(b, r.Client)
	b = append(b, " ["...)
	b = times.append(b, r.Start.Time())
	b = append(b, "] "...)
	b = appendWord(b, backendLabel(r))
	b = append(b, ' ')
	for i, d := range phaseDurations(r) {
		if i > 0 {
			b = append(b, '/')
		}
		if d < 0 {
			b = append(b, '-')
		} else {
			b = appendMillis(b, d)
		}
	}
	b = append(b, ' ')
	b = strconv.AppendInt(b, int64(r.Status), 10)
	b = append(b, ' ')
	b = strconv.AppendInt(b, r.Out, 10)
	b = append(b, ' ')
	b = strconv.AppendInt(b, int64(r.Retries), 10)
	b = append(b, '/')
	b = strconv.AppendInt(b, int64(r.Redispatches), 10)
	b = append(b, " \""...)
	b = append(b, r.End...)
	b = append(b, "\" \""...)
	b = appendEscaped(b, r.Method)
	b = append(b, ' ')
	b = appendEscaped(b, r.Host)
	b = append(b, ' ')
	b = appendEscaped(b, r.Target)
	b = append(b, '"', ' ')
	b = appendWord(b, r.ID)
	b = append(b, ' ')
	b = appendWord(b, r.Service)
	return append(b, '\n')
}

// appendJSONLine appends r as a JSON object and a newline. Durations are in milliseconds. Phases
// that the request did not reach are omitted.
func appendJSONLine(b []byte, r *exchange.Record, times *timeFormatter) []byte {
	b = append(b, `{"time":"`...)
	b = times.append(b, r.Start.Time())
	b = append(b, `","client":"`...)
	b = appendEscaped(b, r.Client)
	b = append(b, `","backend":"`...)
	b = appendWord(b, backendLabel(r))
	b = append(b, '"')
	names := [4]string{"queue_ms", "connect_ms", "response_ms", "total_ms"}
	for i, d := range phaseDurations(r) {
		if d >= 0 {
			b = append(b, `,"`...)
			b = append(b, names[i]...)
			b = append(b, `":`...)
			b = appendMillis(b, d)
		}
	}
	numbers := [...]struct {
		name  string
		value int64
	}{
		{"status", int64(r.Status)},
		{"bytes_in", r.In},
		{"bytes_out", r.Out},
		{"retries", int64(r.Retries)},
		{"redispatches", int64(r.Redispatches)},
	}
	for _, f := range numbers {
		b = append(b, `,"`...)
		b = append(b, f.name...)
		b = append(b, `":`...)
		b = strconv.AppendInt(b, f.value, 10)
	}
	texts := [...]struct {
		name  string
		value []byte
	}{{"method", r.Method}, {"host", r.Host}, {"target", r.Target}, {"id", r.ID}}
	for _, f := range texts {
		b = append(b, `,"`...)
		b = append(b, f.name...)
		b = append(b, `":"`...)
		b = appendEscaped(b, f.value)
		b = append(b, '"')
	}
	b = append(b, `,"service":"`...)
	b = appendEscaped(b, r.Service)
	b = append(b, '"')
	protocol := `,"protocol":"HTTP/1"`
	switch {
	case r.HTTP3:
		protocol = `,"protocol":"HTTP/3"`
	case r.HTTP2:
		protocol = `,"protocol":"HTTP/2"`
	}
	b = append(b, protocol...)
	if r.Secure {
		b = append(b, `,"tls":true`...)
	}
	b = append(b, `,"end":"`...)
	b = append(b, r.End...)
	return append(b, '"', '}', '\n')
}

// phaseDurations returns the queue, connect, response and total time of a request. A phase that the
// request did not complete is -1.
func phaseDurations(r *exchange.Record) [4]time.Duration {
	between := func(from, to rawconn.Instant) time.Duration {
		if from == 0 || to == 0 {
			return -1
		}
		return max(to.Sub(from), 0)
	}
	return [4]time.Duration{between(r.Start, r.Picked), between(r.Picked, r.Connected), between(r.Connected, r.Responded), between(r.Start, r.Done)}
}

// appendMillis appends d in milliseconds with three decimals.
func appendMillis(b []byte, d time.Duration) []byte {
	us := int64((d + time.Microsecond/2) / time.Microsecond) // rounded
	b = strconv.AppendInt(b, us/1000, 10)
	us %= 1000
	return append(b, '.', byte('0'+us/100), byte('0'+us/10%10), byte('0'+us%10))
}

func backendLabel(r *exchange.Record) string {
	if r.Server == nil {
		return "-"
	}
	return r.Server.Name()
}

// appendWord appends w escaped, or "-" if w is empty.
func appendWord[T string | []byte](b []byte, w T) []byte {
	if len(w) == 0 {
		return append(b, '-')
	}
	return appendEscaped(b, w)
}

// appendEscaped appends s with JSON escapes, which both formats use, so that a client cannot forge
// a log line.
func appendEscaped[T string | []byte](b []byte, s T) []byte {
	const hex = "0123456789abcdef"
	for i := range len(s) {
		c := s[i]
		if c < ' ' || c >= 0x7f || c == '"' || c == '\\' {
			b = append(b, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		} else {
			b = append(b, c)
		}
	}
	return b
}
