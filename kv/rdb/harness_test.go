package rdb

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// recorder is a visitor that writes a line for each key, for comparisons. A line looks like this:
//
//	db0 hash "name" until 1700000000000: "field"="value"
type recorder struct {
	lines []string
	line  strings.Builder
	kinds map[Kind]int
}

func (s *recorder) Key(k Key) error {
	if s.kinds == nil {
		s.kinds = map[Kind]int{}
	}
	s.kinds[k.Kind]++
	s.line.Reset()
	fmt.Fprintf(&s.line, "db%d %s %q", k.DB, k.Kind, k.Name)
	if k.ExpireAt != 0 {
		fmt.Fprintf(&s.line, " until %d", k.ExpireAt)
	}
	s.line.WriteString(":")
	return nil
}

func (s *recorder) Part(a, b []byte) error {
	fmt.Fprintf(&s.line, " %q", a)
	if b != nil {
		fmt.Fprintf(&s.line, "=%q", b)
	}
	return nil
}

func (s *recorder) End() error {
	s.lines = append(s.lines, s.line.String())
	return nil
}

// readFile reads a complete file and returns its contents.
func readFile(t *testing.T, file []byte) (*recorder, Info) {
	t.Helper()
	s := &recorder{}
	info, err := Read(bytes.NewReader(file), s)
	if err != nil {
		t.Fatalf("read: %v (after %d keys)", err, len(s.lines))
	}
	return s, info
}

// encodeFile returns an RDB file with the given version and body, and a valid checksum.
func encodeFile(version int, body ...[]byte) []byte {
	b := fmt.Appendf(nil, "REDIS%04d", version)
	if version >= minValkeyVersion {
		b = fmt.Appendf(nil, "VALKEY%03d", version)
	}
	b = append(append(b, bytes.Join(body, nil)...), opEOF)
	return binary.LittleEndian.AppendUint64(b, checksum(0, b))
}

// encodeString encodes a string as its length and its bytes.
func encodeString(s string) []byte { return append(appendLength(nil, uint64(len(s))), s...) }

// putString writes a string key.
func putString(w *Writer, db uint64, name []byte, expireAt int64, value []byte) {
	w.Key(Key{DB: db, Name: name, ExpireAt: expireAt, Kind: String, Len: 1})
	w.Part(value, nil)
}

// formatPairs formats a reply of fields and values as recorder does.
func formatPairs(reply any) string {
	var b strings.Builder
	list := reply.([]any)
	for i := 0; i < len(list); i += 2 {
		fmt.Fprintf(&b, " %q=%q", list[i], list[i+1])
	}
	return b.String()
}
