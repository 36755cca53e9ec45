package keyspace

import (
	"bytes"
	"testing"

	"pingd/kv/engine/dedup"
	"pingd/kv/engine/value"
)

// snapshotOfRecords returns a snapshot that has the records in one block with a valid checksum.
func snapshotOfRecords(t testing.TB, records []byte) *bytes.Buffer {
	t.Helper()
	var out bytes.Buffer
	b := &blockWriter{w: &out}
	b.writeRaw([]byte(snapshotMagic))
	b.begin()
	b.buf = append(b.buf, records...)
	if err := b.flush(0); err != nil {
		t.Fatal(err)
	}
	return &out
}

// hashRecord returns the record of a hash with the key h, no expiry time and version 1. body is the
// encoded value: 0 for packed or 1 for large, the number of fields, and length-prefixed names and
// values.
func hashRecord(body ...byte) []byte {
	return append([]byte{recordKey, byte(value.KindHash), 1, 'h', 0, 1}, body...)
}

// keyRecord appends the record of a key.
func keyRecord(dst []byte, key string, val value.Value, version uint64, expireAt int64) []byte {
	ent := Entry{Version: version, ExpireAt: expireAt}
	ent.set([]byte(key), val)
	return ent.append(dst)
}

// validRecords returns the records of a small, complete state.
func validRecords() []byte {
	buf := appendHeader(nil, 1000 /* log time */, 9 /* version */)
	buf = append(buf, recordDB, 2)
	for key, val := range map[string]value.Value{"n": &value.Number{N: -5}, "t": &value.Text{B: []byte("text"), Grown: true}} {
		buf = keyRecord(buf, key, val, 3 /* version */, 5000 /* expireAt */)
	}
	buf = appendToken(buf, dedup.Hash([]byte("x")), 7000, []byte(":1\r\n"))
	return append(buf, recordEnd, 2 /* keys */, 1 /* tokens */)
}

// The valid records, which the next test damages, restore to the expected state.
func TestRestoreRecords(t *testing.T) {
	s := New(0)
	if err := s.Restore(snapshotOfRecords(t, validRecords())); err != nil {
		t.Fatal(err)
	}
	if s.Size(2) != 2 || s.Expires(2) != 2 || s.Tokens.Len() != 1 || s.Now != 1000 {
		t.Errorf("restored %d keys, %d expires, %d tokens at %d", s.Size(2), s.Expires(2), s.Tokens.Len(), s.Now)
	}
	if got := s.Lookup(2, []byte("t")).Val.Encoding(); got != "raw" {
		t.Errorf("encoding %s", got)
	}
}

// TestRestoreRefusesInvalidRecords restores invalid records that have valid checksums. Each case is
// a list of records. An end record has the numbers of keys and tokens.
func TestRestoreRefusesInvalidRecords(t *testing.T) {
	good := validRecords()
	end := good[len(good)-3:]
	key := keyRecord(nil, "n", &value.Number{}, 3, 0)
	header := appendHeader(nil, 1000, 9)
	for name, list := range map[string][][]byte{
		"no header":         {good[len(header):]},
		"two headers":       {header, good},
		"after the end":     {good, end},
		"key twice":         {header, key, key, {recordEnd, 2, 0}},
		"wrong count":       {header, key, {recordEnd, 2, 0}},
		"database 16":       {header, {recordDB, 16}},
		"unknown record":    {header, {'?'}},
		"unknown kind":      {header, {recordKey, 200, 1, 'a', 0, 1, 0}},
		"future version":    {header, keyRecord(nil, "n", &value.Number{}, 10, 0), {recordEnd, 1, 0}},
		"empty hash":        {header, hashRecord(0, 0), {recordEnd, 1, 0}},
		"field twice":       {header, hashRecord(0, 2, 1, 'f', 0, 1, 'f', 0), {recordEnd, 1, 0}},
		"hash cut short":    {header, hashRecord(0, 200, 1, 'f', 0), {recordEnd, 1, 0}},
		"unknown hash form": {header, hashRecord(2, 1, 1, 'f', 0), {recordEnd, 1, 0}},
		"truncated":         {good[:len(good)-1]},
	} {
		if err := New(0).Restore(snapshotOfRecords(t, bytes.Join(list, nil))); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// FuzzRecords restores arbitrary records that have a valid checksum. A state that is accepted must
// survive another snapshot.
func FuzzRecords(f *testing.F) {
	f.Add(validRecords())
	header := appendHeader(nil, 1000, 9)
	for _, large := range []byte{0, 1} {
		f.Add(bytes.Join([][]byte{header, hashRecord(large, 2, 1, 'f', 1, 'v', 1, 'g', 0), {recordEnd, 1, 0}}, nil))
	}
	for _, v := range []value.Value{value.NewList(), value.NewSet(), value.NewSortedSet()} {
		for i := range 3 {
			v.AddElement([]byte{'1' + byte(i)}, []byte("2.5"))
		}
		f.Add(bytes.Join([][]byte{header, keyRecord(nil, "k", v, 3, 0), appendScript(nil, []byte("return 1")), {recordEnd, 1, 0}}, nil))
		v.AddElement(bytes.Repeat([]byte{'x'}, 70), []byte("-1"))
		f.Add(bytes.Join([][]byte{header, keyRecord(nil, "k", v, 3, 0), {recordEnd, 1, 0}}, nil))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s := New(0)
		if s.Restore(snapshotOfRecords(t, data)) != nil {
			return
		}
		before := s.Digest()
		var buf bytes.Buffer
		snap := s.Snapshot()
		defer snap.Close()
		if _, err := snap.WriteTo(&buf); err != nil {
			t.Fatal(err)
		}
		restored := New(0)
		if err := restored.Restore(&buf); err != nil {
			t.Fatal(err)
		}
		if restored.Digest() != before {
			t.Error("the state changes in a second snapshot and restore")
		}
	})
}
