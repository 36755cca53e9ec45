package logstore

import (
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// A full disk takes entries until the last segment is nearly used up, and never begins another one.
func TestFullDiskUsesTheLastSegment(t *testing.T) {
	const segmentBytes, entryBytes = 1 << 20, 10_000
	dir := t.TempDir()
	open := func() *Store {
		s, err := OpenSized(dir, WAL, hclog.NewNullLogger(), segmentBytes)
		must(t, err)
		return s
	}
	data := strings.Repeat("\x00", entryBytes) // zeros must not pass for unused space
	s := open()
	if s.Logs.LastSegment().Room == 0 {
		must(t, s.Close())
		t.Skip("this file system does not allocate segments in advance")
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
