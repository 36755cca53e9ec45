package keyspace

import (
	"fmt"
	"io"

	"pingd/kv/engine/dedup"
	"pingd/kv/engine/mvcc"
	"pingd/kv/engine/value"
	"pingd/kv/lua"
)

// Stored is a key that was read from a snapshot.
type Stored struct {
	DB       uint8
	Name     []byte // valid until the next key
	ExpireAt int64  // unix ms, 0 = never
	Value    value.Value

	version uint64
}

// Scanned is the contents of a snapshot other than its keys, tokens and scripts.
type Scanned struct {
	Now          int64  // log time, unix ms
	Keys, Tokens uint64 // counts
	Users        Users
	Functions    Functions
	Source       Source
	Etcd         EtcdSummary
	// EtcdKeys is the etcd keyspace. Only WalkWithEtcd sets it, and only if the snapshot has one.
	EtcdKeys *mvcc.View

	version  uint64
	etcdTerm uint64
}

// Walk reads a snapshot that Snapshot.WriteTo wrote and calls fn for each key, database by
// database. It keeps only one block or one large value in memory. It stops at the first error from
// fn.
//
// It returns ErrSnapshotFormat, ErrSnapshotCorrupt or an error from r or fn.
func Walk(r io.Reader, fn func(Stored) error) (Scanned, error) { return walk(r, fn, nil) }

// WalkWithEtcd is like Walk, but also loads the etcd keyspace into memory, as Scanned.EtcdKeys.
func WalkWithEtcd(r io.Reader, fn func(Stored) error) (Scanned, error) {
	var loader mvcc.Loader
	s, err := walk(r, fn, &loader)
	if err != nil {
		return s, err
	}
	keys, err := finishEtcd(&loader, s.Etcd)
	if keys != nil {
		s.EtcdKeys = keys.View()
	}
	return s, err
}

func walk(r io.Reader, fn func(Stored) error, etcd *mvcc.Loader) (Scanned, error) {
	w := walker{fn: fn}
	s, err := scan(r, &w, etcd)
	switch {
	case w.err != nil:
		return s, w.err
	case err != nil:
		return s, fmt.Errorf("read snapshot: %w", err)
	}
	return s, nil
}

// walker is the recordSink of Walk.
type walker struct {
	fn  func(Stored) error
	err error // returned by fn
}

func (w *walker) key(k Stored) error {
	w.err = w.fn(k)
	return w.err
}

func (w *walker) token(dedup.Token, int64, []byte) {}

// recordSink receives the keys, tokens and scripts of a snapshot.
type recordSink interface {
	key(Stored) error
	token(token dedup.Token, due int64, reply []byte)
	script(source []byte)
}

// scanner reads the records of a snapshot and validates their order and counts.
type scanner struct {
	Scanned
	sink             recordSink
	etcdLoader       *mvcc.Loader // nil if the etcd keyspace is skipped
	db               uint8
	libraries        []*lua.Library
	sawHeader, ended bool
	err              error // returned by the sink
}

// scan reads a complete snapshot into a sink, and its etcd keyspace into etcd unless that is nil.
func scan(r io.Reader, to recordSink, etcd *mvcc.Loader) (Scanned, error) {
	s := scanner{sink: to, etcdLoader: etcd}
	magic := make([]byte, len(snapshotMagic))
	if _, err := io.ReadFull(r, magic); err != nil {
		return s.Scanned, fmt.Errorf("%w: %w", ErrSnapshotFormat, err)
	}
	if string(magic) != snapshotMagic {
		return s.Scanned, fmt.Errorf("%w: it begins with %q", ErrSnapshotFormat, magic)
	}
	blocks := blockReader{r: r}
	for !s.ended {
		d, err := blocks.next()
		if err != nil {
			return s.Scanned, err
		}
		for d.More() && !d.Bad {
			s.record(d)
		}
		if s.err != nil {
			return s.Scanned, s.err
		}
		if err := blocks.finishBlock(d); err != nil {
			return s.Scanned, err
		}
	}
	return s.Scanned, nil
}

// record reads the next record. It marks d as bad if the record is invalid.
func (s *scanner) record(d *value.Decoder) {
	tag := d.Byte()
	if s.ended || s.sawHeader == (tag == recordHeader) {
		d.Fail() // the header must come first and only once, and nothing may follow the end
		return
	}
	switch tag {
	case recordHeader:
		s.sawHeader = true
		s.Now = d.Varint()
		s.version = d.Uvarint()
	case recordDB:
		s.db = d.Byte()
		if s.db >= Databases {
			d.Fail()
		}
	case recordKey:
		s.key(d)
	case recordToken:
		var token dedup.Token
		copy(token[:], d.Take(uint64(len(token))))
		due, reply := d.Varint(), d.Bytes()
		if due < 0 {
			d.Fail()
		}
		if !d.Bad {
			s.sink.token(token, due, reply)
			s.Tokens++
		}
	case recordScript:
		if source := d.Bytes(); !d.Bad {
			s.sink.script(source)
		}
	case recordUsers:
		s.Users = decodeUsers(d)
	case recordSource:
		s.Source = decodeSource(d)
	case recordLibrary, recordDelegatedLibrary:
		s.libraries = append(s.libraries, decodeLibrary(d, tag))
	case recordEtcd:
		s.etcdHeader(d)
	case recordEtcdData:
		s.etcdData(d)
	case recordEnd:
		s.ended = true
		countsMatch := d.Uvarint() == s.Keys && d.Uvarint() == s.Tokens
		if !countsMatch || s.Functions.Add(s.libraries...) != "" { // Add returns a function name that occurs twice
			d.Fail()
		}
	default:
		d.Fail()
	}
}

// key reads the record of a key and passes it to the sink.
func (s *scanner) key(d *value.Decoder) {
	kind := value.Kind(d.Byte())
	k := Stored{DB: s.db, Name: d.Bytes()}
	k.ExpireAt = d.Varint()
	k.version = d.Uvarint()
	k.Value = d.Value(kind)
	if d.Bad || k.ExpireAt < 0 || k.version == 0 || k.version > s.version {
		d.Fail()
		return
	}
	s.Keys++
	s.err = s.sink.key(k)
	if s.err != nil {
		d.Fail()
	}
}
