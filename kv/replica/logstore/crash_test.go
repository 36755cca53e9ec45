package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
)

// oneSnapshot is a snapshot store with one snapshot.
type oneSnapshot struct {
	raft.SnapshotStore
	index, term uint64
}

func (s oneSnapshot) List() ([]*raft.SnapshotMeta, error) {
	return []*raft.SnapshotMeta{{Index: s.index, Term: s.term}}, nil
}

// Raft empties the log when it installs a snapshot. The entries after the snapshot must stay,
// because the node has acknowledged them to the leader.
func TestInstalledSnapshotKeepsLaterEntries(t *testing.T) {
	cases := []struct {
		name        string
		index, term uint64 // the snapshot's last entry; the log has entries 1 to 9 of term 1
		first, last uint64 // the entries that remain; 0 if there are none
	}{
		{"the snapshot ends within the log", 5, 1, 6, 9},
		{"it ends where the log does", 9, 1, 0, 0},
		{"it is ahead of the log", 20, 2, 0, 0},
		{"the log contradicts it", 5, 2, 0, 0},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			logs := raft.NewInmemStore()
			s := NewStore("dir", Parts{Logs: logs, Stable: logs, Snapshots: oneSnapshot{index: c.index, term: c.term}})
			list := entries(1, 9, "x")
			for _, e := range list {
				e.Term = 1
			}
			must(t, s.Logs.StoreLogs(list))
			must(t, s.Logs.DeleteRange(1, 9))
			first, _ := s.Logs.FirstIndex()
			last, _ := s.Logs.LastIndex()
			if first != c.first || last != c.last {
				t.Fatalf("entries %d to %d remain, want %d to %d", first, last, c.first, c.last)
			}
		})
	}
}

func TestFullDiskAcceptsChangeOfMembers(t *testing.T) {
	s := open(t, t.TempDir(), Bolt)
	defer s.Close()
	s.Logs.Full = func() bool { return true }
	e := entries(1, 1, "x")
	if err := s.Logs.StoreLogs(e); err == nil {
		t.Fatal("a command was written to a full disk")
	}
	// The leader would apply a change of members even if it could not store it.
	e = entries(1, 1, "x")
	e[0].Type = raft.LogConfiguration
	must(t, s.Logs.StoreLogs(e))
}

// logWithRoom is a log whose last segment has a fixed number of unused bytes.
type logWithRoom struct {
	raft.LogStore
	room int64
}

func (l logWithRoom) LastSegment() LastSegment { return LastSegment{Room: l.room} }

func TestFullDiskAcceptsEntriesThatFitTheLastSegment(t *testing.T) {
	logs := raft.NewInmemStore()
	s := NewStore("dir", Parts{Logs: logs, Stable: logs, Snapshots: raft.NewInmemSnapshotStore()})
	s.Logs.LogStore, s.Logs.Full = logWithRoom{s.Logs.LogStore, 1000}, func() bool { return true }
	must(t, s.Logs.StoreLogs(entries(1, 1, strings.Repeat("x", 500))))
	if err := s.Logs.StoreLogs(entries(2, 3, strings.Repeat("x", 500))); !errors.Is(err, ErrFull) {
		t.Errorf("entries that do not fit: %v", err)
	}
}

// countedFiles counts written and synced bytes.
type countedFiles struct {
	types.VFS
	wrote, synced map[string]int
}

func (f countedFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	w, err := f.VFS.OpenWriter(dir, name)
	return countedWriter{w, f, name}, err
}

type countedWriter struct {
	types.WritableFile
	f    countedFiles
	name string
}

func (c countedWriter) WriteAt(b []byte, at int64) (int, error) {
	c.f.wrote[c.name] += len(b)
	return c.WritableFile.WriteAt(b, at)
}

func (c countedWriter) Sync() error {
	c.f.synced[c.name] = c.f.wrote[c.name]
	return c.WritableFile.Sync()
}

// If a process was killed between a write and its sync, or the sync failed, the next
// process reads data that may not be on the disk. It has to write that again first.
func TestUnsyncedSegmentIsWrittenAgain(t *testing.T) {
	dir := t.TempDir()
	const segmentBytes = 4 << 20
	s := openSized(t, dir, WAL, segmentBytes)
	must(t, s.Logs.StoreLogs(entries(1, 50, strings.Repeat("x", 10_000))))
	must(t, s.Close())
	list, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	must(t, err)
	if len(list) != 1 {
		t.Fatalf("segments = %v, want one", list)
	}
	before, err := os.ReadFile(list[0])
	must(t, err)
	name := filepath.Base(list[0])
	f := countedFiles{VFS: fs.New(), wrote: map[string]int{}, synced: map[string]int{}}
	must(t, rewriteSegment(f, filepath.Join(dir, "wal"), types.SegmentInfo{BaseIndex: 1, Codec: wal.CodecBinaryV1}))
	if n := f.synced[name]; n < 500_000 || n > 1_000_000 {
		t.Fatalf("%d bytes were written again and synced, of 500 kB in a file of 4 MiB", n)
	}
	after, err := os.ReadFile(list[0])
	must(t, err)
	if string(before) != string(after) {
		t.Fatal("the file changed")
	}
	s = openSized(t, dir, WAL, segmentBytes)
	defer s.Close()
	if last, err := s.Logs.LastIndex(); last != 50 || err != nil {
		t.Fatal(last, err)
	}
}

// memoryIndex is the index of a log in memory. Its writes can fail.
type memoryIndex struct {
	types.MetaStore
	state  types.PersistentState
	broken bool
}

func (n *memoryIndex) Load(string) (types.PersistentState, error) {
	s := n.state
	s.Segments = slices.Clone(s.Segments)
	return s, nil
}

func (n *memoryIndex) CommitState(s types.PersistentState) error {
	if n.broken {
		return errors.New("the power is off")
	}
	s.Segments = slices.Clone(s.Segments)
	n.state = s
	return nil
}

func (n *memoryIndex) Close() error { return nil }

// The power fails after a segment was filled and sealed, but before the index has recorded the seal
// and the next segment.
func TestSegmentSealedInCrash(t *testing.T) {
	dir, index := t.TempDir(), &memoryIndex{}
	w, err := OpenSegments(dir, fs.New(), index, 64<<10, hclog.NewNullLogger())
	must(t, err)
	must(t, w.StoreLogs(entries(1, 5, "x")))
	// Entry 6 is larger than a segment, so it seals the first one, but the index cannot record
	// that.
	index.broken = true
	must(t, w.StoreLogs(entries(6, 6, strings.Repeat("x", 70_000))))
	must(t, w.Close())
	index.broken = false
	// Restart twice. Each time, the log must accept an entry and return all entries.
	for range 2 {
		w, err = OpenSegments(dir, fs.New(), index, 64<<10, hclog.NewNullLogger())
		must(t, err)
		last, err := w.LastIndex()
		must(t, err)
		must(t, w.StoreLogs(entries(last+1, last+1, "y")))
		var e raft.Log
		for i := uint64(1); i <= last+1; i++ {
			must(t, w.GetLog(i, &e))
		}
		must(t, w.Close())
	}
	if last := len(index.state.Segments); last != 2 {
		t.Fatalf("%d segments, want 2", last)
	}
}

// The entry that fills a segment is truncated at once, as a deposed leader's entry may be, while
// the next segment is being created.
func TestTruncationOfEntryThatFilledASegment(t *testing.T) {
	for k := uint64(20); k < 35; k++ { // one of them fills the first segment
		dir := t.TempDir()
		s, err := OpenSized(dir, WAL, hclog.NewNullLogger(), 4096)
		must(t, err)
		for i := uint64(1); i <= k; i++ {
			must(t, s.Logs.StoreLogs(entries(i, i, strings.Repeat("x", 100))))
		}
		must(t, s.Logs.DeleteRange(k, k))
		must(t, s.Logs.StoreLogs(entries(k, k, "another")))
		must(t, s.Close())
		s, err = OpenSized(dir, WAL, hclog.NewNullLogger(), 4096)
		must(t, err)
		var e raft.Log
		must(t, s.Logs.GetLog(k, &e))
		if !strings.HasPrefix(string(e.Data), "another") {
			t.Fatalf("entry %d is %.20q", k, e.Data)
		}
		must(t, s.Close())
	}
}
