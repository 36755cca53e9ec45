package logstore

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// slowLog is a log whose writes wait for the test.
type slowLog struct {
	*raft.InmemStore
	writes chan error // the result of each write
}

func (l *slowLog) StoreLogs(list []*raft.Log) error {
	if err := <-l.writes; err != nil {
		return err
	}
	return l.InmemStore.StoreLogs(list)
}

// aheadStore returns the store of a leader, with two entries on the disk, and a third one
// that is being written.
func aheadStore(t *testing.T) (*Store, *slowLog) {
	t.Helper()
	disk := &slowLog{raft.NewInmemStore(), make(chan error, 1)}
	s := NewStore("test", Parts{Logs: disk, Stable: raft.NewInmemStore(), Snapshots: raft.NewInmemSnapshotStore()})
	disk.writes <- nil
	must(t, s.Logs.StoreLogs(entries(1, 2, "e")))
	s.Logs.SyncInBackground = func() bool { return true }
	must(t, s.Logs.StoreLogs(entries(3, 3, "e")))
	synctest.Wait()
	return s, disk
}

// A leader's entries can be read while they are still being written. OnDisk advances with each
// completed write: from entry 2 to entry 3, and then to entry 5.
func TestLeaderSyncsWhileSending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, disk := aheadStore(t)
		must(t, s.Logs.StoreLogs(entries(4, 5, "e")))
		expectEntries(t, s, 1, 5, "e")
		for _, want := range []uint64{2, 3, 5} {
			last, err := s.Logs.LastIndex()
			wantOnDisk := want
			if want == 5 { // nothing is pending, so OnDisk returns its argument
				wantOnDisk = 9
			}
			if got := s.Logs.OnDisk(9); last != 5 || err != nil || got != wantOnDisk {
				t.Errorf("%d of %d entries are on the disk, want %d: %v", got, last, want, err)
			}
			must(t, s.Logs.Await(want))
			if want < 5 {
				disk.writes <- nil
				synctest.Wait()
			}
		}
		expectEntries(t, s, 1, 5, "e")
		must(t, s.Close())
	})
}

// These operations must wait until the leader's entries are on its disk.
func TestWaitsForEntriesUnderWay(t *testing.T) {
	config := []*raft.Log{{Index: 4, Term: 1, Type: raft.LogConfiguration}}
	for name, do := range map[string]func(*Store) error{
		"applying":            func(s *Store) error { return s.Logs.Await(3) },
		"a change of members": func(s *Store) error { return s.Logs.StoreLogs(config) },
		"entries of another leader": func(s *Store) error {
			s.Logs.SyncInBackground = func() bool { return false }
			return s.Logs.StoreLogs(entries(4, 4, "e"))
		},
		"truncating the end": func(s *Store) error { return s.Logs.DeleteRange(3, 3) },
		"entering a term":    func(s *Store) error { return s.Stable().SetUint64([]byte("CurrentTerm"), 2) },
		"voting":             func(s *Store) error { return s.Stable().Set([]byte("LastVoteCand"), []byte("n2")) },
		"closing the store":  func(s *Store) error { return s.Close() },
	} {
		for _, fails := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s, disk := aheadStore(t)
					done := make(chan error, 1)
					go func() { done <- do(s) }()
					synctest.Wait()
					if len(done) > 0 {
						t.Error("the operation did not wait for the pending write")
					}
					if fails {
						disk.writes <- errors.New("disk fails")
					} else {
						disk.writes <- nil
						close(disk.writes) // no later write waits
					}
					if err := <-done; (err != nil) != (fails && name != "closing the store") {
						t.Errorf("the write fails: %t; afterwards: %v", fails, err)
					}
				})
			})
		}
	}
}

// After a failed write, the contents of the disk are unknown. A later write might succeed although
// the entries before it are lost.
func TestNoWriteAfterFailedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, disk := aheadStore(t)
		disk.writes <- errors.New("disk fails")
		synctest.Wait()
		close(disk.writes) // later writes would succeed
		if err := <-s.Failed(); err == nil {
			t.Error("the failed write is not reported")
		}
		for _, leads := range []bool{true, false} {
			s.Logs.SyncInBackground = func() bool { return leads }
			if err := s.Logs.StoreLogs(entries(4, 4, "e")); err == nil {
				t.Errorf("leads %t: an entry was written after a failed write", leads)
			}
		}
		if got := s.Logs.OnDisk(4); got != 2 {
			t.Errorf("%d entries count as on the disk, want 2", got)
		}
		if err := s.Logs.Await(3); err == nil {
			t.Error("the entry whose write failed counts as on the disk")
		}
	})
}
