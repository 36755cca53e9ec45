package keyspace

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"runtime"
	"testing"

	"pingd/kv/engine/value"
)

// largeHash returns a hash of about size bytes.
func largeHash(size int) *value.Hash {
	h := value.NewHash()
	for i := 0; h.Size() < size; i++ {
		h.Set(fmt.Append(nil, "field", i), bytes.Repeat([]byte{byte(i)}, 1000))
	}
	return h
}

// TestLargeValuesAreStoredAsOneBlock pins the format: a large value is one block, preceded by its
// length and checksum, as earlier releases write and read it.
func TestLargeValuesAreStoredAsOneBlock(t *testing.T) {
	s := New(0)
	s.Create(0, []byte("small"), value.NewString([]byte("x")))
	s.Create(1, []byte("hash"), largeHash(largeBlock+1000))
	s.Create(2, []byte("text"), value.NewString(bytes.Repeat([]byte("0123456789abcdef"), largeBlock/16)))
	var out bytes.Buffer
	snap := s.Snapshot()
	defer snap.Close()
	if _, err := snap.WriteTo(&out); err != nil {
		t.Fatal(err)
	}
	foundHash := false
	for r := bytes.NewReader(out.Bytes()[len(snapshotMagic):]); r.Len() > 0; {
		blocks := blockReader{r: r}
		d, err := blocks.next()
		if err != nil {
			t.Fatal(err)
		}
		body := d.B
		if blocks.digest != nil { // a large block, which is verified only after all of it has been read
			body = d.Take(uint64(largeBlock)) // the block starts with the value's record
			d.Take(uint64(len(d.B)))
			for d.More() && !d.Bad {
				d.Byte()
			}
		}
		if err := blocks.finishBlock(d); blocks.digest != nil && err != nil {
			t.Fatal(err)
		}
		foundHash = foundHash || bytes.HasPrefix(body, append([]byte{recordKey, byte(value.KindHash), byte(len("hash"))}, "hash"...))
	}
	if !foundHash {
		t.Error("no block begins with the large hash")
	}
	restored := New(0)
	if err := restored.Restore(bytes.NewReader(out.Bytes())); err != nil {
		t.Fatal(err)
	}
	if restored.Digest() != s.Digest() {
		t.Error("the restored state differs")
	}
	for _, at := range []int{out.Len() / 4, out.Len() / 2, out.Len() - 100} {
		damaged := bytes.Clone(out.Bytes())
		damaged[at] ^= 1
		if err := restored.Restore(bytes.NewReader(damaged)); !errors.Is(err, ErrSnapshotCorrupt) {
			t.Errorf("a bit at %d of %d flipped: %v", at, out.Len(), err)
		}
		if err := restored.Restore(bytes.NewReader(out.Bytes()[:at])); !errors.Is(err, ErrSnapshotCorrupt) {
			t.Errorf("cut at %d of %d: %v", at, out.Len(), err)
		}
	}
}

// A large value is written as it is encoded. Writing a snapshot must not allocate a buffer of the
// value's size.
func TestLargeValuesNeedNoMemoryToWrite(t *testing.T) {
	s := New(0)
	s.Create(0, []byte("hash"), largeHash(16<<20))
	snap := s.Snapshot()
	defer snap.Close()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err := snap.WriteTo(io.Discard); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 1<<20 {
		t.Errorf("a value of 16 MiB took %d bytes to write", n)
	}
}
