package keyspace

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/dedup"
	"pingd/kv/engine/value"
)

// HashVersion identifies the algorithm of Frozen.Hash. Nodes compare only hashes of the same
// version, so every change of the result for an existing state needs a new number.
const HashVersion = 1

// StateHash summarizes the state of a store.
type StateHash struct {
	Sum  uint64
	Keys uint64 // in the databases and in the etcd keyspace
}

// Frozen is the state as it was when Store.Freeze was called.
type Frozen struct{ snapshot *Snapshot }

// Freeze freezes the current state for Frozen.Hash, in time that does not depend on the number of
// keys. It is independent of Store.Snapshot, but closes an earlier Frozen. The caller must Close
// the result.
func (s *Store) Freeze() *Frozen { return &Frozen{s.freeze(forHashing)} }

// Close releases the frozen state. It may be called more than once.
func (f *Frozen) Close() { f.snapshot.Close() }

// Hash returns the hash that replicas compare. It may run while the store changes, and can be
// called once. After every small amount of work, even within a large value, it calls pause without
// holding a lock, and gives up if pause returns an error.
//
// The hash covers everything that decides the results of later log entries: log time, keys with
// their values, expiry and versions (which WATCH compares), tokens, scripts, functions, users, the
// position in a copied Redis server, and the etcd keyspace with its history and leases. Unlike
// Store.Digest, it ignores how a value is stored: the encoding of a string and the order of the
// elements of a hash, set or sorted set. It also ignores the replies stored with tokens, because error
// texts may differ between versions.
//
// It returns ErrSnapshotClosed or an error from pause.
func (f *Frozen) Hash(pause func() error) (StateHash, error) {
	s := f.snapshot
	h := hasher{pause: pause}
	sum := combine(uint64(s.now), s.version)
	var keys uint64
	for db := range s.databases {
		dbSum, dbKeys := h.database(s, uint8(db))
		sum = combine(sum, dbSum)
		keys += dbKeys
	}
	sum = combine(sum, h.tokens(s.tokens))
	for _, source := range s.scripts {
		sum = combine(sum, h.bytes(source))
	}
	for _, lib := range s.functions.All() {
		sum = combine(sum, h.bytes([]byte(lib.Source)))
		if lib.Delegated {
			sum = combine(sum, recordDelegatedLibrary)
		}
	}
	sum = combine(sum, h.bytes(appendUsers(nil, s.users)))
	sum = combine(sum, h.bytes(appendSource(nil, s.source)))
	_ = s.etcd.eachRecord(func(record []byte) error { // returns h.err
		sum = combine(sum, h.bytes(record))
		return h.err
	})
	if s.etcd.view != nil {
		keys += uint64(s.etcd.view.Stats().Keys)
	}
	if h.err != nil {
		return StateHash{}, h.err
	}
	return StateHash{Sum: sum, Keys: keys}, nil
}

const (
	// workPerPause is the number of bytes that are hashed between two pauses. itemWork is added for
	// each string, because reaching it in memory takes about as long as hashing that many bytes.
	workPerPause = 256 << 10
	itemWork     = 256
)

// hasher hashes parts of the state. It adds the hashes of unordered items, and chains the hashes of
// ordered items with combine. Once err is set, all results are meaningless.
type hasher struct {
	pause  func() error
	work   int // since the last pause
	err    error
	number [20]byte // for the digits of a value.Number
}

// combine returns a hash of two numbers that depends on their order. The last three lines are the
// output function of SplitMix64.
func combine(a, b uint64) uint64 {
	x := bits.RotateLeft64(a*0x9e3779b97f4a7c15, 29) + b + 1
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// charge counts work, and pauses once workPerPause has accumulated.
func (h *hasher) charge(work int) {
	h.work += work
	if h.work >= workPerPause && h.err == nil {
		h.work = 0
		h.err = h.pause()
	}
}

// bytes hashes a string. It pauses within a long one.
func (h *hasher) bytes(b []byte) uint64 {
	if len(b) <= workPerPause {
		h.charge(itemWork + len(b))
		return xxhash.Sum64(b)
	}
	digest := xxhash.New()
	for len(b) > 0 && h.err == nil {
		n := min(len(b), workPerPause)
		_, _ = digest.Write(b[:n])
		h.charge(n)
		b = b[n:]
	}
	return digest.Sum64()
}

// database returns the hash and the number of the keys of one database.
func (h *hasher) database(s *Snapshot, db uint8) (sum, keys uint64) {
	for pos := uint64(0); h.err == nil; {
		batch, next, err := s.copySpan(db, pos)
		if err != nil {
			h.err = err
			break
		}
		for i := range batch {
			sum += h.entry(&batch[i])
		}
		keys += uint64(len(batch))
		if next == 0 {
			break
		}
		pos = next
	}
	return sum, keys
}

func (h *hasher) entry(ent *Entry) uint64 {
	val := ent.value()
	sum := combine(h.bytes(ent.Name()), xxhash.Sum64String(val.Type().Name))
	sum = combine(sum, uint64(ent.ExpireAt))
	sum = combine(sum, ent.Version)
	return combine(sum, h.value(val))
}

func (h *hasher) value(val value.Value) uint64 {
	switch val.(type) {
	case *value.Text, *value.Number:
		return h.bytes(value.Bytes(val, h.number[:]))
	default:
		return h.container(val)
	}
}

func (h *hasher) container(val value.Value) (sum uint64) {
	switch val := val.(type) {
	case *value.List:
		val.Each(0, func(element []byte) bool {
			sum = combine(sum, h.bytes(element))
			return h.err == nil
		})
	case *value.SortedSet:
		val.Each(0, func(member []byte, score float64) bool {
			if score == 0 {
				score = 0 // -0 is the same score
			}
			sum += combine(h.bytes(member), math.Float64bits(score))
			return h.err == nil
		})
	default: // stream elements include their IDs, and hash elements their expiry times
		val.EachElement(func(a, b []byte) bool {
			sum += combine(h.bytes(a), h.bytes(b))
			return h.err == nil
		})
	}
	return sum
}

func (h *hasher) tokens(tokens dedup.View) (sum uint64) {
	_ = tokens.Each(func(token dedup.Token, due int64, _ []byte) error { // returns h.err
		name := combine(binary.LittleEndian.Uint64(token[:]), binary.LittleEndian.Uint64(token[8:]))
		sum += combine(name, uint64(due))
		h.charge(len(token))
		return h.err
	})
	return sum
}
