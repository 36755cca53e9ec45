package logstore

import (
	"bytes"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"
)

// countedReads counts the reads of all files.
type countedReads struct {
	types.VFS
	reads atomic.Int64
}

type countedFile struct {
	types.WritableFile
	reads *atomic.Int64
}

func (f countedFile) ReadAt(p []byte, at int64) (int, error) {
	f.reads.Add(1)
	return f.WritableFile.ReadAt(p, at)
}

func (c *countedReads) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := c.VFS.OpenWriter(dir, name)
	return countedFile{f, &c.reads}, err
}

func (c *countedReads) OpenReader(dir, name string) (types.ReadableFile, error) {
	f, err := c.VFS.OpenReader(dir, name)
	return countedReader{f, &c.reads}, err
}

type countedReader struct {
	types.ReadableFile
	reads *atomic.Int64
}

func (f countedReader) ReadAt(p []byte, at int64) (int, error) {
	f.reads.Add(1)
	return f.ReadableFile.ReadAt(p, at)
}

// content returns the data of an entry. Some entries are about as large as the buffer with which
// segments are read.
func content(index uint64) []byte {
	r := rand.New(rand.NewPCG(index, 1))
	size := r.IntN(300)
	if r.IntN(50) == 0 {
		size = 64<<10 - 40 + r.IntN(80)
	}
	b := make([]byte, size+1)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

// Entries are read while others are appended, as a leader does for a follower that catches up, and
// from the beginning when the node starts.
func TestEntriesAreReadWhileOthersAreAppended(t *testing.T) {
	const last = 1500
	dir := t.TempDir()
	files := &countedReads{VFS: fs.New()}
	open := func() raft.LogStore {
		t.Helper()
		w, err := OpenSegments(dir, files, &metadb.BoltMetaDB{}, 1<<20, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = w.Close() })
		return w
	}
	w := open()
	check := func(index uint64) {
		var e raft.Log
		if err := w.GetLog(index, &e); err != nil || e.Index != index || !bytes.Equal(e.Data, content(index)) {
			t.Errorf("entry %d: index %d, %d bytes: %v", index, e.Index, len(e.Data), err)
		}
	}
	var wg sync.WaitGroup
	// There are two readers. Each receives the last index after every write, and reads up to it.
	written := []chan uint64{make(chan uint64, last), make(chan uint64, last)}
	for seed, grown := range written {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(seed), 2))
			at := uint64(0)
			for end := range grown {
				for ; at < end; at++ {
					check(at + 1)
				}
				if r.IntN(10) == 0 {
					check(1 + r.Uint64N(end))
				}
			}
		})
	}
	for index := uint64(1); index <= last; {
		var batch []*raft.Log
		for range min(1+index%5, last+1-index) {
			batch = append(batch, &raft.Log{Index: index, Term: 1, Data: content(index)})
			index++
		}
		if err := w.StoreLogs(batch); err != nil {
			t.Fatal(err)
		}
		for _, grown := range written {
			grown <- index - 1
		}
	}
	for _, grown := range written {
		close(grown)
	}
	wg.Wait()

	if err := w.(io.Closer).Close(); err != nil {
		t.Fatal(err)
	}
	files.reads.Store(0)
	w = open()
	for index := range uint64(last) {
		check(index + 1)
	}
	if n := files.reads.Load(); n > last/4 {
		t.Errorf("%d reads for %d entries", n, last)
	}
}
