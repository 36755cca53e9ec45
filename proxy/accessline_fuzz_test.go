package proxy

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"
	"unicode/utf8"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// FuzzLines checks that a request is always logged as a single line that cannot be mistaken for
// another request, and that its JSON form can be parsed.
func FuzzLines(f *testing.F) {
	f.Add([]byte("GET"), []byte("h"), []byte("/"), []byte("id"), int64(1), int64(5), 200)
	f.Add([]byte("G\nT"), []byte("h\" \"x"), []byte("/\\\x00\xff\u2028"), []byte("\r\n"), int64(-1), int64(1<<62), 0)
	f.Fuzz(func(t *testing.T, method, host, target, id []byte, start, done int64, status int) {
		r := &exchange.Record{
			Client: []byte("10.0.0.1"), Method: method, Host: host, Target: target, ID: id, Status: status, End: exchange.EndOK,
			Start: rawconn.Instant(start % int64(100*365*24*time.Hour)), Done: rawconn.Instant(done),
		}
		text := appendAccessText(nil, r)
		// The text format has exactly two quoted fields: how the request ended, and the request
		// itself.
		if n := bytes.Count(text, []byte{'"'}); n != 4 {
			t.Fatalf("%d quotes in %q", n, text)
		}
		line := appendAccessJSON(nil, r)
		for _, l := range [][]byte{text, line} {
			if bytes.Count(l, []byte{'\n'}) != 1 || l[len(l)-1] != '\n' || !utf8.Valid(l) || bytes.ContainsAny(l, "\r\x00\x1b\x7f") {
				t.Fatalf("line %q", l)
			}
		}
		var parsed struct {
			Method, Host, Target string
			Status               int
		}
		if err := json.Unmarshal(line, &parsed); err != nil {
			t.Fatalf("%v in %q", err, line)
		}
		for _, c := range []struct {
			got  string
			want []byte
		}{{parsed.Method, method}, {parsed.Host, host}, {parsed.Target, target}} {
			if latin1(c.want) != c.got {
				t.Fatalf("%q became %q", c.want, c.got)
			}
		}
		if parsed.Status != status {
			t.Fatalf("status %d became %d", status, parsed.Status)
		}
	})
}

// latin1 converts each byte to a character. That is what a JSON parser makes of the log's \u00XX
// escapes.
func latin1(b []byte) string {
	runes := make([]rune, len(b))
	for i, c := range b {
		runes[i] = rune(c)
	}
	return string(runes)
}
