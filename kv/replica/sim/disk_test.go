package sim

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"

	"pingd/integration/testkit/simdisk"
	"pingd/kv/replica/logstore"
)

// disk is the disk of a machine. The segments of the write-ahead log are files of a simdisk.Disk.
// Stores whose writes are atomic and synced are modeled as variables.
type disk struct {
	*simdisk.Disk
	kind     string // logstore.WAL or logstore.Bolt
	identity string // the directory's identity, which differs for a copy

	// The lock of Disk guards the fields below.
	stores
	synced    uint64        // last entry of the log that survives a power cut
	logThawed chan struct{} // nil unless writes to the log hang; closed by Thaw
}

// stores is the part of a disk's state that is not in files.
type stores struct {
	stable   map[string][]byte     // term, vote and facts
	walIndex types.PersistentState // the list of the write-ahead log's segments
	logs     *memLog               // stands in for the log in bbolt
	snaps    []*snapshot
}

func (s stores) clone() stores {
	return stores{stable: maps.Clone(s.stable), walIndex: cloneState(s.walIndex), logs: s.logs.clone(), snaps: slices.Clone(s.snaps)}
}

func newDisk(kind string, cfg simdisk.Config) *disk {
	d := &disk{Disk: simdisk.New(cfg), kind: kind, identity: "original"}
	d.wipe()
	return d
}

// wipe replaces the disk with an empty one.
func (d *disk) wipe() {
	d.restore(diskImage{stores: stores{stable: map[string][]byte{}, logs: &memLog{}}})
	d.Repair()
}

// diskImage is the contents of a disk at one moment.
type diskImage struct {
	files  simdisk.Image
	stores stores
}

// image returns what a power cut at this moment would leave.
func (d *disk) image() diskImage {
	var copied stores
	files := d.Image(func() { copied = d.stores.clone() })
	return diskImage{files, copied}
}

// restore replaces the contents of the disk. No process may be using it.
func (d *disk) restore(i diskImage) {
	d.Restore(i.files)
	d.Locked(func() { d.stores = i.stores.clone() })
}

// freezeLog makes writes to the log hang until Thaw. Other writes continue.
func (d *disk) freezeLog() {
	d.Locked(func() {
		if d.logThawed == nil {
			d.logThawed = make(chan struct{})
		}
	})
}

// Thaw undoes Freeze and freezeLog.
func (d *disk) Thaw() {
	d.Disk.Thaw()
	d.Locked(func() {
		if d.logThawed != nil {
			close(d.logThawed)
			d.logThawed = nil
		}
	})
}

// has reports whether the disk has the entry at index, in the log or a snapshot.
func (d *disk) has(index uint64) (found bool) {
	d.Locked(func() {
		found = index <= d.synced || slices.ContainsFunc(d.snaps, func(s *snapshot) bool { return index <= s.meta.Index })
	})
	return found
}

// mount is a disk as one process sees it.
type mount struct {
	*simdisk.Mount
	disk *disk
}

// mount mounts the disk for a new process. onPowerCut ends the process at a planned power cut.
func (d *disk) mount(onPowerCut func()) *mount { return &mount{d.Mount(onPowerCut), d} }

// end ends the process with a power cut or with kill -9.
func (m *mount) end(powerCut bool) {
	if powerCut {
		m.PowerOff()
	} else {
		m.Kill()
	}
}

// waitForLogSync is WaitForSync for a write to the log, which also waits after freezeLog.
func (m *mount) waitForLogSync() {
	var thawed chan struct{}
	m.disk.Locked(func() { thawed = m.disk.logThawed })
	if thawed != nil {
		select {
		case <-thawed:
		case <-m.Done():
		}
	}
	m.WaitForSync()
}

// segmentSize is small, so that the log has many segments.
const segmentSize = 16 << 10

// open opens the durable state for a replica.
func (m *mount) open(logger hclog.Logger) (*logstore.Store, error) {
	log := &timedLog{m: m, writing: make(chan struct{}, 1)}
	parts := logstore.Parts{
		Logs: log, Stable: &stableStore{m}, Snapshots: &snapshotStore{m: m}, DirIdentity: m.disk.identity,
		Free: func() (int64, error) { return m.disk.Free(), nil },
	}
	if m.disk.kind == logstore.Bolt {
		m.disk.Locked(func() { log.LogStore = &boltLog{m: m, memLog: m.disk.logs.clone()} })
	} else {
		w, err := logstore.OpenSegments("wal", walFiles{m}, walIndex{m}, segmentSize, logger)
		if err != nil {
			return nil, err
		}
		log.LogStore, parts.Log = w, w
	}
	return logstore.NewStore("sim", parts), log.recordSynced()
}

// timedLog delays the writes of a log by the disk's sync time. Writers queue on a channel before
// they lock the log's own mutex, because fake time does not advance while a goroutine waits for a
// mutex.
type timedLog struct {
	raft.LogStore
	m       *mount // the process's view of the disk
	writing chan struct{}
}

func (t *timedLog) StoreLog(l *raft.Log) error { return t.StoreLogs([]*raft.Log{l}) }

func (t *timedLog) StoreLogs(l []*raft.Log) error {
	t.writing <- struct{}{}
	defer func() { <-t.writing }()
	t.m.waitForLogSync()
	return errors.Join(t.LogStore.StoreLogs(l), t.recordSynced())
}

func (t *timedLog) DeleteRange(from, to uint64) error {
	t.writing <- struct{}{}
	defer func() { <-t.writing }()
	t.m.waitForLogSync()
	return errors.Join(t.LogStore.DeleteRange(from, to), t.recordSynced())
}

// recordSynced records the last entry that is on the disk.
func (t *timedLog) recordSynced() error {
	last, err := t.LogStore.LastIndex()
	t.m.disk.Locked(func() {
		if !t.m.Ended() {
			t.m.disk.synced = last
		}
	})
	return err
}

func (t *timedLog) IsMonotonic() bool {
	m, ok := t.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// stableStore implements raft.StableStore.
type stableStore struct{ m *mount }

var errNotFound = errors.New("not found") // Raft compares the text

// Set never fails, because Raft would panic.
func (s *stableStore) Set(key, value []byte) error {
	if !bytes.HasPrefix(key, []byte("pingd/")) { // facts are written with a mutex held
		s.m.WaitForSync()
	}
	s.m.Commit(func() { s.m.disk.stable[string(key)] = bytes.Clone(value) })
	return nil
}

func (s *stableStore) Get(key []byte) (value []byte, err error) {
	found := false
	s.m.disk.Locked(func() { value, found = s.m.disk.stable[string(key)] })
	if !found {
		return nil, errNotFound
	}
	return value, nil
}

// SetUint64 stores v in little-endian order.
func (s *stableStore) SetUint64(key []byte, v uint64) error {
	b := make([]byte, 8)
	for i := range b {
		b[i] = byte(v >> (8 * i))
	}
	return s.Set(key, b)
}

func (s *stableStore) GetUint64(key []byte) (v uint64, err error) {
	b, err := s.Get(key)
	for i := range b {
		v |= uint64(b[i]) << (8 * i)
	}
	return v, err
}
