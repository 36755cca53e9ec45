package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func encodeCommand(dst []byte, words ...string) []byte {
	dst = fmt.Appendf(dst, "*%d\r\n", len(words))
	for _, w := range words {
		dst = fmt.Appendf(dst, "$%d\r\n%s\r\n", len(w), w)
	}
	return dst
}

// Commands skips annotations, tracks the offset of the last complete command wherever the input is
// cut, and rejects malformed or oversized commands.
func TestCommands(t *testing.T) {
	input := encodeCommand([]byte("\n#TS:1700000000\r\n"), "SET", "a", "x\r\ny")
	first := int64(len(input))
	input = encodeCommand(input, "PING", "")
	c := NewCommands(bytes.NewReader(input), 1000)
	for i, want := range []string{"[SET a x\r\ny]", "[PING ]"} {
		got, err := c.Next()
		if err != nil || fmt.Sprintf("%s", got) != want {
			t.Errorf("%q, %v, want %q", got, err, want)
		}
		if i == 0 && c.Offset() != first {
			t.Errorf("offset %d, want %d", c.Offset(), first)
		}
	}
	if _, err := c.Next(); err != io.EOF || c.Offset() != int64(len(input)) {
		t.Errorf("at the end: %v, offset %d of %d", err, c.Offset(), len(input))
	}
	for cut := first + 1; cut < int64(len(input)); cut++ {
		c := NewCommands(bytes.NewReader(input[:cut]), 1000)
		if _, err := c.Next(); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Next(); err != io.ErrUnexpectedEOF || c.Offset() != first {
			t.Errorf("cut at %d: %v, offset %d", cut, err, c.Offset())
		}
	}
	for text, want := range map[string]error{
		"PING\r\n": ErrCommands, "*0\r\n": ErrCommands, "*1\r\n$-1\r\n": ErrCommands, "*1\r\n$1\r\nabc\r\n": ErrCommands,
		"*1\r\n$999999999999\r\n": ErrCommands, "*99999999\r\n": ErrCommands, "*2\r\n$3\r\nSET\r\n$1001\r\n": ErrLargeCommand,
		"*1\r\n" + strings.Repeat("1", 70_000): ErrCommands, "*1\r\n$500\r\nabc": io.ErrUnexpectedEOF,
	} {
		if _, err := NewCommands(strings.NewReader(text), 1000).Next(); !errors.Is(err, want) {
			t.Errorf("%.40q: %v, want %v", text, err, want)
		}
	}
}

func FuzzCommands(f *testing.F) {
	f.Add(encodeCommand(nil, "SET", "a", "1"))
	f.Add([]byte("#TS:1\r\n*1\r\n$4\r\nPING\r\n*2\r\n$3"))
	f.Fuzz(func(t *testing.T, input []byte) {
		c := NewCommands(bytes.NewReader(input), 1<<20)
		for {
			words, err := c.Next()
			if err != nil {
				break
			}
			var parts []string
			for _, w := range words {
				parts = append(parts, string(w))
			}
			again, err := NewCommands(bytes.NewReader(encodeCommand(nil, parts...)), 1<<20).Next()
			if err != nil || fmt.Sprint(again) != fmt.Sprint(words) {
				t.Fatalf("%q, written and read again: %q, %v", words, again, err)
			}
		}
		if c.Offset() > int64(len(input)) {
			t.Fatalf("offset %d of %d", c.Offset(), len(input))
		}
	})
}
