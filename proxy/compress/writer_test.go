package compress

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"
)

func decompress(t *testing.T, coding Coding, p []byte) (string, error) {
	t.Helper()
	var r io.Reader
	switch coding {
	case Gzip:
		z, err := gzip.NewReader(bytes.NewReader(p))
		if err != nil {
			t.Fatal(err)
		}
		r = z
	case Brotli:
		r = brotli.NewReader(bytes.NewReader(p))
	case Zstd:
		z, err := zstd.NewReader(bytes.NewReader(p))
		if err != nil {
			t.Fatal(err)
		}
		defer z.Close()
		r = z
	}
	text, err := io.ReadAll(r)
	return string(text), err
}

func eachCoding(t *testing.T, test func(t *testing.T, coding Coding)) {
	for _, c := range []Coding{Gzip, Brotli, Zstd} {
		t.Run(c.String(), func(t *testing.T) { test(t, c) })
	}
}

// TestWriter: flushed data can be decompressed, an incomplete body has no valid end, and a
// released Writer starts again.
func TestWriter(t *testing.T) { eachCoding(t, testWriter) }

func testWriter(t *testing.T, coding Coding) {
	c := newCompressor(t, Options{Codings: []Coding{coding}})
	for round := range 3 {
		w := c.Writer(coding)
		w.Write([]byte("hello "))
		w.Flush()
		got := bytes.Clone(w.Take())
		if text, err := decompress(t, coding, got); text != "hello " || !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("round %d, flushed: %q, %v", round, text, err)
		}
		w.Write([]byte("world"))
		if round == 1 { // incomplete body
			w.Flush()
			got = append(got, w.Take()...)
			if text, err := decompress(t, coding, got); text != "hello world" || !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("incomplete body: %q, %v", text, err)
			}
			w.Write([]byte("more"))
			w.Release()
			continue
		}
		w.Close()
		got = append(got, w.Take()...)
		if text, err := decompress(t, coding, got); text != "hello world" || err != nil || w.Size() != 0 {
			t.Errorf("round %d: %q, %v", round, text, err)
		}
		w.Release()
	}
	if s := c.Stats(); s.Responses != 3 || s.In != int64(3*len("hello world")+len("more")) || s.Out == 0 || s.Busy != 0 {
		t.Errorf("%+v", s)
	}
}

// TestEmptyBody: an empty body becomes a valid stream that decompresses to nothing, also after a
// flush.
func TestEmptyBody(t *testing.T) {
	eachCoding(t, func(t *testing.T, coding Coding) {
		for _, flushed := range []bool{false, true} {
			w := newCompressor(t, Options{}).Writer(coding)
			var got []byte
			if flushed {
				w.Flush()
				got = bytes.Clone(w.Take())
			}
			w.Close()
			end := w.Take()
			if text, err := decompress(t, coding, append(got, end...)); text != "" || err != nil || len(end) == 0 {
				t.Errorf("%q, %v, last part %d bytes", text, err, len(end))
			}
			w.Release()
		}
	})
}

// Writers of all codings share one limit. Brotli counts as 3 streams, Zstandard as 2 and gzip as 1.
func TestCodingsShareStreamLimit(t *testing.T) {
	c := newCompressor(t, Options{Streams: 4, Codings: []Coding{Gzip, Brotli, Zstd}})
	a, b := c.Writer(Brotli), c.Writer(Gzip)
	if a == nil || b == nil || c.Writer(Gzip) != nil {
		t.Fatal("4 streams should allow exactly one Brotli and one gzip Writer")
	}
	a.Release()
	a = c.Writer(Zstd)
	if a == nil || c.Writer(Zstd) != nil {
		t.Fatal("the 3 free streams should allow exactly one Zstandard Writer")
	}
	a.Release()
	b.Release()
	if w := newCompressor(t, Options{Streams: 1}).Writer(Brotli); w == nil {
		t.Error("streams=1 allows no Brotli at all")
	}
}

// The number of concurrent Writers is limited.
func TestStreamLimit(t *testing.T) {
	c := newCompressor(t, Options{Streams: 2})
	a, b := c.Writer(Gzip), c.Writer(Gzip)
	if a == nil || b == nil || c.Writer(Gzip) != nil || c.Writer(Gzip) != nil {
		t.Fatal("2 streams should allow exactly two Writers")
	}
	if s := c.Stats(); s.Busy != 2 || s.Passed != 2 {
		t.Errorf("%+v", s)
	}
	a.Release()
	a = c.Writer(Gzip)
	if a == nil {
		t.Fatal("no Writer after one was released")
	}
	a.Release()
	b.Release()
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 50 {
				if w := c.Writer(Gzip); w != nil {
					w.Write([]byte("x"))
					w.Release()
				}
			}
		})
	}
	wg.Wait()
	if s := c.Stats(); s.Busy != 0 {
		t.Errorf("%+v", s)
	}
}

// BenchmarkWriter shows that a body needs no allocation once the pool has a Writer.
func BenchmarkWriter(b *testing.B) {
	for _, coding := range []Coding{Gzip, Brotli, Zstd} {
		b.Run(coding.String(), func(b *testing.B) { benchmarkWriter(b, coding) })
	}
}

func benchmarkWriter(b *testing.B, coding Coding) {
	c := newCompressor(b, Options{})
	text := []byte(strings.Repeat("some text ", 1000))
	b.SetBytes(int64(len(text)))
	b.ReportAllocs()
	for b.Loop() {
		w := c.Writer(coding)
		w.Write(text)
		w.Close()
		_ = w.Take()
		w.Release()
	}
}
