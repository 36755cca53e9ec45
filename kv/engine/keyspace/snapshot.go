package keyspace

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/dedup"
	"pingd/kv/engine/exthash"
)

// ErrSnapshotClosed is returned by Snapshot.WriteTo after Close, or once a later
// snapshot has been taken.
var ErrSnapshotClosed = errors.New("snapshot is closed")

// Level is the newest log format version (see spec.Level) that added records or kinds of values to
// snapshots. Programs that support only older versions may be unable to read a snapshot.
const Level = 6

const (
	// snapshotMagic begins a snapshot; its last byte is the version of the format.
	snapshotMagic = "PINGDKV\x01"
	// blockSize is the approximate number of bytes that one checksum covers. Each block starts with
	// a header of blockHeaderSize bytes: the length and the xxhash64, little endian.
	blockSize       = 64 << 10
	blockHeaderSize = 16
	// A value of at least largeValue bytes is written as it is encoded, and a block of more than
	// largeBlock bytes is decoded as it is read. Neither is buffered.
	largeValue = 1 << 20
	largeBlock = 4 << 20
	// entriesPerLock is about how many entries a snapshot copies each time it takes the lock.
	entriesPerLock = 256
)

// Snapshot is the state as it was when Store.Snapshot was called. It is cheap while there are no
// writes, because an entry is copied only when it first changes.
type Snapshot struct {
	store   *Store
	purpose purpose
	older   *Snapshot // the next in the list of open snapshots, which begins at Store.snap
	closed  bool

	epoch     uint32 // the epoch that this snapshot began
	now       int64
	version   uint64
	databases [Databases]frozenDatabase
	tokens    dedup.View
	scripts   [][]byte
	users     Users
	functions Functions
	source    Source
	etcd      frozenEtcd
	scratch   []Entry // reused by copySpan
}

// purpose says what a snapshot is used for. One snapshot of each purpose can be open, so that
// hashing the state neither closes nor delays a snapshot that is being written to disk.
type purpose uint8

const (
	forWriting purpose = iota
	forHashing
)

// frozenDatabase is one database of a snapshot.
type frozenDatabase struct {
	live *database // keeps changing; nil if the database was empty

	// saved holds copies of entries from before their first change. Entries that the snapshot has
	// already read need no copy. These are the entries with hashes below readUpTo, or all entries
	// if fullyRead is set.
	saved     *exthash.Table[*Entry]
	readUpTo  uint64
	fullyRead bool
}

// Snapshot freezes the current state, in time that does not depend on the number of keys. It takes
// the lock itself. The caller must Close the result. Taking another snapshot closes the earlier
// one.
func (s *Store) Snapshot() *Snapshot { return s.freeze(forWriting) }

// freeze opens a snapshot, and closes any open snapshot with the same purpose.
func (s *Store) freeze(p purpose) *Snapshot {
	s.Lock()
	defer s.Unlock()
	for open := s.snap; open != nil; open = open.older {
		if open.purpose == p {
			open.detach()
		}
	}
	s.epoch++
	snap := &Snapshot{
		store: s, purpose: p, older: s.snap, epoch: s.epoch, now: s.Now, version: s.version,
		tokens: s.Tokens.Freeze(), scripts: s.Scripts.sources(), users: s.Users, functions: s.Functions, source: s.Source,
		etcd: s.Etcd.freeze(),
	}
	for db, d := range s.databases {
		if d != nil {
			snap.databases[db] = frozenDatabase{live: d, saved: exthash.New[*Entry]()}
		}
	}
	s.snap = snap
	return snap
}

// Close releases the saved entries, and stops the store from saving more. It may be called more
// than once.
func (s *Snapshot) Close() {
	s.store.Lock()
	defer s.store.Unlock()
	if !s.closed {
		s.detach()
	}
}

// detach removes the snapshot from the list of open snapshots.
func (s *Snapshot) detach() {
	link := &s.store.snap
	for *link != s {
		link = &(*link).older
	}
	*link = s.older
	s.databases, s.closed = [Databases]frozenDatabase{}, true
}

// isUnchanged reports whether an entry and its value are still as they were when the snapshot was
// taken. ent.text.Mark is the epoch in which the value was last created, cloned or replaced, so an
// older mark means that it is still the value that the snapshot saw.
func (s *Snapshot) isUnchanged(ent *Entry) bool {
	return ent.Version <= s.version && ent.text.Mark < s.epoch
}

// pendingDatabase returns the snapshot's view of d if the snapshot has yet to read the entry in
// its current state. Otherwise it returns nil.
func (s *Snapshot) pendingDatabase(d *database, ent *Entry) *frozenDatabase {
	if !s.isUnchanged(ent) {
		return nil
	}
	for db := range s.databases { // SWAPDB may have moved d to another number
		if frozen := &s.databases[db]; frozen.live == d && !frozen.fullyRead && ent.hash() >= frozen.readUpTo {
			return frozen
		}
	}
	return nil
}

// save keeps an entry of d that is about to change, if the snapshot has yet to read it.
func (s *Snapshot) save(d *database, ent *Entry) {
	if frozen := s.pendingDatabase(d, ent); frozen != nil {
		old := ent.frozenCopy()
		frozen.saved.Put(ent.hash(), &old)
	}
}

// forget undoes save for an entry that is back in d, unchanged.
func (s *Snapshot) forget(d *database, ent *Entry) {
	if frozen := s.pendingDatabase(d, ent); frozen != nil {
		frozen.saved.Delete(ent.hash(), ent.Name())
	}
}

// WriteTo writes the frozen state to w and returns the number of bytes written. It may run
// concurrently with reads and writes of the store, and holds the read lock only while it copies a
// few hundred entries. Call it at most once.
//
// It returns ErrSnapshotClosed or an error from w.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	b := &blockWriter{w: w}
	b.writeRaw([]byte(snapshotMagic))
	b.begin()
	b.buf = appendHeader(b.buf, s.now, s.version)
	keys := uint64(0)
	for db := range s.databases {
		n, err := s.writeDatabase(b, uint8(db))
		if err != nil {
			return b.written, err
		}
		keys += n
	}
	err := s.tokens.Each(func(token dedup.Token, due int64, reply []byte) error {
		b.buf = appendToken(b.buf, token, due, reply)
		return b.flush(blockSize)
	})
	for _, source := range s.scripts {
		if err == nil {
			b.buf = appendScript(b.buf, source)
			err = b.flush(blockSize)
		}
	}
	for _, lib := range s.functions.All() {
		if err == nil {
			b.buf = appendLibrary(b.buf, lib)
			err = b.flush(blockSize)
		}
	}
	if err == nil {
		err = s.etcd.eachRecord(func(record []byte) error {
			b.buf = append(b.buf, record...)
			return b.flush(blockSize)
		})
	}
	if err == nil {
		b.buf = appendSource(appendUsers(b.buf, s.users), s.source)
		b.buf = append(b.buf, recordEnd)
		b.buf = binary.AppendUvarint(b.buf, keys)
		b.buf = binary.AppendUvarint(b.buf, uint64(s.tokens.Len()))
		err = b.flush(0)
	}
	return b.written, err
}

// writeDatabase writes the keys of one database.
func (s *Snapshot) writeDatabase(b *blockWriter, db uint8) (keys uint64, err error) {
	// A position of 0 is both the start and the end of the table.
	for pos, first := uint64(0), true; first || pos != 0; first = false {
		batch, next, err := s.copySpan(db, pos)
		if err != nil {
			return keys, err
		}
		if first && (len(batch) > 0 || next != 0) {
			b.buf = append(b.buf, recordDB, db)
		}
		// Reading the values needs no lock: Store.Own never lets a value that is older than the
		// snapshot be modified in place.
		for i := range batch {
			if batch[i].value().Size() >= largeValue {
				err = b.writeLargeEntry(&batch[i])
			} else {
				b.buf = batch[i].append(b.buf)
				err = b.flush(blockSize)
			}
			if err != nil {
				return keys, err
			}
		}
		keys += uint64(len(batch))
		pos = next
	}
	return keys, nil
}

// copySpan returns the next batch of entries from hash pos on, as they were when the snapshot was
// taken. next is the position for the following call, or 0 at the end.
func (s *Snapshot) copySpan(db uint8, pos uint64) (batch []Entry, next uint64, err error) {
	s.store.RLock()
	defer s.store.RUnlock()
	if s.closed {
		return nil, 0, ErrSnapshotClosed
	}
	frozen := &s.databases[db]
	if frozen.live == nil {
		return nil, 0, nil
	}
	batch = s.scratch[:0]
	next = pos
	for {
		var entries []*Entry
		entries, next = frozen.live.table.Span(next)
		for _, ent := range entries {
			if s.isUnchanged(ent) {
				batch = append(batch, ent.frozenCopy())
			}
		}
		if next == 0 || len(batch) >= entriesPerLock {
			break
		}
	}
	if saved := frozen.saved.AppendRange(nil, pos, next); len(saved) > 0 {
		batch = mergeEntries(make([]Entry, 0, len(batch)+len(saved)), batch, saved)
	}
	// The read lock is enough for this update. These fields are used only by the goroutine that
	// reads this snapshot and by writers, which hold the write lock.
	frozen.readUpTo, frozen.fullyRead = next, next == 0
	s.scratch = batch
	return batch, next, nil
}

// mergeEntries appends the entries of a and b to dst in table order. Both must already be in that
// order.
func mergeEntries(dst, a []Entry, b []*Entry) []Entry {
	for _, next := range b {
		h := next.hash()
		for len(a) > 0 {
			order := cmp.Compare(a[0].hash(), h)
			if order > 0 || (order == 0 && bytes.Compare(a[0].Name(), next.Name()) > 0) {
				break
			}
			dst, a = append(dst, a[0]), a[1:]
		}
		dst = append(dst, *next)
	}
	return append(dst, a...)
}

// Digest returns a hash of the complete state. Equal states have equal digests on every replica. It
// takes the lock itself and reads every key, so it is meant for tests and rare checks.
func (s *Store) Digest() uint64 {
	s.RLock()
	defer s.RUnlock()
	digest := xxhash.New()
	buf := appendHeader(nil, s.Now, s.version)
	for db, d := range s.databases {
		if d.len() == 0 {
			continue
		}
		buf = append(buf, recordDB, byte(db))
		d.table.Each(func(ent *Entry) bool {
			buf = ent.append(buf)
			_, _ = digest.Write(buf)
			buf = buf[:0]
			return true
		})
	}
	_ = s.Tokens.Freeze().Each(func(token dedup.Token, due int64, reply []byte) error {
		buf = appendToken(buf, token, due, reply)
		_, _ = digest.Write(buf)
		buf = buf[:0]
		return nil
	})
	for _, source := range s.Scripts.sources() {
		buf = appendScript(buf, source)
	}
	for _, lib := range s.Functions.All() {
		buf = appendLibrary(buf, lib)
	}
	_, _ = digest.Write(appendSource(appendUsers(buf, s.Users), s.Source))
	_ = s.Etcd.live().eachRecord(func(record []byte) error {
		_, _ = digest.Write(record)
		return nil
	})
	return digest.Sum64()
}
