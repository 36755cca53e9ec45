package keyspace

import (
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/dedup"
	"pingd/kv/engine/mvcc"
	"pingd/kv/engine/value"
)

// Store.Restore and Walk wrap these errors.
var (
	// ErrSnapshotFormat means that the input is not a snapshot, or has a format version that this
	// program does not support.
	ErrSnapshotFormat = errors.New("not a snapshot of a known format")
	// ErrSnapshotCorrupt means that the input is damaged or truncated.
	ErrSnapshotCorrupt = errors.New("snapshot is corrupt")
)

// Restore replaces the state with a snapshot that Snapshot.WriteTo wrote. On an error the state is
// unchanged. Restore allocates memory only for bytes that it has read. It takes the lock itself,
// and does not hold it while it reads.
//
// It returns ErrSnapshotFormat, ErrSnapshotCorrupt or an error from r.
func (s *Store) Restore(r io.Reader) error {
	s.RLock()
	l := loader{epoch: s.epoch}
	l.Tokens = dedup.New(s.maxTokens)
	s.RUnlock()
	var etcdLoader mvcc.Loader
	scanned, err := scan(r, &l, &etcdLoader)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	etcdKeys, err := finishEtcd(&etcdLoader, scanned.Etcd)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	if etcdKeys != nil {
		l.Etcd = NewEtcd(etcdKeys, scanned.etcdTerm)
	}
	l.Now, l.version = scanned.Now, scanned.version
	l.Users = scanned.Users
	l.Functions = scanned.Functions
	l.Source = scanned.Source
	if l.Source.State != "" {
		l.setExpirySuspended(true) // a migration was running
	}
	s.Lock()
	s.state = l.state
	s.removed.recordAll(l.version) // the removals before the snapshot are unknown
	s.Unlock()
	return nil
}

// loader is the recordSink that builds a state from a snapshot: scan calls its methods with each
// key, token and script.
type loader struct {
	state
	epoch uint32 // the store's snapshot epoch; the new values are marked as unshared since then
}

func (l *loader) key(k Stored) error {
	ent := &Entry{ExpireAt: k.ExpireAt, Version: k.version, text: value.Text{Mark: l.epoch}}
	ent.set(k.Name, k.Value)
	if l.databases[k.DB] == nil {
		l.databases[k.DB] = newDatabase()
	}
	d := l.databases[k.DB]
	if d.lookup(xxhash.Sum64(k.Name), k.Name) != nil {
		return fmt.Errorf("%w: duplicate key", ErrSnapshotCorrupt)
	}
	d.insert(ent)
	return nil
}

func (l *loader) token(token dedup.Token, due int64, reply []byte) { l.Tokens.Put(token, due, reply) }
