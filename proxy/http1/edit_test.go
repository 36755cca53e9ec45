package http1

import (
	"bytes"
	"strings"
	"testing"
)

func parseEdits(t testing.TB, texts ...string) (all []Edit) {
	t.Helper()
	for _, text := range texts {
		e, err := ParseEdit(text)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, e)
	}
	return all
}

// TestApply applies edits to one header section; see ParseEdit for their syntax. In the table, |
// stands for CRLF.
func TestApply(t *testing.T) {
	const head = "HTTP/1.1 200 OK|Server: x|A: 1|a: 2|Ab: 3||"
	for _, c := range []struct {
		edits []string
		want  string
	}{
		{[]string{"B:2"}, "HTTP/1.1 200 OK|Server: x|A: 1|a: 2|Ab: 3|B: 2||"},
		{[]string{"A:9"}, "HTTP/1.1 200 OK|Server: x|Ab: 3|A: 9||"},
		{[]string{"+A: 9 "}, "HTTP/1.1 200 OK|Server: x|A: 1|a: 2|Ab: 3|A: 9||"},
		{[]string{"-a", "-SERVER"}, "HTTP/1.1 200 OK|Ab: 3||"},
		{[]string{"-server", "-a", "-ab"}, "HTTP/1.1 200 OK||"},
		{[]string{"X:{client},%20{host}", "Y:{proto}://{id}", "Z:{\"a\":{\"b\":1}}"}, "HTTP/1.1 200 OK|Server: x|A: 1|a: 2|Ab: 3|X: 192.0.2.1, h:80|Y: https://i1|Z: {\"a\":{\"b\":1}}||"},
		{[]string{"X:"}, "HTTP/1.1 200 OK|Server: x|A: 1|a: 2|Ab: 3|X: ||"},
	} {
		v := Values{[]byte("192.0.2.1"), []byte("h:80"), []byte("https"), []byte("i1"), nil, []byte("80")} // client, host, proto, id, user, port
		before := "earlier output|"                                                                        // must stay unchanged; its | becomes two bytes, hence the +1 below
		b := []byte(strings.ReplaceAll(before+head, "|", "\r\n"))
		got := strings.ReplaceAll(string(Apply(b, len(before)+1, parseEdits(t, c.edits...), &v)), "\r\n", "|")
		if got != before+c.want {
			t.Errorf("%q:\n got %s\nwant %s", c.edits, got, before+c.want)
		}
	}
}

// FuzzEdit: whatever the edit, the result is a single header section with the same framing.
func FuzzEdit(f *testing.F) {
	f.Add("X-Env:prod%20{client}")
	f.Add("-Host")
	f.Add("+Content-Length:3")
	f.Fuzz(func(t *testing.T, text string) {
		e, err := ParseEdit(text)
		if err != nil {
			return
		}
		v := Values{[]byte("192.0.2.1"), []byte("h"), []byte("http"), []byte("i"), nil, nil} // client, host, proto, id, user, port
		b := Apply([]byte("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\n"), 0, []Edit{e}, &v)
		var r Request
		n, parseErr := r.Parse(b)
		framingChanged := parseErr == nil && (n != len(b) || r.length != 3 || r.chunked)
		if framingChanged || !bytes.HasSuffix(b, []byte("\r\n\r\n")) {
			t.Errorf("%q made %q", text, b)
		}
	})
}
