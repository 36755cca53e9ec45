package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// takeSnapshot takes a snapshot with text as its state.
func takeSnapshot(t testing.TB, s *Store, index uint64, text string) {
	t.Helper()
	_, trans := raft.NewInmemTransport("a:1")
	defer trans.Close()
	servers := []raft.Server{{ID: "n1", Address: "a:1"}, {ID: "n2", Address: "b:1"}}
	sink, err := s.Snapshots.Create(1, index, 1, raft.Configuration{Servers: servers}, 1, trans)
	if err == nil {
		_, err = io.WriteString(sink, text)
	}
	if err == nil {
		err = sink.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// smallSegment is a segment size that makes opening fast, because each open reads the complete last
// segment.
const smallSegment = 1 << 20

// populate fills a directory with everything that a node stores: facts, term and vote,
// a log that was truncated at both ends, and two snapshots.
// The log ends up with the entries 31 to 95, and the snapshots end at the entries 40 and 80.
func populate(t testing.TB, dir, kind string) {
	t.Helper()
	s, err := OpenSized(dir, kind, hclog.NewNullLogger(), smallSegment)
	if err != nil {
		t.Fatal(err)
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(s.SetFact("cluster", map[string]string{"id": "c"}))
	_, err = s.Instance()
	check(err)
	check(s.Stable().SetUint64([]byte("CurrentTerm"), 7))
	check(s.Stable().SetUint64([]byte("LastVoteTerm"), 7))
	check(s.Stable().Set([]byte("LastVoteCand"), []byte("10.0.0.1:16379")))
	check(s.Logs.StoreLogs(entries(1, 60, "first")))
	takeSnapshot(t, s, 40, strings.Repeat("old state ", 100))
	check(s.Logs.DeleteRange(51, 60))
	check(s.Logs.StoreLogs(entries(51, 90, "second")))
	takeSnapshot(t, s, 80, strings.Repeat("new state ", 100))
	check(s.Logs.DeleteRange(1, 30))
	check(s.Logs.StoreLogs(entries(91, 95, "third")))
	check(s.Close())
}

// describeDir opens a directory and describes its contents.
func describeDir(dir, kind string) (text string, err error) {
	s, err := OpenSized(dir, kind, hclog.NewNullLogger(), smallSegment)
	if err != nil {
		return "", err
	}
	defer s.Close()
	var b strings.Builder
	var fact any
	for _, name := range []string{"cluster", "instance", "log-store"} {
		if _, err := s.Fact(name, &fact); err != nil {
			return "", err
		}
		fmt.Fprintln(&b, name, fact)
	}
	term, err1 := s.Stable().GetUint64([]byte("CurrentTerm"))
	voted, err2 := s.Stable().GetUint64([]byte("LastVoteTerm"))
	vote, err3 := s.Stable().Get([]byte("LastVoteCand"))
	first, err4 := s.Logs.FirstIndex()
	last, err5 := s.Logs.LastIndex()
	list, err6 := s.Snapshots.List()
	if err := errors.Join(err1, err2, err3, err4, err5, err6); err != nil {
		return "", err
	}
	fmt.Fprintln(&b, term, voted, string(vote), first, last)
	for i := first; i <= last && i > 0; i++ {
		var e raft.Log
		if err := s.Logs.GetLog(i, &e); err != nil {
			return "", err
		}
		fmt.Fprintln(&b, e.Index, e.Term, e.Type, string(e.Data))
	}
	if len(list) > 0 {
		meta, rc, err := s.Snapshots.Open(list[0].ID)
		if err != nil {
			return "", err
		}
		defer rc.Close()
		state, err := io.ReadAll(rc)
		if err != nil || int64(len(state)) != meta.Size {
			return "", fmt.Errorf("snapshot of %d bytes, but its metadata says %d: %w", len(state), meta.Size, err)
		}
		fmt.Fprintln(&b, meta.Index, meta.Term, meta.Configuration, string(state[:9]))
	}
	return b.String(), nil
}

// withOlderSnapshot returns want with the older of the two snapshots, which is equivalent: the log
// has the entries in between.
func withOlderSnapshot(want string) string {
	return strings.Replace(strings.Replace(want, "\n80 1 {", "\n40 1 {", 1), "} new state", "} old state", 1)
}

// cloneDir copies a directory without the unwritten parts of its files.
func cloneDir(t testing.TB, from string) string {
	t.Helper()
	to := t.TempDir()
	err := filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		rel, _ := filepath.Rel(from, path)
		if err != nil || e.IsDir() {
			return errors.Join(err, os.MkdirAll(filepath.Join(to, rel), 0o700))
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		return errors.Join(os.WriteFile(filepath.Join(to, rel), writtenBytes(t, path), 0o600), os.Truncate(filepath.Join(to, rel), info.Size()))
	})
	if err != nil {
		t.Fatal(err)
	}
	return to
}

// writtenBytes returns the written part of a file.
func writtenBytes(t testing.TB, path string) []byte {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	end, err := dataEnd(f)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, end)
	if _, err := f.ReadAt(b, 0); err != nil {
		t.Fatal(err)
	}
	return bytes.TrimRight(b, "\x00")
}

// listFiles returns every file below dir except the lock.
func listFiles(t testing.TB, dir string) []string {
	t.Helper()
	var list []string
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && e.Name() != "lock" {
			list = append(list, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// flipBit flips one bit of a file. at is the offset of the byte, and bit is a mask.
func flipBit(t testing.TB, path string, at int, bit byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], int64(at)); err != nil {
		t.Fatal(err)
	}
	b[0] ^= bit
	if _, err := f.WriteAt(b[:], int64(at)); err != nil {
		t.Fatal(err)
	}
}

// TestFlippedBits flips bits at many places of every file. Each time the directory is
// refused with ErrDamaged, or its contents are unchanged.
func TestFlippedBits(t *testing.T) {
	if testing.Short() {
		t.Skip("computes for long in one goroutine")
	}
	t.Parallel()
	for _, kind := range []string{WAL, Bolt} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			populate(t, dir, kind)
			want, err := describeDir(cloneDir(t, dir), kind)
			if err != nil {
				t.Fatal(err)
			}
			r := rand.New(rand.NewPCG(11, 12))
			logger := hclog.NewNullLogger()
			flips, opens := testkit.Cases(30, 200), testkit.Cases(2, 8)
			for _, path := range listFiles(t, dir) {
				used := len(writtenBytes(t, path))
				found, harmless := 0, 0
				for range flips {
					at, bit := r.IntN(used), byte(1)<<r.IntN(8)
					if r.IntN(2) == 0 { // the page headers
						at = min(at/4096*4096+r.IntN(160), used-1)
					}
					flipBit(t, path, at, bit)
					_, err := inspect(dir, logger, false /* all snapshots */)
					switch {
					case errors.Is(err, ErrDamaged):
						found++
						if !strings.Contains(err.Error(), "hint: replace this node") || !strings.Contains(err.Error(), dir) {
							t.Fatalf("message without a hint: %v", err)
						}
					case err != nil:
						t.Fatalf("%s, byte %d: unexpected kind of error: %v", path, at, err)
					case harmless < opens: // opening is slow
						harmless++
						got, err := describeDir(cloneDir(t, dir), kind)
						if errors.Is(err, ErrDamaged) {
							found++
						} else if same := got == want || got == withOlderSnapshot(want); !same || err != nil {
							t.Fatalf("%s, bit %#x of byte %d: no damage found, but it holds\n%s\n(%v), want\n%s", path, bit, at, got, err, want)
						}
					}
					flipBit(t, path, at, bit)
				}
				rel, _ := filepath.Rel(dir, path)
				t.Logf("%s: %d of %d found", rel, found, flips)
				if found == 0 && !strings.HasPrefix(rel, snapshotsDir) {
					t.Errorf("%s: no flipped bit was detected", rel)
				}
			}
		})
	}
}

// TestMissingFiles: a missing file is an error, not an empty directory.
func TestMissingFiles(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{WAL, Bolt} {
		dir := t.TempDir()
		populate(t, dir, kind)
		for _, path := range listFiles(t, dir) {
			damaged := cloneDir(t, dir)
			rel, _ := filepath.Rel(dir, path)
			if err := os.Remove(filepath.Join(damaged, rel)); err != nil {
				t.Fatal(err)
			}
			_, err := describeDir(damaged, kind)
			// Each snapshot may be missing, because the log begins before the older
			// one. So may the last segment: it is synced, with its directory, before
			// its first entry is acknowledged.
			mayBeMissing := strings.HasPrefix(rel, snapshotsDir) || strings.HasPrefix(filepath.Base(rel), "00000000000000000051")
			if mayBeMissing && err == nil {
				continue
			}
			if !errors.Is(err, ErrDamaged) {
				t.Errorf("%s: without %s: %v", kind, rel, err)
			}
		}
		for _, name := range []string{walDir, snapshotsDir} {
			damaged := cloneDir(t, dir)
			if err := os.RemoveAll(filepath.Join(damaged, name)); err != nil {
				t.Fatal(err)
			}
			if _, err := describeDir(damaged, kind); !errors.Is(err, ErrDamaged) && (kind == WAL || name == snapshotsDir) {
				t.Errorf("%s: without %s: %v", kind, name, err)
			}
		}
	}
}

// A copy of a directory that was interrupted lacks the end of the log, which would look
// like a shorter log.
func TestHalfCopiedDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir, WAL)
	must(t, s.SetFact("cluster", map[string]any{"id": "c", "founders": []string{"n1"}}))
	must(t, s.Stable().SetUint64([]byte("CurrentTerm"), 2))
	must(t, s.Stable().SetUint64([]byte("LastVoteTerm"), 2))
	must(t, s.Stable().Set([]byte("LastVoteCand"), []byte("a")))
	must(t, s.Logs.StoreLogs(entries(1, 60, "x")))
	must(t, s.Logs.StoreLogs(entries(61, 90, "x")))
	must(t, s.Close())
	want, err := describeDir(dir, WAL)
	must(t, err)
	segment, _ := filepath.Glob(filepath.Join(dir, "wal/*.wal"))
	used := len(writtenBytes(t, segment[0]))
	for _, size := range []int{0, 1, 20, 32, 100, used / 2, used - 9, used - 1, used, used + 4096, smallSegment - 1} {
		half := cloneDir(t, dir)
		must(t, os.Truncate(filepath.Join(half, "wal", filepath.Base(segment[0])), int64(size)))
		got, err := describeDir(half, WAL)
		if size > used+8 {
			if err != nil || got != want {
				t.Errorf("truncated to %d bytes, which include all entries: %v", size, err)
			}
		} else if !errors.Is(err, ErrDamaged) {
			t.Errorf("%d of %d bytes: %v", size, used, err)
		}
	}
	half := cloneDir(t, dir)
	must(t, os.Remove(filepath.Join(half, "wal", filepath.Base(segment[0]))))
	if _, err := describeDir(half, WAL); !errors.Is(err, ErrDamaged) {
		t.Errorf("without the last segment: %v", err)
	}
}

// TestDamagedSnapshot: a damaged snapshot is put aside if the older one and the log
// cover it. Otherwise the directory is refused.
func TestDamagedSnapshot(t *testing.T) {
	dir := t.TempDir()
	populate(t, dir, WAL)
	// A snapshot's name begins with its term and index.
	newest, _ := filepath.Glob(filepath.Join(dir, "snapshots/1-80-*"))
	oldest, _ := filepath.Glob(filepath.Join(dir, "snapshots/1-40-*"))
	flipBit(t, filepath.Join(newest[0], "state.bin"), 300, 4)
	s := open(t, dir, WAL)
	list, err := s.Snapshots.List()
	if err != nil || len(list) != 1 || list[0].Index != 40 {
		t.Fatalf("snapshots %v, %v", list, err)
	}
	must(t, s.Close())
	if _, err := os.Stat(newest[0] + asideSuffix); err != nil {
		t.Error(err)
	}

	flipBit(t, filepath.Join(oldest[0], "state.bin"), 300, 4)
	if _, err := Open(dir, WAL, hclog.NewNullLogger()); !errors.Is(err, ErrDamaged) {
		t.Errorf("without any snapshot: %v", err)
	}
	flipBit(t, filepath.Join(oldest[0], "state.bin"), 300, 4)

	// The log ends before the damaged snapshot: the entries in between are lost.
	s = open(t, dir, WAL)
	takeSnapshot(t, s, 200, "later")
	must(t, s.Close())
	later, _ := filepath.Glob(filepath.Join(dir, "snapshots/1-200-*"))
	flipBit(t, filepath.Join(later[0], "meta.json"), 10, 1)
	if _, err := Open(dir, WAL, hclog.NewNullLogger()); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "the other files do not contain everything") {
		t.Errorf("a snapshot beyond the log: %v", err)
	}
}

// TestDataWithoutChecksumsIsUpgraded: data of an earlier version without checksums is accepted, and gets
// checksums.
func TestDataWithoutChecksumsIsUpgraded(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, Bolt)
	must(t, s.bolt.SetUint64([]byte("CurrentTerm"), 5))
	must(t, s.bolt.Set([]byte("pingd/instance"), []byte(`"abc"`)))
	must(t, s.Logs.LogStore.StoreLogs(entries(1, 3, "old")))
	must(t, s.Close())
	s = open(t, dir, Bolt)
	if term, err := s.Stable().GetUint64([]byte("CurrentTerm")); term != 5 || err != nil {
		t.Errorf("term %d, %v", term, err)
	}
	if id, err := s.Instance(); id != "abc" || err != nil {
		t.Errorf("instance %q, %v", id, err)
	}
	expectEntries(t, s, 1, 3, "old")
	must(t, s.Close())
	found, err := inspect(dir, hclog.NewNullLogger(), true /* all snapshots */)
	if err != nil || len(found.unchecksummed) > 0 {
		t.Errorf("without a checksum: %q, %v", found.unchecksummed, err)
	}
	if found.kind != Bolt || found.first != 1 || found.last != 3 {
		t.Errorf("found %+v", found)
	}
}

// Open clears a torn write.
func TestTornWriteIsCleared(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, WAL)
	must(t, s.Logs.StoreLogs(entries(1, 3, "x")))
	must(t, s.Close())
	segments, _ := filepath.Glob(filepath.Join(dir, "wal/*.wal"))
	b, err := os.ReadFile(segments[0])
	must(t, err)
	end := (len(bytes.TrimRight(b, "\x00")) + 7) &^ 7 // the end of the written data, rounded up to 8 bytes
	f, err := os.OpenFile(segments[0], os.O_RDWR, 0)
	must(t, err)
	_, err = f.WriteAt(bytes.Repeat([]byte{1, 0, 0, 0, 9, 0, 0, 0}, 300), int64(end+600)) // a write whose first sector is missing
	must(t, err)
	must(t, f.Close())
	s = open(t, dir, WAL)
	expectEntries(t, s, 1, 3, "x")
	must(t, s.Logs.StoreLogs(entries(4, 4, "x")))
	must(t, s.Close())
	b, err = os.ReadFile(segments[0])
	must(t, err)
	if rest := len(bytes.TrimRight(b, "\x00")); rest > end+200 {
		t.Errorf("nonzero bytes remain up to byte %d", rest)
	}
}

// TestEntriesAreCheckedWhenRead: damage while the store is open is reported, and the
// entry is not returned.
func TestEntriesAreCheckedWhenRead(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, WAL)
	defer s.Close()
	must(t, s.Logs.StoreLogs(entries(1, 9, "some longer text that is found again")))
	s.Logs.MarkStarted()
	segments, _ := filepath.Glob(filepath.Join(dir, "wal/*.wal"))
	b, err := os.ReadFile(segments[0])
	must(t, err)
	flipBit(t, segments[0], bytes.Index(b, []byte("again 5")), 1)
	// GetLog must not return: it terminates the goroutine (see exitGoroutine).
	done := make(chan bool)
	go func() {
		ok := false
		defer func() { done <- ok }()
		var e raft.Log
		_ = s.Logs.GetLog(5, &e)
		ok = true
	}()
	if <-done {
		t.Error("a damaged entry was read")
	}
	if err := <-s.Failed(); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "entry 5") {
		t.Errorf("reported: %v", err)
	}
	var e raft.Log
	must(t, s.Logs.GetLog(4, &e))
	// Entries from another node are verified too.
	e.Index = 10
	if err := s.Logs.StoreLog(&e); err == nil || !strings.Contains(err.Error(), "checksum of the entry") {
		t.Errorf("an entry damaged in transit: %v", err)
	}
}

// A value of the stable store is tied to its key by a checksum, which detects damage in every byte.
// Only a damaged first byte may make it look like a value of an older version, which has no
// checksum.
func TestSealedValues(t *testing.T) {
	for _, v := range [][]byte{nil, {}, []byte("v"), bytes.Repeat([]byte{1}, 40)} {
		sealed := sealValue([]byte("key"), v)
		got, old, err := openValue([]byte("key"), sealed)
		if !bytes.Equal(got, v) || old || err != nil {
			t.Errorf("%q: got %q, %v, %v", v, got, old, err)
		}
		if _, _, err := openValue([]byte("kex"), sealed); err == nil {
			t.Error("the value of another key was accepted")
		}
		for i := range sealed {
			bad := slices.Clone(sealed)
			bad[i] ^= 16
			if got, old, err := openValue([]byte("key"), bad); err == nil && (!old || i > 0) {
				t.Errorf("byte %d damaged: got %q", i, got)
			}
		}
	}
}

// Check describes a stopped node's directory without changing it, and reports damage even in an
// older snapshot.
func TestCheck(t *testing.T) {
	for _, kind := range []string{WAL, Bolt} {
		dir := t.TempDir()
		populate(t, dir, kind)
		before := fmt.Sprint(listFiles(t, dir))
		r, err := Check(dir)
		if err != nil || r.Kind != kind || r.Cluster != "c" || r.Term != 7 || r.First != 31 || r.Last != 95 || len(r.Snapshots) != 2 || r.TornWrite {
			t.Errorf("%s: %+v, %v", kind, r, err)
		}
		if after := fmt.Sprint(listFiles(t, dir)); after != before {
			t.Errorf("files before %s, after %s", before, after)
		}
		// All snapshots are read, not only the newest.
		oldest, _ := filepath.Glob(filepath.Join(dir, "snapshots/1-40-*"))
		flipBit(t, filepath.Join(oldest[0], stateFile), 300, 4)
		if _, err := Check(dir); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "the node can be started") {
			t.Errorf("%s: a damaged snapshot: %v", kind, err)
		}
		s := open(t, dir, kind)
		if _, err := Check(dir); !errors.Is(err, ErrInUse) {
			t.Errorf("%s: in use: %v", kind, err)
		}
		must(t, s.Close())
	}
	if _, err := Check(t.TempDir()); err == nil || !strings.Contains(err.Error(), "no node has stored anything") {
		t.Errorf("an empty directory: %v", err)
	}
	if _, err := Check(filepath.Join(t.TempDir(), "none")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no directory: %v", err)
	}
}

// Check finds an entry in bbolt whose contents have changed.
func TestCheckReadsEntries(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, Bolt)
	must(t, s.Logs.StoreLogs(entries(1, 3, "some text")))
	must(t, s.Close())
	path := filepath.Join(dir, boltLogFile)
	b, err := os.ReadFile(path)
	must(t, err)
	for at := 0; ; at++ { // free pages may contain copies of the entry
		i := bytes.Index(b[at:], []byte("some text 2"))
		if i < 0 {
			break
		}
		at += i
		flipBit(t, path, at, 1)
	}
	if _, err := Check(dir); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "entry 2") {
		t.Errorf("check: %v", err)
	}
	if _, err := Open(dir, Bolt, hclog.NewNullLogger()); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "entry 2") {
		t.Errorf("open: %v", err)
	}
}
