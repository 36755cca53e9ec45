package loadfmt

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"pingd/kv/engine/value"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
}

// formatRecord formats a record for comparisons.
func formatRecord(r Record) string {
	s := fmt.Sprintf("%c db%d %q until %d", r.Op, r.DB, r.Name, r.ExpireAt)
	if r.Value != nil {
		s += fmt.Sprintf(" %d %q", r.Value.Kind(), value.Append(nil, r.Value))
	}
	for _, k := range r.Keep {
		s += fmt.Sprintf(" keep %q", k)
	}
	return s
}

// TestRoundTrip encodes random records and expects the same records from Decode.
func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.SliceOf(rapid.Byte())
		var p Payload
		var want []string
		expect := func(r Record) { want = append(want, formatRecord(r)) }
		for range rapid.IntRange(0, 12).Draw(t, "records") {
			db, name := uint8(rapid.IntRange(0, 15).Draw(t, "db")), text.Draw(t, "name")
			var v value.Value = value.NewString(text.Draw(t, "text"))
			if rapid.Bool().Draw(t, "hash") {
				h := value.NewHash()
				for _, f := range rapid.SliceOfN(text, 1, 5).Draw(t, "fields") {
					h.Set(f, name)
				}
				v = h
			}
			switch rapid.IntRange(0, 4).Draw(t, "op") {
			case 0:
				keep := rapid.SliceOf(text).Draw(t, "keep")
				p.Flush(keep)
				// A flush affects all databases.
				want = append(want, "flush "+fmt.Sprintf("%q", keep))
			case 1:
				p.More(db, name, v)
				expect(Record{Op: More, DB: db, Name: name, Value: v})
			default:
				at := rapid.Int64Range(0, 1<<60).Draw(t, "expiry")
				p.Key(db, name, at, v)
				expect(Record{Op: Key, DB: db, Name: name, ExpireAt: at, Value: v})
			}
		}
		if p.Len() == 0 {
			return
		}
		got, err := Decode(p.Bytes(), newestLevel)
		if err != nil {
			t.Fatal(err)
		}
		if len(got) != len(want) {
			t.Fatalf("%d records, want %d", len(got), len(want))
		}
		for i, r := range got {
			line := formatRecord(r)
			if r.Op == Flush {
				line = "flush " + fmt.Sprintf("%q", r.Keep)
				if len(r.Keep) == 0 {
					line = "flush []"
				}
			}
			if line != want[i] {
				t.Fatalf("record %d: %s\nwant %s", i, line, want[i])
			}
		}
		p.Reset()
		if p.Len() != 0 {
			t.Fatal("the payload is not empty after Reset")
		}
	})
}

// newestLevel is higher than every existing log format version.
const newestLevel = 99

// A release rejects a payload with a type that it does not support, whatever version the payload
// claims.
func TestTypesHaveLevels(t *testing.T) {
	list := value.NewList()
	list.Insert(0, []byte("a"))
	var p Payload
	p.Key(0, []byte("k"), 0, value.NewString([]byte("v")))
	if got := Level(p.Bytes()); got != 1 {
		t.Errorf("a string needs log format version %d", got)
	}
	p.More(0, []byte("l"), list)
	b := p.Bytes()
	if got := Level(b); got != 3 {
		t.Errorf("a list needs log format version %d", got)
	}
	if _, err := Decode(b, 3); err != nil {
		t.Error(err)
	}
	for level := range uint8(3) {
		if _, err := Decode(b, level); !errors.Is(err, ErrFormat) {
			t.Errorf("level %d: %v", level, err)
		}
	}
	b[0] = firstVersion
	if _, err := Decode(b, newestLevel); !errors.Is(err, ErrFormat) {
		t.Errorf("a list in a payload of the first version: %v", err)
	}
}

// Decode refuses each kind of damage with ErrFormat. The bytes of a 'k' record are the kind, the
// length and name of the key, the expiry time as a zigzag varint (1 is -1), and the value.
func TestMalformed(t *testing.T) {
	var p Payload
	p.Key(3, []byte("k"), 7, value.NewString([]byte("v")))
	good := p.Bytes()
	for name, b := range map[string][]byte{
		"empty":           {},
		"another version": append([]byte{newestLevel + 1}, good[1:]...),
		"cut short":       good[:len(good)-1],
		"trailing data":   append(bytes.Clone(good), 'k'),
		"unknown op":      {firstVersion, '?'},
		"unknown kind":    {firstVersion, 'k', 99, 1, 'k', 0},
		"database 16":     {firstVersion, 'd', 16},
		"expiry below 0":  {firstVersion, 'k', 1, 1, 'k', 1, 0},
		"false length":    {firstVersion, 'f', 255, 255, 255, 255, 15},
	} {
		if _, err := Decode(b, newestLevel); !errors.Is(err, ErrFormat) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := Decode(good, newestLevel); err != nil {
		t.Error(err)
	}
}

// FuzzDecode checks that any input is either refused with ErrFormat, or can be encoded and decoded
// again.
func FuzzDecode(f *testing.F) {
	var p Payload
	p.Flush([][]byte{[]byte("a")})
	p.Key(3, []byte("k"), 7, value.NewString([]byte(strings.Repeat("v", 50))))
	h := value.NewHash()
	h.Set([]byte("f"), []byte("v"))
	p.More(0, []byte("h"), h)
	f.Add(p.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		list, err := Decode(b, newestLevel)
		if err != nil {
			if !errors.Is(err, ErrFormat) {
				t.Fatalf("unexpected kind of error: %v", err)
			}
			return
		}
		// A decoded payload can be encoded and decoded again.
		var p Payload
		for _, r := range list {
			switch r.Op {
			case Flush:
				p.Flush(r.Keep)
			case Key:
				p.Key(r.DB, r.Name, r.ExpireAt, r.Value)
			case More:
				p.More(r.DB, r.Name, r.Value)
			}
		}
		if p.Len() == 0 {
			return
		}
		again, err := Decode(p.Bytes(), newestLevel)
		if err != nil || len(again) != len(list) {
			t.Fatalf("decoded again: %d of %d records, %v", len(again), len(list), err)
		}
	})
}
