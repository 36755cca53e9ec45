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

// Level is the latest level of the log (spec.Level) from which on a snapshot may have records
// or kinds of values that earlier programs do not know: streams that have something of Redis 8, for example.
const Level = 6

const (
	// snapshotMagic begins a snapshot; its last byte is the version of the format.
	snapshotMagic = "PINGDKV\x01"
	// blockSize is about how many bytes one checksum covers, and blockHead what
	// precedes them: length and xxhash64, little endian.
	blockSize = 64 << 10
	blockHead = 16
	// largeValue is how many bytes a value has that is written as it is encoded, and
	// largeBlock those of a block that is decoded as it is read.
	largeValue = 1 << 20
	largeBlock = 4 << 20
	// holdEntries is about how many entries are copied in one hold of the lock.
	holdEntries = 256
)

// Snapshot is the state as it was when Store.Snapshot was called. It costs
// little while there are no writes: an entry is copied only when it first changes.
type Snapshot struct {
	store   *Store
	purpose purpose
	older   *Snapshot // the next in the list of open snapshots, which begins at Store.snap
	closed  bool

	epoch     uint32
	now       int64
	version   uint64
	spaces    [Databases]frozenSpace
	tokens    dedup.View
	scripts   [][]byte
	users     Users
	functions Functions
	source    Source
	scratch   []Entry
}

// purpose is what a snapshot is for. One snapshot of each purpose can be open, so that
// hashing the state neither ends nor delays a snapshot that is written to disk.
type purpose uint8

const (
	forWriting purpose = iota
	forHashing
)

// frozenSpace is one database of a snapshot.
type frozenSpace struct {
	live *space // goes on changing; nil if the database was empty

	// pre holds the state of entries before their first change. Entries with hashes below
	// done have been read already, and all of them if full is set, so these are not saved.
	pre  *exthash.Table[*Entry]
	done uint64
	full bool
}

// Snapshot freezes the present state, in time that does not depend on the number
// of keys. The caller must Close it. One at a time: taking another ends the
// earlier one.
func (s *Store) Snapshot() *Snapshot { return s.freeze(forWriting) }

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
		tokens: s.Tokens.Freeze(), scripts: s.Scripts.texts(), users: s.Users, functions: s.Functions, source: s.Source,
	}
	for db, sp := range s.spaces {
		if sp != nil {
			snap.spaces[db] = frozenSpace{live: sp, pre: exthash.New[*Entry]()}
		}
	}
	s.snap = snap
	return snap
}

// Close releases what the snapshot holds. It may be called more than once.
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
	s.spaces, s.closed = [Databases]frozenSpace{}, true
}

// needs reports whether a key is still as it was when the snapshot was taken, value
// included.
func (s *Snapshot) needs(ent *Entry) bool {
	return ent.Version <= s.version && ent.text.Mark < s.epoch
}

// unread returns the database of the snapshot that has yet to read an entry of sp in its present
// state, or nil.
func (s *Snapshot) unread(sp *space, ent *Entry) *frozenSpace {
	if !s.needs(ent) {
		return nil
	}
	for db := range s.spaces { // SWAPDB may have moved sp to another number
		if frozen := &s.spaces[db]; frozen.live == sp && !frozen.full && ent.hash() >= frozen.done {
			return frozen
		}
	}
	return nil
}

// save keeps an entry of sp that is about to change, if the snapshot has yet to read it.
func (s *Snapshot) save(sp *space, ent *Entry) {
	if frozen := s.unread(sp, ent); frozen != nil {
		old := ent.frozen()
		frozen.pre.Put(ent.hash(), &old)
	}
}

// forget undoes save for an entry that is back in sp, unchanged.
func (s *Snapshot) forget(sp *space, ent *Entry) {
	if frozen := s.unread(sp, ent); frozen != nil {
		frozen.pre.Delete(ent.hash(), ent.Name())
	}
}

// WriteTo writes the frozen state to w and returns the number of bytes. It runs
// beside Apply and Read, holding the read side of the lock only while it copies a
// few hundred entries. To be called once.
//
// Errors: ErrSnapshotClosed, and those of w.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	b := &blockWriter{w: w}
	b.raw([]byte(snapshotMagic))
	b.begin()
	b.buf = appendHead(b.buf, s.now, s.version)
	keys := uint64(0)
	for db := range s.spaces {
		n, err := s.writeSpace(b, uint8(db))
		if err != nil {
			return b.n, err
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
		b.buf = appendSource(appendUsers(b.buf, s.users), s.source)
		b.buf = append(b.buf, recordEnd)
		b.buf = binary.AppendUvarint(b.buf, keys)
		b.buf = binary.AppendUvarint(b.buf, uint64(s.tokens.Len()))
		err = b.flush(0)
	}
	return b.n, err
}

// writeSpace writes the keys of one database.
func (s *Snapshot) writeSpace(b *blockWriter, db uint8) (keys uint64, err error) {
	for pos, first := uint64(0), true; first || pos != 0; first = false {
		batch, next, err := s.copySpan(db, pos)
		if err != nil {
			return keys, err
		}
		if first && (len(batch) > 0 || next != 0) {
			b.buf = append(b.buf, recordDB, db)
		}
		// The values themselves need no lock: nothing changes a value in place that
		// is older than the snapshot (Store.Own).
		for i := range batch {
			if batch[i].value().Size() >= largeValue {
				err = b.large(&batch[i])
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

// copySpan returns the entries from pos on as they were, and where to go on, 0
// at the end.
func (s *Snapshot) copySpan(db uint8, pos uint64) (batch []Entry, next uint64, err error) {
	s.store.RLock()
	defer s.store.RUnlock()
	if s.closed {
		return nil, 0, ErrSnapshotClosed
	}
	sp := &s.spaces[db]
	if sp.live == nil {
		return nil, 0, nil
	}
	batch = s.scratch[:0]
	next = pos
	for {
		var entries []*Entry
		entries, next = sp.live.table.Span(next)
		for _, ent := range entries {
			if s.needs(ent) {
				batch = append(batch, ent.frozen())
			}
		}
		if next == 0 || len(batch) >= holdEntries {
			break
		}
	}
	if saved := sp.pre.AppendRange(nil, pos, next); len(saved) > 0 {
		batch = merge(make([]Entry, 0, len(batch)+len(saved)), batch, saved)
	}
	// Only the one goroutine that writes this snapshot, and Apply with the lock
	// held alone, look at these.
	sp.done, sp.full = next, next == 0
	s.scratch = batch
	return batch, next, nil
}

// merge appends two lists, each in the order of the table, to dst in that order.
func merge(dst, a []Entry, b []*Entry) []Entry {
	for _, next := range b {
		h := next.hash()
		for len(a) > 0 {
			order := cmp.Compare(a[0].hash(), h)
			if order > 0 || order == 0 && bytes.Compare(a[0].Name(), next.Name()) > 0 {
				break
			}
			dst, a = append(dst, a[0]), a[1:]
		}
		dst = append(dst, *next)
	}
	return append(dst, a...)
}

// Digest returns a hash of the whole state; equal states have equal digests on
// every replica. It locks by itself and reads every key: for tests and rare checks.
func (s *Store) Digest() uint64 {
	s.RLock()
	defer s.RUnlock()
	d := xxhash.New()
	buf := appendHead(nil, s.Now, s.version)
	for db, sp := range s.spaces {
		if sp.len() == 0 {
			continue
		}
		buf = append(buf, recordDB, byte(db))
		sp.table.Each(func(ent *Entry) bool {
			buf = ent.append(buf)
			_, _ = d.Write(buf)
			buf = buf[:0]
			return true
		})
	}
	_ = s.Tokens.Freeze().Each(func(token dedup.Token, due int64, reply []byte) error {
		buf = appendToken(buf, token, due, reply)
		_, _ = d.Write(buf)
		buf = buf[:0]
		return nil
	})
	for _, source := range s.Scripts.texts() {
		buf = appendScript(buf, source)
	}
	for _, lib := range s.Functions.All() {
		buf = appendLibrary(buf, lib)
	}
	_, _ = d.Write(appendSource(appendUsers(buf, s.Users), s.Source))
	return d.Sum64()
}
