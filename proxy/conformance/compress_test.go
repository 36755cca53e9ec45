package conformance

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"

	"pingd/integration/testkit"
	"pingd/proxy/compress"
	"pingd/proxy/exchange"
)

// startCompressing starts package perconn, the only engine that compresses responses, with one
// backend that runs the script do for each connection. The script replies(raw) sends raw in
// response to every request, and respondOnce(raw) closes the connection after the first.
func startCompressing(t *testing.T, o compress.Options, do script) *env {
	t.Helper()
	return goroutines.start(t, func(c *exchange.Config) {
		var err error
		if c.Compress, err = compress.New(o); err != nil {
			t.Fatal(err)
		}
	}, startBackend(t, do))
}

const (
	gzipRequest = "GET / HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip\r\n\r\n"
	htmlHead    = "HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n"
)

// eachCoding runs a test for each content coding, with a request that accepts only that coding.
func eachCoding(t *testing.T, test func(t *testing.T, o compress.Options, request string)) {
	for _, c := range []compress.Coding{compress.Gzip, compress.Brotli, compress.Zstd} {
		t.Run(c.String(), func(t *testing.T) {
			test(t, compress.Options{Codings: []compress.Coding{c}}, strings.Replace(gzipRequest, "gzip", c.String(), 1))
		})
	}
}

// decoder returns the body of a compressed response.
func decoder(resp *http.Response) (io.Reader, error) {
	switch resp.Header.Get("Content-Encoding") {
	case "gzip":
		return gzip.NewReader(resp.Body)
	case "br":
		return brotli.NewReader(resp.Body), nil
	case "zstd":
		return zstd.NewReader(resp.Body, zstd.WithDecoderConcurrency(1)) // nothing to close: no goroutines
	}
	return nil, fmt.Errorf("not compressed: %v", resp.Header)
}

// chunk returns text as a chunk.
func chunk(text string) string { return fmt.Sprintf("%x\r\n%s\r\n", len(text), text) }

// readCompressed reads a compressed response and decompresses its body.
func (p *rawClient) readCompressed() (*http.Response, string, error) {
	p.t.Helper()
	resp, err := http.ReadResponse(p.r, nil)
	if err != nil {
		p.t.Fatal(err)
	}
	defer resp.Body.Close()
	compressed, err := io.ReadAll(resp.Body)
	if resp.Header.Get("Content-Encoding") != "gzip" || resp.ContentLength != -1 || len(resp.TransferEncoding) != 1 {
		p.t.Fatalf("not compressed in chunks: %+v", resp)
	}
	z, zerr := gzip.NewReader(bytes.NewReader(compressed))
	if zerr != nil {
		return resp, "", errors.Join(err, zerr)
	}
	text, zerr := io.ReadAll(z)
	return resp, string(text), errors.Join(err, zerr)
}

// TestCompressed: however the backend frames a body, the client gets all of it compressed, with the
// right headers, and the connection is kept.
func TestCompressed(t *testing.T) {
	text := strings.Repeat("All work and no play makes Jack a dull boy. ", 5000)
	split := len(text) / 3
	var chunks strings.Builder
	for i := 0; i < len(text); i += 999 {
		chunks.WriteString(chunk(text[i:min(i+999, len(text))]))
	}
	for name, c := range map[string]struct {
		response, trailer string
		closes            bool
	}{
		"length":      {response: fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(text), text)},
		"chunks":      {response: "Transfer-Encoding: chunked\r\n\r\n" + chunk(text[:split]) + chunk(text[split:]) + "0\r\n\r\n"},
		"many chunks": {response: "Transfer-Encoding: chunked\r\n\r\n" + chunks.String() + "0\r\n\r\n"},
		"trailers":    {response: "Trailer: X-Sum\r\nTransfer-Encoding: chunked\r\n\r\n" + chunk(text) + "0;last\r\nX-Sum: 7\r\nX-Other: 8\r\n\r\n", trailer: "7"},
		"until close": {response: "\r\n" + text, closes: true},
		"HTTP/1.0":    {response: "\r\n" + text, closes: true},
	} {
		runCase(t, name, func(t *testing.T) {
			raw := htmlHead + "ETag: \"v1\"\r\nAccept-Ranges: bytes\r\nVary: Cookie\r\n" + c.response
			if name == "HTTP/1.0" {
				raw = strings.Replace(raw, "HTTP/1.1", "HTTP/1.0", 1)
			}
			do := replies(raw)
			if c.closes {
				do = respondOnce(raw)
			}
			e := startCompressing(t, compress.Options{}, do)
			p := e.dial()
			for range 3 {
				resp, got, err := p.send(gzipRequest).readCompressed()
				h := resp.Header
				if err != nil || got != text {
					t.Fatalf("%d of %d bytes, %v", len(got), len(text), err)
				}
				if h.Get("Etag") != `W/"v1"` || h.Get("Accept-Ranges") != "" || h.Get("Content-Length") != "" ||
					strings.Join(h.Values("Vary"), ", ") != "Cookie, Accept-Encoding" || resp.Trailer.Get("X-Sum") != c.trailer {
					t.Errorf("%+v, trailers %v", h, resp.Trailer)
				}
			}
			// Clients that do not accept gzip get the body unchanged.
			resp, err := http.ReadResponse(p.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").r, nil)
			if err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(resp.Body)
			if err != nil || string(got) != text || resp.Header.Get("Etag") != `"v1"` || resp.Header.Get("Accept-Ranges") != "bytes" ||
				strings.Join(resp.Header.Values("Vary"), ", ") != "Cookie, Accept-Encoding" {
				t.Errorf("%d bytes, %v: %+v", len(got), err, resp.Header)
			}
		})
	}
}

// TestCompressedInPieces: the body and its framing come byte by byte.
func TestCompressedInPieces(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		raw := htmlHead + "Transfer-Encoding: chunked\r\n\r\n" + chunk("hello ") + "5;a=\"b\"\r\nworld\r\n0\r\nX-Sum: 7\r\n\r\n"
		e := startCompressing(t, compress.Options{}, func(c net.Conn, r *bufio.Reader, _ int) {
			for {
				if _, err := readHeaders(r); err != nil {
					return
				}
				for i := range raw {
					if _, err := io.WriteString(c, raw[i:i+1]); err != nil {
						return
					}
				}
			}
		})
		p := e.dial()
		for range 3 {
			resp, got, err := p.send(gzipRequest).readCompressed()
			if err != nil || got != "hello world" || resp.Trailer.Get("X-Sum") != "7" {
				t.Errorf("%q, %v, %v", got, resp.Trailer, err)
			}
		}
	})
}

// TestCompressedStream: everything that a backend has sent reaches the client, even if the backend then
// stays silent.
func TestCompressedStream(t *testing.T) {
	eachCoding(t, func(t *testing.T, o compress.Options, request string) {
		testkit.InBothTiers(t, func(t *testing.T) { testCompressedStream(t, o, request) })
	})
}

func testCompressedStream(t *testing.T, o compress.Options, request string) {
	next := make(chan struct{})
	e := startCompressing(t, o, func(c net.Conn, r *bufio.Reader, _ int) {
		_, _ = readHeaders(r)
		_, _ = io.WriteString(c, htmlHead+"Transfer-Encoding: chunked\r\n\r\n")
		for i := range 5 {
			<-next
			_, _ = io.WriteString(c, chunk(fmt.Sprintf("event %d\n", i)))
		}
		_, _ = io.WriteString(c, "0\r\n\r\n")
	})
	p := e.dial().send(request)
	resp, err := http.ReadResponse(p.r, nil) // the headers are sent without waiting for the body
	if err != nil {
		t.Fatal(err)
	}
	next <- struct{}{}
	z, err := decoder(resp)
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(z)
	for i := range 5 {
		if line, err := lines.ReadString('\n'); line != fmt.Sprintf("event %d\n", i) || err != nil {
			t.Fatalf("%q, %v", line, err)
		}
		if i < 4 {
			next <- struct{}{}
		}
	}
	if rest, err := io.ReadAll(lines); len(rest) != 0 || err != nil {
		t.Errorf("%q, %v", rest, err)
	}
}

// TestCompressedAndTruncated: if the body is truncated, the client gets neither the last chunk nor the
// end of the compressed stream.
func TestCompressedAndTruncated(t *testing.T) { eachCoding(t, testCompressedAndTruncated) }

func testCompressedAndTruncated(t *testing.T, o compress.Options, request string) {
	noise := make([]byte, 50_000) // more than gzip buffers
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	text := hex.EncodeToString(noise)
	for name, raw := range map[string]string{
		"length":     fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(text)+1, text),
		"chunks":     "Transfer-Encoding: chunked\r\n\r\n" + chunk(text),
		"last chunk": "Transfer-Encoding: chunked\r\n\r\n" + chunk(text) + "0\r\n",
		"trailers":   "Transfer-Encoding: chunked\r\n\r\n" + chunk(text) + "0\r\nX-Sum: 7\r\n",
		"bad chunk":  "Transfer-Encoding: chunked\r\n\r\n" + chunk(text) + "zz\r\n",
		"no body":    "Content-Length: 5000\r\n\r\n",
	} {
		runCase(t, name, func(t *testing.T) {
			e := startCompressing(t, o, respondOnce(htmlHead+raw))
			rest, _ := e.dial().send(request).readToEnd()
			_, body, ok := strings.Cut(rest, "\r\n\r\n")
			if !strings.HasPrefix(rest, "HTTP/1.1 200") || !ok || strings.HasSuffix(body, "0\r\n\r\n") {
				t.Fatalf("%.200q ... %q", rest, rest[max(0, len(rest)-20):])
			}
			resp, err := http.ReadResponse(bufio.NewReader(strings.NewReader(rest)), nil)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if _, err := io.Copy(io.Discard, resp.Body); err == nil {
				t.Error("the chunks look complete")
			}
			// The compressed data must look truncated too.
			resp, err = http.ReadResponse(bufio.NewReader(strings.NewReader(rest+"0\r\n\r\n")), nil)
			if err != nil {
				t.Fatal(err)
			}
			var n int64
			z, err := decoder(resp)
			if err == nil {
				n, err = io.Copy(io.Discard, z)
			}
			if err == nil && (n > 0 || resp.Header.Get("Content-Encoding") != "zstd") { // empty input is valid Zstandard
				t.Error("the compressed data looks complete")
			}
			testkit.Eventually(t, "the record", func() bool { return len(e.records) == 1 })
			if r := <-e.records; r.End != exchange.EndTruncated {
				t.Errorf("ended %q", r.End)
			}
		})
	}
}

// TestInvalidFirstChunk: before anything has been sent the client can still get a 502.
func TestInvalidFirstChunk(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		e := startCompressing(t, compress.Options{}, respondOnce(htmlHead+"Transfer-Encoding: chunked\r\n\r\nzz\r\n"))
		if head := e.dial().send(gzipRequest).readHeaders(); status(head) != "502" {
			t.Error(head)
		}
	})
}

// TestNotCompressed: responses that must not be compressed.
func TestNotCompressed(t *testing.T) {
	text := strings.Repeat("x", 5000)
	headers := htmlHead + "ETag: \"v1\"\r\nContent-Length: 5000\r\n"
	for name, c := range map[string]struct{ request, response string }{
		"HTTP/1.0":        {"GET / HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n", headers},
		"range":           {"GET / HTTP/1.1\r\nHost: a\r\nRange: bytes=0-\r\nAccept-Encoding: gzip\r\n\r\n", strings.Replace(headers, "200 OK", "206 Partial Content", 1) + "Content-Range: bytes 0-4999/5000\r\n"},
		"no-transform":    {gzipRequest, headers + "Cache-Control: no-transform\r\n"},
		"encoded":         {gzipRequest, headers + "Content-Encoding: br\r\n"},
		"image":           {gzipRequest, strings.Replace(headers, "text/html", "image/png", 1)},
		"not wanted":      {"GET / HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip;q=0\r\n\r\n", headers},
		"invalid q-value": {"GET / HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip;q=9\r\n\r\n", headers},
	} {
		runCase(t, name, func(t *testing.T) {
			p := startCompressing(t, compress.Options{}, replies(c.response+"\r\n"+text)).dial()
			for range 1 + strings.Count(c.request, "HTTP/1.1") { // twice if the connection is kept
				head := p.send(c.request).readHeaders()
				if strings.Contains(head, "gzip") || strings.Contains(head, "W/") || !strings.Contains(head, "Content-Length: 5000\r\n") || p.readBody(5000) != text {
					t.Fatal(head)
				}
			}
		})
	}
	runCase(t, "HEAD", func(t *testing.T) {
		p := startCompressing(t, compress.Options{}, replies(headers+"\r\n")).dial()
		for range 2 { // only headers: a body would be mistaken for the next response
			if head := p.send(strings.Replace(gzipRequest, "GET", "HEAD", 1)).readHeaders(); strings.Contains(head, "gzip") || !strings.Contains(head, "Content-Length: 5000\r\n") {
				t.Fatal(head)
			}
		}
	})
}

// TestCompressionLimit: while the maximum number of responses is being compressed, further
// responses are forwarded unchanged.
func TestCompressionLimit(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		first, testDone := make(chan struct{}), make(chan struct{})
		e := startCompressing(t, compress.Options{Streams: 1}, func(c net.Conn, r *bufio.Reader, _ int) {
			head, _ := readHeaders(r)
			if strings.HasPrefix(head, "GET /slow") {
				_, _ = io.WriteString(c, htmlHead+"\r\nbegun")
				close(first)
				<-testDone
				return
			}
			_, _ = io.WriteString(c, htmlHead+"ETag: \"v1\"\r\nContent-Length: 5000\r\n\r\n"+strings.Repeat("x", 5000))
		})
		t.Cleanup(func() { close(testDone) })
		slow := e.dial().send(strings.Replace(gzipRequest, "/ ", "/slow ", 1))
		<-first
		if head := slow.readHeaders(); !strings.Contains(head, "gzip") {
			t.Fatal(head)
		}
		p := e.dial()
		if head := p.send(gzipRequest).readHeaders(); strings.Contains(head, "gzip") || !strings.Contains(head, "ETag: \"v1\"") || !strings.Contains(head, "Vary: Accept-Encoding") {
			t.Error(head)
		}
		p.readBody(5000)
	})
}
