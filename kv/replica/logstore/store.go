package logstore

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// Kinds of log stores.
const (
	WAL  = "wal"
	Bolt = "bolt"
)

// MaxEntry is the maximum size of a log entry in bytes.
const MaxEntry = 60 << 20

// retainedSnapshots is the number of snapshots that are kept. The older one is a fallback in case
// the newest is damaged.
const retainedSnapshots = 2

// Store is an open data directory.
type Store struct {
	Logs      *Log
	Snapshots raft.SnapshotStore
	// Free returns the free bytes on the disk. It may block if the disk hangs.
	Free func() (int64, error)
	// DirIdentity stays the same when a directory is opened again, and differs for a copy of the
	// directory. It is empty if the file system cannot provide it.
	DirIdentity string

	dir     string
	lock    *dirLock
	bolt    *raftboltdb.BoltStore // term, vote and facts
	stable  *stableStore
	log     interface{ Close() error }
	monitor *writeMonitor
}

// Parts are the components of a Store that has no directory. The simulation provides its own
// implementations.
type Parts struct {
	Logs raft.LogStore
	// Stable holds the term, the vote and the facts. For a missing key, Get must fail with the text
	// "not found", which Raft expects.
	Stable      raft.StableStore
	Snapshots   raft.SnapshotStore
	Free        func() (int64, error)      // bytes free on the disk
	DirIdentity string                     // see Store
	Log         interface{ Close() error } // closed with the Store; may be nil
}

// NewStore returns a Store that keeps its state in p. name is used in error messages.
func NewStore(name string, p Parts) *Store {
	w := newWriteMonitor(name)
	s := &Store{Free: p.Free, DirIdentity: p.DirIdentity, dir: name, stable: &stableStore{bolt: p.Stable, monitor: w}, log: p.Log, monitor: w}
	if err := s.attach(p.Logs, p.Snapshots); err != nil {
		w.fail(err)
	}
	return s
}

// attach sets the log and the snapshots of the store.
func (s *Store) attach(logs raft.LogStore, snapshots raft.SnapshotStore) error {
	s.Logs = newLog(logs, s.monitor, func() (uint64, uint64) { return newestSnapshot(snapshots) })
	s.stable.logs = s.Logs
	s.Snapshots = usableSnapshots{snapshots, s.Logs}
	if err := s.Logs.hideReplacedLog(); err != nil {
		return fmt.Errorf("compare the log in %q with the newest snapshot: %w", s.dir, err)
	}
	return nil
}

// newestSnapshot returns the last entry that the newest snapshot includes, or zeros if there is no
// snapshot.
func newestSnapshot(s raft.SnapshotStore) (index, term uint64) {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return 0, 0
	}
	return list[0].Index, list[0].Term
}

// Open locks and opens dir, and creates it if necessary. It verifies all data first, so that
// damaged data is never used. Its errors name dir, and wrap ErrInUse, ErrNotADir, ErrNoAccess or
// ErrDamaged where one of these is the cause.
func Open(dir, kind string, logger hclog.Logger) (*Store, error) {
	return OpenSized(dir, kind, logger, SegmentBytes)
}

// OpenSized is like Open, but with log segments of the given size.
func OpenSized(dir, kind string, logger hclog.Logger, segmentBytes int) (*Store, error) {
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	s := &Store{dir: dir, lock: lock, monitor: newWriteMonitor(dir), Free: func() (int64, error) { return freeBytes(dir) }}
	if err := s.open(kind, logger, segmentBytes); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Store) open(kind string, logger hclog.Logger, segmentBytes int) error {
	found, err := inspect(s.dir, logger, false /* all snapshots */)
	if err != nil {
		return dirError(s.dir, err)
	}
	if s.bolt, err = openBolt(filepath.Join(s.dir, stableFile)); err != nil {
		return dirError(s.dir, err)
	}
	s.stable = &stableStore{bolt: s.bolt, monitor: s.monitor}
	s.DirIdentity = fileIdentity(filepath.Join(s.dir, stableFile))
	if err := s.checkKind(kind); err != nil {
		return err
	}
	if err := s.repair(found, logger); err != nil {
		return err
	}
	var logs raft.LogStore
	switch kind {
	case Bolt:
		db, err := openBolt(filepath.Join(s.dir, boltLogFile))
		if err != nil {
			return dirError(s.dir, err)
		}
		s.log, logs = db, db
		if err := checkEntries(db, found.first, found.last); err != nil {
			return damageError(s.dir, boltLogFile, err)
		}
	case WAL:
		path := filepath.Join(s.dir, walDir)
		if err := makePrivateDir(path); err != nil {
			return dirError(s.dir, err)
		}
		w, err := openWAL(path, logger, segmentBytes)
		if errors.Is(err, fs.ErrPermission) {
			return dirError(s.dir, err)
		}
		if err != nil {
			return explainWriteError(s.dir, fmt.Errorf("open log in %q: %w", path, err))
		}
		s.log, logs = w, w
	}
	snapshots, err := openSnapshots(s.dir, logger)
	if err != nil {
		return err
	}
	return s.attach(logs, snapshots)
}

// makePrivateDir creates a directory that only its owner may access. It also restricts an existing
// directory, because older versions did not.
func makePrivateDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm()&0o077 == 0 {
		return err
	}
	return os.Chmod(dir, 0o700)
}

func openSnapshots(dir string, logger hclog.Logger) (raft.SnapshotStore, error) {
	if err := makePrivateDir(filepath.Join(dir, snapshotsDir)); err != nil {
		return nil, dirError(dir, err)
	}
	s, err := raft.NewFileSnapshotStoreWithLogger(dir, retainedSnapshots, logger)
	if err != nil {
		return nil, fmt.Errorf("open snapshots in %q: %w", dir, err)
	}
	return checkedSnapshots{s, filepath.Join(dir, snapshotsDir)}, nil
}

// repair adds missing checksums. It also renames damaged snapshots that are not needed, because a
// leader would send them to its followers.
func (s *Store) repair(found *dirContents, logger hclog.Logger) error {
	for _, key := range found.unchecksummed {
		if err := s.stable.Set([]byte(key), found.facts[key]); err != nil {
			return fmt.Errorf("give %q a checksum: %w", key, err)
		}
	}
	for _, snap := range found.snapshots {
		if snap.Err == nil {
			continue
		}
		path := filepath.Join(s.dir, snapshotsDir, snap.ID)
		logger.Error("put a damaged snapshot aside; an older one and the log contain its data", "path", path+asideSuffix, "err", snap.Err)
		if err := os.Rename(path, path+asideSuffix); err != nil {
			return fmt.Errorf("put damaged snapshot aside: %w", err)
		}
	}
	return nil
}

// checkEntries reads every entry of a log in bbolt, which has no checksums of its own.
func checkEntries(logs raft.LogStore, first, last uint64) (err error) {
	defer func() {
		if p := recover(); p != nil { // the decoder may panic on damaged input
			err = fmt.Errorf("entry cannot be read: %v", p)
		}
	}()
	for i := first; i <= last && i > 0; i++ {
		var e raft.Log
		if err := logs.GetLog(i, &e); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		if err := checkEntry(i, &e); err != nil {
			return err
		}
	}
	return nil
}

// checkKind returns an error if the directory was written with a different kind of log store,
// because the existing entries would be ignored.
func (s *Store) checkKind(kind string) error {
	if kind != WAL && kind != Bolt {
		return fmt.Errorf("log store %q is unknown\nhint: --log-store=wal or --log-store=bolt", kind)
	}
	var stored string
	if found, err := s.Fact("log-store", &stored); err != nil {
		return err
	} else if !found {
		return s.SetFact("log-store", kind)
	}
	if stored != kind {
		return fmt.Errorf("data directory %q was written with log store %q, not %q\nhint: --log-store=%s", s.dir, stored, kind, stored)
	}
	return nil
}

func openBolt(path string) (*raftboltdb.BoltStore, error) {
	db, err := raftboltdb.New(raftboltdb.Options{
		Path: path,
		BoltOptions: &bbolt.Options{
			Timeout: time.Second,
			// The freelist is rebuilt when the file is opened: writing it with each
			// append costs more the older the file is (consul#5181, vault#11072).
			NoFreelistSync: true,
			FreelistType:   bbolt.FreelistMapType,
		},
	})
	if err != nil {
		return nil, err
	}
	preallocate(path)
	// If an earlier process was killed before a sync, this one reads data that a power
	// cut would lose.
	if err := errors.Join(syncFile(path), syncFile(filepath.Dir(path))); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// Stable returns the store for Raft's term and vote.
func (s *Store) Stable() raft.StableStore { return s.stable }

// Fact reads the value that SetFact stored under name into v. It returns false if there is none.
func (s *Store) Fact(name string, v any) (bool, error) {
	b, err := s.stable.Get([]byte(factPrefix + name))
	if err != nil && err.Error() == raftboltdb.ErrKeyNotFound.Error() {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read fact %q: %w", name, err)
	}
	if err := json.Unmarshal(b, v); err != nil {
		return false, fmt.Errorf("read fact %q: %w", name, err)
	}
	return true, nil
}

// SetFact durably stores v under name, as JSON.
func (s *Store) SetFact(name string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("write fact %q: %w", name, err)
	}
	if err := s.stable.Set([]byte(factPrefix+name), b); err != nil {
		return fmt.Errorf("write fact %q: %w", name, err)
	}
	return nil
}

// Instance returns the random ID of this data directory, and creates it on first use.
func (s *Store) Instance() (string, error) {
	var id string
	if found, err := s.Fact("instance", &id); found || err != nil {
		return id, err
	}
	id = NewInstance()
	return id, s.SetFact("instance", id)
}

// NewInstance returns a random ID for a data directory.
func NewInstance() string {
	var b [16]byte
	_, _ = rand.Read(b[:])
	return fmt.Sprintf("%x", b)
}

// NewIncarnation returns a new random number, which identifies one process of the node.
func (s *Store) NewIncarnation() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:])
	return binary.LittleEndian.Uint64(b[:])
}

// Failed returns a channel that receives the first error of a durable write. The node then has to
// exit.
func (s *Store) Failed() <-chan error { return s.monitor.failed }

// WriteDuration returns how long the current durable write has taken so far, or zero if there is
// none.
func (s *Store) WriteDuration() time.Duration { return s.monitor.currentDuration() }

// OnSync sets a function that is called with the duration of each durable write. Call
// OnSync before the store is used.
func (s *Store) OnSync(f func(time.Duration)) { s.monitor.onSync = f }

// Close closes the store and unlocks the directory.
func (s *Store) Close() error {
	var errs []error
	if s.Logs != nil {
		_ = s.Logs.ahead.waitAll() // Failed has reported its error
	}
	if s.stable != nil {
		s.stable.close()
	}
	if s.log != nil {
		errs = append(errs, s.log.Close())
	}
	if s.bolt != nil {
		errs = append(errs, s.bolt.Close())
	}
	if s.lock != nil {
		errs = append(errs, s.lock.Close())
	}
	return errors.Join(errs...)
}
