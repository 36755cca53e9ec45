package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// memLog is a log whose writes are atomic and synced, like those of bbolt.
type memLog struct {
	mu          sync.RWMutex
	first, last uint64
	logs        map[uint64]*raft.Log
}

func (l *memLog) clone() *memLog {
	return &memLog{first: l.first, last: l.last, logs: maps.Clone(l.logs)}
}

func (l *memLog) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.first, nil
}

func (l *memLog) LastIndex() (uint64, error) { l.mu.RLock(); defer l.mu.RUnlock(); return l.last, nil }

func (l *memLog) GetLog(i uint64, out *raft.Log) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	e, ok := l.logs[i]
	if !ok {
		return raft.ErrLogNotFound
	}
	*out = *e
	return nil
}

func (l *memLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l *memLog) StoreLogs(list []*raft.Log) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.logs == nil {
		l.logs = map[uint64]*raft.Log{}
	}
	for _, e := range list {
		c := *e
		c.Data, c.Extensions = bytes.Clone(e.Data), bytes.Clone(e.Extensions)
		l.logs[e.Index] = &c
		if l.first == 0 {
			l.first = e.Index
		}
		l.last = max(l.last, e.Index)
	}
	return nil
}

func (l *memLog) DeleteRange(from, to uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := from; i <= to; i++ {
		delete(l.logs, i)
	}
	if from <= l.first {
		l.first = to + 1
	}
	if to >= l.last {
		l.last = from - 1
	}
	if l.first > l.last {
		l.first, l.last = 0, 0
	}
	return nil
}

// boltLog is the log as one process sees it. While the process is alive, its writes also go to the
// machine's memLog.
type boltLog struct {
	*memLog
	m *mount // the process's view of the disk; its Commit has no effect once the process has ended
}

func (b *boltLog) StoreLogs(list []*raft.Log) error {
	return b.writeBoth(func(l *memLog) error { return l.StoreLogs(list) })
}

func (b *boltLog) DeleteRange(from, to uint64) error {
	return b.writeBoth(func(l *memLog) error { return l.DeleteRange(from, to) })
}

func (b *boltLog) writeBoth(write func(*memLog) error) error {
	if err := b.m.SyncError(); err != nil {
		return err
	}
	b.m.Commit(func() { _ = write(b.m.disk.logs) }) // a memLog returns no errors
	return write(b.memLog)
}

// snapshot is a complete snapshot.
type snapshot struct {
	meta raft.SnapshotMeta
	data []byte
}

// retainedSnapshots is how many snapshots are kept, as in logstore.
const retainedSnapshots = 2

// snapshotStore implements raft.SnapshotStore.
type snapshotStore struct {
	m          *mount
	afterDeath []*snapshot // snapshots that were taken after the process was killed; only that process sees them
}

func (s *snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &sink{store: s, snap: &snapshot{meta: raft.SnapshotMeta{
		Version: v, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term,
		Configuration: conf.Clone(), ConfigurationIndex: confIndex,
	}}}, nil
}

func (s *snapshotStore) list() (all []*snapshot) {
	s.m.disk.Locked(func() { all = slices.Concat(s.afterDeath, s.m.disk.snaps) })
	return all
}

func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	var list []*raft.SnapshotMeta
	for _, snap := range s.list() {
		meta := snap.meta
		list = append(list, &meta)
	}
	return list, nil
}

func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	for _, snap := range s.list() {
		if snap.meta.ID == id {
			meta := snap.meta
			return &meta, io.NopCloser(bytes.NewReader(snap.data)), nil
		}
	}
	return nil, nil, fmt.Errorf("no snapshot %q", id)
}

// sink is a snapshot that is being written. Close stores it.
type sink struct {
	store *snapshotStore
	snap  *snapshot
	done  bool
}

func (k *sink) ID() string { return k.snap.meta.ID }

func (k *sink) Write(b []byte) (int, error) {
	k.snap.data = append(k.snap.data, b...)
	return len(b), nil
}

func (k *sink) Cancel() error { k.done = true; return nil }

func (k *sink) Close() error {
	if k.done {
		return nil
	}
	k.done = true
	k.snap.meta.Size = int64(len(k.snap.data))
	m := k.store.m
	m.WaitForSync()
	if err := cmp.Or(m.SyncError(), m.SpaceError()); err != nil {
		return err
	}
	if !m.Commit(func() { m.disk.addSnapshot(k.snap) }) {
		m.disk.Locked(func() { k.store.afterDeath = slices.Insert(k.store.afterDeath, 0, k.snap) })
	}
	return nil
}

// addSnapshot stores a snapshot and removes old ones. The disk is locked.
func (d *disk) addSnapshot(snap *snapshot) {
	// Newest first by term and index, like Raft's own store.
	d.snaps = append(d.snaps, snap)
	slices.SortStableFunc(d.snaps, func(a, b *snapshot) int {
		if a.meta.Term != b.meta.Term {
			return int(b.meta.Term) - int(a.meta.Term)
		}
		return int(b.meta.Index) - int(a.meta.Index)
	})
	d.snaps = d.snaps[:min(len(d.snaps), retainedSnapshots)]
}
