//go:build e2e

package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

// The tests in this file need a file system that allocates space in advance and punches holes, such as ext4,
// XFS or tmpfs.

// A full disk takes entries until the last segment is nearly used up, and never begins another one.
func TestFullDiskUsesTheLastSegment(t *testing.T) {
	const segmentBytes, entryBytes = 1 << 20, 10_000
	dir := t.TempDir()
	open := func() *Store { return openSized(t, dir, WAL, segmentBytes) }
	data := strings.Repeat("\x00", entryBytes) // zeros must not pass for unused space
	s := open()
	if s.Logs.LastSegment().Room == 0 {
		must(t, s.Close())
		t.Fatal("this file system does not allocate segments in advance: set TMPDIR to one that does")
	}
	next := uint64(1)
	for ; next <= 3*segmentBytes/2/entryBytes; next++ {
		must(t, s.Logs.StoreLogs(entries(next, next, data)))
	}
	before := s.Logs.LastSegment()
	must(t, s.Close())

	s = open()
	defer func() { must(t, s.Close()) }()
	if got := s.Logs.LastSegment(); got != before || got.Earlier != 1 || got.Room < 20*entryBytes {
		t.Fatalf("the last segment is %+v after a restart, and was %+v", got, before)
	}
	s.Logs.Full = func() bool { return true }
	var err error
	for ; err == nil && next < 1000; next++ {
		err = s.Logs.StoreLogs(entries(next, next, data))
	}
	if got := s.Logs.LastSegment(); !errors.Is(err, ErrFull) || got.First != before.First || got.Room > 2*entryBytes {
		t.Errorf("the last segment is %+v after the error %v", got, err)
	}
}

// The end of the log is truncated each time a leader is killed and restarted.
func TestTruncatedSegmentsFreeTheirSpace(t *testing.T) {
	const rounds, segmentBytes = 6, 4 << 20
	dir := t.TempDir()
	for i := range uint64(rounds) {
		s := openSized(t, dir, WAL, segmentBytes)
		from := i*20 + 1
		must(t, s.Logs.StoreLogs(entries(from, from+39, "entry")))
		must(t, s.Logs.DeleteRange(from+20, from+39))
		must(t, s.Close())
	}
	s := openSized(t, dir, WAL, segmentBytes)
	expectEntries(t, s, 1, rounds*20, "entry")
	must(t, s.Close())
	var files int
	var used int64
	paths, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		var st unix.Stat_t
		must(t, unix.Stat(path, &st))
		files++
		used += st.Blocks * 512
	}
	if files != rounds+1 || used > segmentBytes*3/2 {
		t.Errorf("%d files use %d bytes, want %d files of which one has all its space", files, used, rounds+1)
	}
}

func TestOpenWithoutPermission(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0))
	result := make(chan error)
	go func() {
		// Root may open everything, so this thread accesses files as another user. For other users the call has
		// no effect. The thread is never unlocked, so it ends with the goroutine.
		const nobody = 65534
		runtime.LockOSThread()
		_ = unix.Setfsuid(nobody)
		s, err := Open(dir, WAL, hclog.NewNullLogger())
		if err == nil {
			err = s.Close()
		}
		result <- err
	}()
	if err := <-result; !errors.Is(err, ErrNoAccess) {
		t.Errorf("error %v, want %v", err, ErrNoAccess)
	}
}
