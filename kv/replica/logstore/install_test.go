package logstore

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
)

// These tests cover a follower whose log is replaced by the leader's snapshot. The follower "f" is a
// real Raft node on the store under test (startFollower), and the test plays its leader "l".

var (
	emptyState = []byte{0x90} // an empty list, as raft.MockFSM encodes it
	twoVoters  = raft.Configuration{Servers: []raft.Server{{ID: "f", Address: "f"}, {ID: "l", Address: "l"}}}
)

// sendEntries sends the entries from first to last, all of one term, and reports whether the
// follower accepts them. previousTerm is the term of the entry before first.
func sendEntries(t *testing.T, leader *raft.InmemTransport, previousTerm, first, last, term uint64) bool {
	t.Helper()
	req := &raft.AppendEntriesRequest{RPCHeader: leaderHeader, Term: term, PrevLogEntry: first - 1, PrevLogTerm: previousTerm}
	req.Entries = entries(first, last, "x")
	for _, e := range req.Entries {
		e.Term = term
	}
	var resp raft.AppendEntriesResponse
	must(t, leader.AppendEntries("f", "f", req, &resp))
	return resp.Success
}

// sendSnapshot sends a snapshot that ends with the entry at index and term.
func sendSnapshot(t *testing.T, leader *raft.InmemTransport, index, term uint64) {
	t.Helper()
	var resp raft.InstallSnapshotResponse
	must(t, leader.InstallSnapshot("f", "f", &raft.InstallSnapshotRequest{
		RPCHeader: leaderHeader, SnapshotVersion: 1, Term: term, LastLogIndex: index, LastLogTerm: term,
		Configuration: raft.EncodeConfiguration(twoVoters), ConfigurationIndex: 1, Size: int64(len(emptyState)),
	}, &resp, bytes.NewReader(emptyState)))
	if !resp.Success {
		t.Fatal("the snapshot was refused")
	}
}

// storeSnapshot puts such a snapshot into the store, without Raft's knowledge.
func storeSnapshot(t *testing.T, s *Store, index, term uint64) {
	t.Helper()
	_, trans := raft.NewInmemTransport("f")
	sink, err := s.Snapshots.Create(1, index, term, twoVoters, 1, trans)
	must(t, err)
	_, err = sink.Write(emptyState)
	must(t, errors.Join(err, sink.Close()))
}

// forEachReplacedLog runs test for logs with entries of term 1 that a snapshot of entry 20 in term 2 replaces.
func forEachReplacedLog(t *testing.T, test func(t *testing.T, kind string, last uint64)) {
	for _, kind := range []string{WAL, Bolt} {
		for name, last := range map[string]uint64{"shorter log": 10, "longer log": 30} {
			t.Run(kind+", "+name, func(t *testing.T) { test(t, kind, last) })
		}
	}
}

// expectLogContinues sends the entries after the snapshot, and checks that the log holds nothing else.
func expectLogContinues(t *testing.T, s *Store, leader *raft.InmemTransport) {
	t.Helper()
	var e raft.Log
	if err := s.Logs.GetLog(5, &e); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("an entry that the snapshot replaces is still there: %+v, %v", e, err)
	}
	if !sendEntries(t, leader, 2, 21, 23, 2) {
		t.Fatal("the entries after the snapshot were refused")
	}
	first, err1 := s.Logs.LogStore.FirstIndex()
	last, err2 := s.Logs.LogStore.LastIndex()
	if err := errors.Join(err1, err2); err != nil || first != 21 || last != 23 {
		t.Errorf("the log has entries %d to %d, want 21 to 23; %v", first, last, err)
	}
	if err := s.Logs.GetLog(25, &e); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("entry 25: %+v, %v", e, err)
	}
}

func TestLogContinuesAfterInstalledSnapshot(t *testing.T) {
	forEachReplacedLog(t, func(t *testing.T, kind string, last uint64) {
		s := open(t, t.TempDir(), kind)
		leader := startFollower(t, s)
		sendEntries(t, leader, 0, 1, last, 1)
		sendSnapshot(t, leader, 20, 2)
		expectLogContinues(t, s, leader)
	})
}

func TestSnapshotInstalledOnFullDisk(t *testing.T) {
	forEachReplacedLog(t, func(t *testing.T, kind string, last uint64) {
		s := open(t, t.TempDir(), kind)
		var full atomic.Bool
		s.Logs.Full = full.Load
		leader := startFollower(t, s)
		sendEntries(t, leader, 0, 1, last, 1)
		full.Store(true)
		sendSnapshot(t, leader, 20, 2)
		if sendEntries(t, leader, 2, 21, 23, 2) {
			t.Error("entries were accepted although the disk is full")
		}
		full.Store(false)
		expectLogContinues(t, s, leader)
	})
}

// crashDuringInstall returns the store of a node that crashed after it had stored the leader's
// snapshot and before it had removed its log.
func crashDuringInstall(t *testing.T, kind string, last uint64) *Store {
	t.Helper()
	dir := t.TempDir()
	s := open(t, dir, kind)
	must(t, s.Logs.StoreLogs(entries(1, last, "x")))
	storeSnapshot(t, s, 3, 1)
	storeSnapshot(t, s, 20, 2)
	must(t, s.Close())
	return open(t, dir, kind)
}

func TestCrashWhileSnapshotIsInstalled(t *testing.T) {
	forEachReplacedLog(t, func(t *testing.T, kind string, last uint64) {
		s := crashDuringInstall(t, kind, last)
		// With the older snapshot and no log, the node would forget entries that it has acknowledged.
		if list, err := s.Snapshots.List(); err != nil || len(list) != 1 || list[0].Index != 20 {
			t.Errorf("Raft may start from %d snapshots; %v", len(list), err)
		}
		expectLogContinues(t, s, startFollower(t, s))
	})
}

// A snapshot that was stored and could not be restored must not confirm a log that ends before it.
func TestUnrestoredSnapshotConfirmsNoEntry(t *testing.T) {
	s := open(t, t.TempDir(), WAL)
	leader := startFollower(t, s)
	sendEntries(t, leader, 0, 1, 10, 1)
	storeSnapshot(t, s, 20, 2)
	if sendEntries(t, leader, 2, 21, 20, 2) { // no entries, only the question whether the follower has entry 20
		t.Error("the follower confirms entry 20")
	}
}

func TestLogRefusesGap(t *testing.T) {
	for _, kind := range []string{WAL, Bolt} {
		s := open(t, t.TempDir(), kind)
		must(t, s.Logs.StoreLogs(entries(1, 3, "x")))
		if err := s.Logs.StoreLogs(entries(5, 6, "x")); err == nil || len(s.Failed()) == 0 {
			t.Errorf("%s: entry 5 after entry 3 does not stop the node: %v", kind, err)
		}
		must(t, s.Close())
	}
}

// If the append after a truncation fails, Raft believes that the truncated entries are still there.
func TestDamagedEntryAfterTruncationEndsNode(t *testing.T) {
	s := open(t, t.TempDir(), WAL)
	defer s.Close()
	must(t, s.Logs.StoreLogs(entries(1, 9, "x")))
	damaged := entries(5, 5, "y")
	must(t, addOrVerifyChecksum(damaged[0]))
	damaged[0].Data[0]++
	must(t, s.Logs.DeleteRange(5, 9))
	if err := s.Logs.StoreLogs(damaged); err == nil || len(s.Failed()) == 0 {
		t.Errorf("the damaged entry does not stop the node: %v", err)
	}
}
