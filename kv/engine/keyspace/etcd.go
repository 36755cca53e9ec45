package keyspace

import (
	"encoding/binary"
	"fmt"

	"pingd/kv/engine/mvcc"
	"pingd/kv/engine/value"
)

// Etcd is the keyspace of etcd's API, with the state that ties it to the rest of the store. A store
// has none until the first request changes it, so snapshots and hashes of a cluster that does not
// use the API are the same as in earlier releases. A savepoint does not cover it: it must not change
// while one is open.
type Etcd struct {
	Keys *mvcc.Store
	// Term is the Raft term for which the leases were last extended, or 0 if that is unknown.
	Term uint64

	bridge // follows from the settings of Keys, and is not in snapshots
}

// NewEtcd returns the state for a keyspace. It takes ownership of keys.
func NewEtcd(keys *mvcc.Store, term uint64) *Etcd {
	e := &Etcd{Keys: keys, Term: term}
	e.UpdatePrefixes()
	return e
}

// Bytes returns the approximate memory of the keys, their history and the leases. It is the same on
// every replica, and 0 if e is nil.
func (e *Etcd) Bytes() int64 {
	if e == nil {
		return 0
	}
	stats := e.Keys.Peek().Stats()
	return stats.Bytes + stats.HistoryBytes
}

// EtcdSummary describes the etcd keyspace in a snapshot. It is zero if the snapshot has none.
type EtcdSummary struct{ Revision, Keys, Leases int64 }

// frozenEtcd is the etcd keyspace of a snapshot. view is nil if the store had none.
type frozenEtcd struct {
	view *mvcc.View
	term uint64
}

// freeze returns the current state, which later changes do not affect. e may be nil.
func (e *Etcd) freeze() frozenEtcd {
	if e == nil {
		return frozenEtcd{}
	}
	return frozenEtcd{view: e.Keys.View(), term: e.Term}
}

// live is like freeze, but needs only the read lock. The result is valid while the lock is held.
func (e *Etcd) live() frozenEtcd {
	if e == nil {
		return frozenEtcd{}
	}
	return frozenEtcd{view: e.Keys.Peek(), term: e.Term}
}

// eachRecord calls emit with each snapshot record. The slice is reused.
func (f frozenEtcd) eachRecord(emit func(record []byte) error) error {
	if f.view == nil {
		return nil
	}
	stats := f.view.Stats()
	buf := binary.AppendUvarint([]byte{recordEtcd}, f.term)
	buf = binary.AppendVarint(buf, stats.Revision)
	buf = binary.AppendVarint(buf, stats.Keys)
	buf = binary.AppendVarint(buf, stats.Leases)
	if err := emit(buf); err != nil {
		return err
	}
	return f.view.Records(func(record []byte) error {
		buf = value.AppendBytes(append(buf[:0], recordEtcdData), record)
		return emit(buf)
	})
}

// etcdHeader reads the record that precedes the data of the etcd keyspace.
func (s *scanner) etcdHeader(d *value.Decoder) {
	repeated := s.Etcd.Revision != 0
	s.etcdTerm = d.Uvarint()
	s.Etcd = EtcdSummary{Revision: d.Varint(), Keys: d.Varint(), Leases: d.Varint()}
	if repeated || s.Etcd.Revision < 1 || s.Etcd.Keys < 0 || s.Etcd.Leases < 0 {
		d.Fail()
	}
}

// etcdData reads one record of package mvcc, and passes it to the loader if there is one.
func (s *scanner) etcdData(d *value.Decoder) {
	record := d.Bytes()
	if d.Bad || s.Etcd.Revision == 0 || (s.etcdLoader != nil && s.etcdLoader.Add(record) != nil) {
		d.Fail()
	}
}

// finishEtcd returns the keyspace that scan has passed to l, or nil if the snapshot has none.
func finishEtcd(l *mvcc.Loader, want EtcdSummary) (*mvcc.Store, error) {
	if want.Revision == 0 {
		return nil, nil
	}
	keys, err := l.Finish()
	if err != nil {
		return nil, fmt.Errorf("%w: etcd keyspace: %w", ErrSnapshotCorrupt, err)
	}
	stats := keys.Peek().Stats()
	if got := (EtcdSummary{Revision: stats.Revision, Keys: stats.Keys, Leases: stats.Leases}); got != want {
		return nil, fmt.Errorf("%w: the etcd keyspace does not match its header", ErrSnapshotCorrupt)
	}
	return keys, nil
}
