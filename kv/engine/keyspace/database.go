package keyspace

import (
	"bytes"

	"github.com/tidwall/btree"

	"pingd/kv/engine/exthash"
)

// database is one numbered database. A nil *database is empty and read-only.
type database struct {
	databaseSize

	table      *exthash.Table[*Entry]
	expiries   expiryQueue         // keys that expire, ordered by time
	systemKeys map[*Entry]struct{} // index of the system keys
	suspended  expiryQueue         // replaces expiries for user keys while there is a Source; otherwise nil

	// fieldExpiries orders the hashes that have expiring fields by their earliest expiry time.
	// fieldExpiryOf holds the time under which each hash is listed there. Both are nil until the
	// first field gets an expiry time.
	fieldExpiries expiryQueue
	fieldExpiryOf map[*Entry]int64
}

// databaseSize is the approximate memory of a database, in bytes.
type databaseSize struct {
	bytes  int64 // sum of Entry.Size
	weight int64 // sum of Entry.weight, which is the same on every replica
}

// expiry is an item of an expiryQueue. at is in unix ms.
type expiry struct {
	at  int64
	ent *Entry
}

// expiryQueue is a *btree.BTreeG[expiry]. The interface saves compile time: Go compiles all methods
// of a generic type again in each package that uses a struct with a field of that type.
type expiryQueue interface {
	Set(expiry) (expiry, bool)
	Delete(expiry) (expiry, bool)
	Min() (expiry, bool)
	GetAt(i int) (expiry, bool)
	Scan(func(expiry) bool)
	Len() int
}

func newDatabase() *database {
	return &database{table: exthash.New[*Entry](), expiries: newExpiryQueue()}
}

// newExpiryQueue returns an empty queue. Keys that expire at the same time are ordered by name, so
// that all replicas remove them in the same order.
func newExpiryQueue() expiryQueue {
	less := func(a, b expiry) bool {
		if a.at != b.at {
			return a.at < b.at
		}
		return bytes.Compare(a.ent.Name(), b.ent.Name()) < 0
	}
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

// queueFor returns the queue in which the expiry of an entry belongs.
func (d *database) queueFor(ent *Entry) expiryQueue {
	if d.suspended != nil && !IsSystemKey(ent.Name()) {
		return d.suspended
	}
	return d.expiries
}

func (d *database) nextKeyExpiry() (expiry, bool) {
	if d == nil {
		return expiry{}, false
	}
	return d.expiries.Min()
}

// lookup returns the entry of key, or nil. h is the hash of the key.
func (d *database) lookup(h uint64, key []byte) *Entry {
	if d == nil {
		return nil
	}
	ent, _ := d.table.Get(h, key)
	return ent
}

func (d *database) len() int {
	if d == nil {
		return 0
	}
	return d.table.Len()
}

// saveForSnapshots saves the current state of an entry for snap and for all older open snapshots
// that still need it.
func (d *database) saveForSnapshots(ent *Entry, snap *Snapshot) {
	for ; snap != nil; snap = snap.older {
		snap.save(d, ent)
	}
}

// insert adds an entry whose key does not exist yet.
func (d *database) insert(ent *Entry) {
	if IsSystemKey(ent.Name()) {
		if d.systemKeys == nil {
			d.systemKeys = map[*Entry]struct{}{}
		}
		d.systemKeys[ent] = struct{}{}
	}
	d.table.Put(ent.hash(), ent)
	d.bytes += ent.Size()
	d.weight += ent.weight()
	if ent.ExpireAt != 0 {
		d.queueFor(ent).Set(expiry{at: ent.ExpireAt, ent: ent})
	}
	d.updateFieldExpiry(ent, false /* removed */)
}

// delete removes an entry. The caller must have called saveForSnapshots.
func (d *database) delete(ent *Entry) {
	delete(d.systemKeys, ent)
	d.updateFieldExpiry(ent, true /* removed */)
	if ent.ExpireAt != 0 {
		d.queueFor(ent).Delete(expiry{at: ent.ExpireAt, ent: ent})
	}
	d.bytes -= ent.Size()
	d.weight -= ent.weight()
	d.table.Delete(ent.hash(), ent.Name())
}

// setExpire sets the expiry time of an entry. The caller must have called saveForSnapshots.
func (d *database) setExpire(ent *Entry, at int64) {
	if ent.ExpireAt == at {
		return
	}
	if ent.ExpireAt != 0 {
		d.queueFor(ent).Delete(expiry{at: ent.ExpireAt, ent: ent})
		d.bytes -= expiryOverhead
	}
	ent.ExpireAt = at
	if at != 0 {
		d.queueFor(ent).Set(expiry{at: at, ent: ent})
		d.bytes += expiryOverhead
	}
}
