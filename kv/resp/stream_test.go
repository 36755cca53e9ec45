package resp

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"pingd/integration/testkit"
)

// encodeStream encodes content that is written in pieces of the given size.
func encodeStream(t testing.TB, content []byte, piece int) []byte {
	t.Helper()
	var out bytes.Buffer
	w := NewStreamWriter(func(b []byte) error { out.Write(b); return nil })
	for rest := content; len(rest) > 0; {
		n := min(piece, len(rest))
		if _, err := w.Write(rest[:n]); err != nil {
			t.Fatal(err)
		}
		rest = rest[n:]
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if w.Bytes() != int64(len(content)) {
		t.Fatalf("%d bytes counted, %d written", w.Bytes(), len(content))
	}
	return out.Bytes()
}

// A streamed string survives encoding and decoding at sizes around a chunk, and the reader stops
// exactly at its end.
func TestStream(t *testing.T) {
	if got := string(encodeStream(t, []byte("Hello"), 2)); got != "$?\r\n;5\r\nHello\r\n;0\r\n" {
		t.Errorf("encoded %q", got)
	}
	for _, size := range []int{0, 1, streamChunk - 1, streamChunk, streamChunk + 1, 5*streamChunk + 7} {
		content := bytes.Repeat([]byte("0123456789abcdef"), size/16+1)[:size]
		for _, piece := range []int{1000, streamChunk, 3*streamChunk + 1} {
			in := append(encodeStream(t, content, piece), "+OK\r\n"...)
			r := bufio.NewReader(iotest.HalfReader(bytes.NewReader(in)))
			s, err := NewStreamReader(r)
			if err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(s)
			if err != nil || !bytes.Equal(got, content) {
				t.Fatalf("size %d, pieces of %d: read %d bytes, %v", size, piece, len(got), err)
			}
			if line, err := ReadLine(r); line != "+OK" || err != nil {
				t.Fatalf("the next reply: %q, %v", line, err)
			}
		}
	}
}

// An incomplete stream is an error, wherever it ends.
func TestStreamIncomplete(t *testing.T) {
	complete := encodeStream(t, bytes.Repeat([]byte("x"), 3*streamChunk), streamChunk)
	for n := range len(complete) {
		// Try every cut near the two ends, and a sample of the cuts in between.
		if n > 100 && n < len(complete)-100 && n%testkit.Cases(7777, 777) != 0 {
			continue
		}
		s, err := NewStreamReader(bufio.NewReader(bytes.NewReader(complete[:n])))
		if err == nil {
			_, err = io.ReadAll(s)
		}
		if !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("cut to %d of %d bytes: %v", n, len(complete), err)
		}
	}
}

func TestStreamMalformed(t *testing.T) {
	for _, in := range []string{"$5\r\nHello\r\n", "+OK\r\n", "\r\n", "$?\n", "$?\r\n5\r\nHello", "$?\r\n;-1\r\n", "$?\r\n;x\r\n", "$?\r\n;99999999999\r\n", "$?\r\n;5\r\nHelloX\r\n;0\r\n", "$?\r\n;\r\n"} {
		s, err := NewStreamReader(bufio.NewReader(strings.NewReader(in)))
		if err == nil {
			_, err = io.ReadAll(s)
		}
		if err == nil {
			t.Errorf("%q was read", in)
		}
	}
	_, err := NewStreamReader(bufio.NewReader(strings.NewReader("-NOAUTH Authentication required.\r\n")))
	var reply ReplyError
	if !errors.As(err, &reply) || reply != "NOAUTH Authentication required." {
		t.Errorf("error reply: %v", err)
	}
	if _, err := ReadLine(bufio.NewReader(strings.NewReader("-ERR no\r\n"))); !errors.As(err, &reply) {
		t.Errorf("error reply: %v", err)
	}
}

func TestStreamSendFails(t *testing.T) {
	w := NewStreamWriter(func([]byte) error { return io.ErrClosedPipe })
	if _, err := w.Write(make([]byte, streamChunk)); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("Write: %v", err)
	}
	if err := w.Close(); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("Close: %v", err)
	}
}

// FuzzStream checks that the result does not depend on the size of the reads.
func FuzzStream(f *testing.F) {
	f.Add([]byte("$?\r\n;5\r\nHello\r\n;0\r\n"))
	f.Add([]byte("$?\r\n;0\r\n"))
	f.Fuzz(func(t *testing.T, in []byte) {
		read := func(r io.Reader) (string, error) {
			s, err := NewStreamReader(bufio.NewReaderSize(r, 4096))
			if err != nil {
				return "", err
			}
			b, err := io.ReadAll(s)
			return string(b), err
		}
		atOnce, err1 := read(bytes.NewReader(in))
		pieces, err2 := read(iotest.OneByteReader(bytes.NewReader(in)))
		if atOnce != pieces || fmt.Sprint(err1) != fmt.Sprint(err2) {
			t.Fatalf("at once %q, %v; in pieces %q, %v", atOnce, err1, pieces, err2)
		}
	})
}
