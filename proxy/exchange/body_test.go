package exchange

import (
	"bytes"
	"strings"
	"testing"

	"pingd/proxy/http1"
)

// newRequestBody returns the body state of a request with these headers.
func newRequestBody(t *testing.T, headers string) *requestBody {
	t.Helper()
	var req http1.Request
	head := []byte("POST / HTTP/1.1\r\nHost: h\r\n" + headers + "\r\n")
	req.Reset(http1.Limits{})
	if n, err := req.Parse(head); n != len(head) || err != nil {
		t.Fatalf("%q: %d, %v", headers, n, err)
	}
	b := &requestBody{}
	b.begin(&req)
	return b
}

// TestConsumeBody reads a body in pieces of every size, and nothing of the request that follows.
func TestConsumeBody(t *testing.T) {
	const next = "GET /next"
	for _, test := range []struct{ fields, body string }{
		{"", ""},
		{"Content-Length: 0\r\n", ""},
		{"Content-Length: 5\r\n", "hello"},
		{"Transfer-Encoding: chunked\r\n", "0\r\n\r\n"},
		{"Transfer-Encoding: chunked\r\n", "5\r\nhello\r\n3;x=y\r\nyou\r\n0\r\nTrailer: t\r\n\r\n"},
	} {
		for n := 1; n <= len(test.body)+len(next); n++ {
			b := newRequestBody(t, test.fields)
			rest, consumed := []byte(test.body+next), 0
			for len(rest) > 0 && !b.done {
				piece := rest[:min(n, len(rest))]
				used, err := b.consume(piece)
				if err != nil || used > len(piece) {
					t.Fatalf("%q in pieces of %d: %d of %d, %v", test.body, n, used, len(piece), err)
				}
				consumed += used
				if used < len(piece) && !b.done {
					t.Fatalf("%q in pieces of %d: no progress", test.body, n)
				}
				rest = rest[used:]
			}
			if consumed != len(test.body) || !b.done || string(rest) != next {
				t.Errorf("%q in pieces of %d: took %d, done %v, left %q", test.body, n, consumed, b.done, rest)
			}
			if used, err := b.consume([]byte(next)); used != 0 || err != nil {
				t.Errorf("%q: after its end it took %d, %v", test.body, used, err)
			}
		}
	}
}

// TestConsumeRejectsBadChunks: a request body with invalid chunk framing gets 400.
func TestConsumeRejectsBadChunks(t *testing.T) {
	for _, text := range []string{"x\r\n", "-1\r\n", "5\nhello", "5\r\nhelloX\r\n", "FFFFFFFFFFFFFFFFF\r\n", "0\r\nbad trailer\r\n\r\n"} {
		b := newRequestBody(t, "Transfer-Encoding: chunked\r\n")
		if n, err := b.consume([]byte(text)); err == nil || err.Status != 400 {
			t.Errorf("%q: took %d, %v", text, n, err)
		}
	}
}

// TestSaveBody: up to maxReplayBody bytes of a body are saved. Nothing is saved of a larger body,
// because a part could be mistaken for the complete body.
func TestSaveBody(t *testing.T) {
	b := newRequestBody(t, "Content-Length: 1000000\r\n")
	b.replayable = true
	part := bytes.Repeat([]byte("x"), maxReplayBody/2)
	b.save(part)
	b.save(part)
	if b.dropped || len(b.saved) != maxReplayBody {
		t.Errorf("at the limit: dropped %v, %d bytes saved", b.dropped, len(b.saved))
	}
	b.save(part[:1])
	if !b.dropped || len(b.saved) != 0 {
		t.Errorf("one byte over the limit: dropped %v, %d bytes saved", b.dropped, len(b.saved))
	}
	b.save(part[:1])
	if !b.dropped || len(b.saved) != 0 {
		t.Errorf("two bytes over the limit: dropped %v, %d bytes saved", b.dropped, len(b.saved))
	}
	// begin must clear the state that a previous request has left.
	used := newRequestBody(t, "Content-Length: 1\r\n")
	used.saved, used.dropped, used.replayable = []byte(strings.Repeat("old", 9)), true, true
	var req http1.Request
	req.Reset(http1.Limits{})
	if _, err := req.Parse([]byte("GET / HTTP/1.1\r\nHost: h\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	used.begin(&req)
	if used.dropped || len(used.saved) > 0 || used.replayable || !used.done {
		t.Errorf("the next request finds %+v", used)
	}
}

// TestScanChunks: an HTTP/1.0 client gets a chunked body without its framing, in pieces of every
// size, and other clients get it unchanged.
func TestScanChunks(t *testing.T) {
	const text, data = "5;ext\r\nhello\r\nA\r\n, you all!\r\n0\r\nT: t\r\n\r\n", "hello, you all!"
	for _, unframed := range []bool{false, true} {
		want := text
		if unframed {
			want = data
		}
		for n := 1; n <= len(text); n++ {
			r := &responseBody{unframed: unframed, kind: http1.ChunkedBody}
			r.chunked.Reset(true /* response */)
			var got []byte
			for rest := []byte(text); len(rest) > 0; {
				piece := bytes.Clone(rest[:min(n, len(rest))])
				rest = rest[len(piece):]
				part, err := r.scanChunks(piece)
				if err != nil {
					t.Fatalf("unframed %v, pieces of %d: %v", unframed, n, err)
				}
				got = append(got, part...)
			}
			if string(got) != want || !r.chunked.Done() || !r.noExcess {
				t.Errorf("unframed %v, pieces of %d: %q, done %v, noExcess %v", unframed, n, got, r.chunked.Done(), r.noExcess)
			}
		}
		// After surplus data the backend's connection must not be kept.
		r := &responseBody{unframed: unframed, kind: http1.ChunkedBody}
		r.chunked.Reset(true /* response */)
		if got, err := r.scanChunks([]byte("0\r\n\r\nHTTP/1.1 200")); err != nil || r.noExcess || len(got) > len("0\r\n\r\n") {
			t.Errorf("unframed %v, surplus: %q, %v, noExcess %v", unframed, got, err, r.noExcess)
		}
	}
}
