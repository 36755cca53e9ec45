package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.uber.org/goleak"
	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// open opens a store with small segments, because opening reads the complete last segment.
func open(t *testing.T, dir, kind string) *Store {
	t.Helper()
	return openSized(t, dir, kind, smallSegment)
}

func openSized(t *testing.T, dir, kind string, segmentBytes int) *Store {
	t.Helper()
	s, err := OpenSized(dir, kind, hclog.NewNullLogger(), segmentBytes)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// entries returns entries of term 1 whose contents are data and their index.
func entries(from, to uint64, data string) []*raft.Log {
	var list []*raft.Log
	for i := from; i <= to; i++ {
		list = append(list, &raft.Log{Index: i, Term: 1, Data: fmt.Appendf(nil, "%s %d", data, i)})
	}
	return list
}

// expectEntries checks that the log holds what entries(from, to, data) returns.
func expectEntries(t *testing.T, s *Store, from, to uint64, data string) {
	t.Helper()
	for i := from; i <= to; i++ {
		var e raft.Log
		if err := s.Logs.GetLog(i, &e); err != nil {
			t.Fatalf("entry %d: %v", i, err)
		}
		if want := fmt.Sprintf("%s %d", data, i); string(e.Data) != want {
			t.Fatalf("entry %d holds %q, want %q", i, e.Data, want)
		}
	}
}

// A log that is truncated at both ends and extended again keeps the right entries, with a restart
// after every step.
func TestReopenTruncatedLog(t *testing.T) {
	for _, kind := range []string{WAL, Bolt} {
		t.Run(kind, func(t *testing.T) {
			dir := t.TempDir()
			s := open(t, dir, kind)
			steps := []func(){
				func() { must(t, s.Logs.StoreLogs(entries(1, 20, "old"))) },
				func() { must(t, s.Logs.DeleteRange(11, 20)) },
				func() { must(t, s.Logs.StoreLogs(entries(11, 30, "new"))) },
				func() { must(t, s.Logs.DeleteRange(25, 30)) },
				func() { takeSnapshot(t, s, 10, "state"); must(t, s.Logs.DeleteRange(1, 5)) },
				func() { must(t, s.Logs.StoreLogs(entries(25, 40, "newest"))) },
			}
			for _, step := range steps {
				step()
				must(t, s.Close())
				s = open(t, dir, kind)
			}
			expectEntries(t, s, 6, 10, "old")
			expectEntries(t, s, 11, 24, "new")
			expectEntries(t, s, 25, 40, "newest")
			last, err := s.Logs.LastIndex()
			first, err2 := s.Logs.FirstIndex()
			if last != 40 || first != 6 || err != nil || err2 != nil {
				t.Fatalf("log from %d to %d: %v, %v", first, last, err, err2)
			}
			must(t, s.Close())
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOpenErrors(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(file, nil, 0o600))
	used := t.TempDir()
	s := open(t, used, WAL)
	defer s.Close()
	bolted := t.TempDir()
	must(t, open(t, bolted, Bolt).Close())
	cases := []struct {
		name, dir, kind string
		want            error // nil accepts any error
	}{
		{"in use", used, WAL, ErrInUse},
		{"a file", file, WAL, ErrNotADir},
		{"below a file", filepath.Join(file, "x"), WAL, ErrNotADir},
		{"another kind", bolted, WAL, nil},
		{"unknown kind", t.TempDir(), "paper", nil},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s, err := Open(c.dir, c.kind, hclog.NewNullLogger())
			if err == nil {
				t.Fatal("opened", s.Close())
			}
			if c.want != nil && !errors.Is(err, c.want) {
				t.Fatalf("error %v, want %v", err, c.want)
			}
			t.Log(err)
		})
	}
}

// Root may open every directory, so this test passes the kernel's error to dirError directly.
func TestPermissionErrorHasHint(t *testing.T) {
	dir := t.TempDir()
	err := dirError(dir, &os.PathError{Op: "open", Path: dir, Err: unix.EACCES})
	if !errors.Is(err, ErrNoAccess) || !strings.Contains(err.Error(), "hint: as root: chown -R") {
		t.Errorf("error %v", err)
	}
}

// A fact, which is a named value about the node, and the random ID of the directory (Instance)
// survive a restart.
func TestFactsAndInstance(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, WAL)
	var got []string
	if found, err := s.Fact("names", &got); found || err != nil {
		t.Fatal(found, err)
	}
	must(t, s.SetFact("names", []string{"a", "b"}))
	id, err := s.Instance()
	must(t, err)
	must(t, s.Close())
	s = open(t, dir, WAL)
	defer s.Close()
	if found, err := s.Fact("names", &got); !found || err != nil || len(got) != 2 {
		t.Fatal(found, err, got)
	}
	if again, err := s.Instance(); err != nil || again != id || id == "" {
		t.Fatal(again, id, err)
	}
}

// brokenLog is a log store on a failed disk.
type brokenLog struct{ raft.LogStore }

func (brokenLog) StoreLogs([]*raft.Log) error { return errors.New("input/output error") }

// A failed write is reported on Store.Failed, and counts neither as a sync nor as growth of the
// log. Only the first write counts: three entries of three bytes each, such as "x 1".
func TestFailedWriteIsReported(t *testing.T) {
	s := open(t, t.TempDir(), WAL)
	defer s.Close()
	synced := 0
	s.OnSync(func(time.Duration) { synced++ })
	must(t, s.Logs.StoreLogs(entries(1, 3, "x")))
	s.Logs.LogStore = brokenLog{s.Logs.LogStore}
	if err := s.Logs.StoreLog(entries(4, 4, "x")[0]); err == nil {
		t.Fatal("no error")
	}
	if err := <-s.Failed(); err == nil {
		t.Fatal("no failure reported")
	}
	if synced != 1 || s.WriteDuration() != 0 {
		t.Fatalf("%d syncs, current write takes %v; want 1 and 0", synced, s.WriteDuration())
	}
	if bytes, n := s.Logs.Growth(); n != 3 || bytes != 9 {
		t.Fatalf("Growth = %d bytes, %d entries; want 9, 3", bytes, n)
	}
	s.Logs.SubtractGrowth(9, 3)
	if bytes, n := s.Logs.Growth(); n != 0 || bytes != 0 {
		t.Fatalf("Growth = %d bytes, %d entries; want 0, 0", bytes, n)
	}
}
