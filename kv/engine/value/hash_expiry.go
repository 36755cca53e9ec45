package value

import (
	"encoding/binary"
	"slices"
	"sort"
	"strings"

	"github.com/tidwall/btree"
)

// MaxFieldExpiry is the latest time at which a field may expire, in unix ms, as in Redis.
const MaxFieldExpiry = 1<<46 - 1

// maxSliceExpiries is the most expiry times that a hash keeps in a sorted slice. Beyond that it
// uses two B-trees.
const maxSliceExpiries = 64

// These are the approximate overheads of field expiry, in bytes.
const (
	expiriesOverhead   = 160 // per hash, including its slot in the database's expiry queue
	expiryOverhead     = 16  // per field in the slice
	treeExpiryOverhead = 48  // per field in the trees
)

// expiryTimeSize is the number of bytes before the name in an expiry.
const expiryTimeSize = 8

// expiry is the expiry time of a field (8 bytes, big endian), followed by the field's name. Sorting
// these strings sorts them by time.
type expiry string

func newExpiry(at int64, name []byte) expiry {
	var b strings.Builder
	b.Grow(expiryTimeSize + len(name))
	var head [expiryTimeSize]byte
	binary.BigEndian.PutUint64(head[:], uint64(at))
	b.Write(head[:])
	b.Write(name)
	return expiry(b.String())
}

func (e expiry) at() int64 {
	var head [expiryTimeSize]byte
	copy(head[:], e)
	return int64(binary.BigEndian.Uint64(head[:]))
}

func (e expiry) name() string { return string(e[expiryTimeSize:]) }

// expiries holds the expiry times of the fields of a hash. A nil *expiries is empty.
type expiries struct {
	few         []expiry // sorted; used while byTime is nil
	byTime      *btree.BTreeG[expiry]
	byName      *btree.BTreeG[expiry]
	stringBytes int // total length of the expiry strings

	// These are set only in a view that Hash.At returned. The view hides the fields that have
	// expired at now, and hidden is their number.
	now    int64
	hidden int
}

func (e *expiries) len() int {
	if e.byTime != nil {
		return e.byTime.Len()
	}
	return len(e.few)
}

func (e *expiries) size() int {
	switch {
	case e == nil:
		return 0
	case e.byTime != nil:
		return expiriesOverhead + e.stringBytes + treeExpiryOverhead*e.len()
	}
	return expiriesOverhead + e.stringBytes + expiryOverhead*len(e.few)
}

func (e *expiries) clone() *expiries {
	if e == nil {
		return nil
	}
	c := *e
	if e.byTime != nil {
		c.byTime, c.byName = e.byTime.Copy(), e.byName.Copy()
	}
	c.few = slices.Clone(e.few)
	return &c
}

// find returns the expiry of a field.
func (e *expiries) find(name []byte) (found expiry, ok bool) {
	if e.byName != nil {
		return e.byName.Get(newExpiry(0, name)) // byName ignores the time
	}
	for _, found := range e.few {
		if found.name() == string(name) {
			return found, true
		}
	}
	return "", false
}

// get returns when a field expires, 0 for never.
func (e *expiries) get(name []byte) int64 {
	if e == nil {
		return 0
	}
	if found, ok := e.find(name); ok {
		return found.at()
	}
	return 0
}

// set changes when a field expires, 0 for never.
func (e *expiries) set(name []byte, at int64) {
	if old, ok := e.find(name); ok {
		e.stringBytes -= len(old)
		if e.byTime != nil {
			e.byTime.Delete(old)
			e.byName.Delete(old)
		} else {
			i, _ := slices.BinarySearch(e.few, old)
			e.few = slices.Delete(e.few, i, i+1)
		}
	}
	if at == 0 {
		return
	}
	added := newExpiry(at, name)
	e.stringBytes += len(added)
	if e.byTime == nil && len(e.few) == maxSliceExpiries {
		e.convertToTrees()
	}
	if e.byTime != nil {
		e.byTime.Set(added)
		e.byName.Set(added)
		return
	}
	i, _ := slices.BinarySearch(e.few, added)
	e.few = slices.Insert(e.few, i, added)
}

// convertToTrees moves the expiry times from the slice to the trees.
func (e *expiries) convertToTrees() {
	options := btree.Options{NoLocks: true}
	e.byTime = btree.NewBTreeGOptions(func(a, b expiry) bool { return a < b }, options)
	e.byName = btree.NewBTreeGOptions(func(a, b expiry) bool { return a[expiryTimeSize:] < b[expiryTimeSize:] }, options)
	for _, old := range e.few {
		e.byTime.Set(old)
		e.byName.Set(old)
	}
	e.few = nil
}

// nth returns the expiry at index i, in the order of time.
func (e *expiries) nth(i int) expiry {
	if e.byTime != nil {
		found, _ := e.byTime.GetAt(i)
		return found
	}
	return e.few[i]
}

// hides reports whether a field is hidden.
func (e *expiries) hides(name []byte) bool {
	if e == nil || e.hidden == 0 {
		return false
	}
	at := e.get(name)
	return at != 0 && at <= e.now
}

func (e *expiries) hiddenFields() int {
	if e == nil {
		return 0
	}
	return e.hidden
}

// newExpiringHash returns an empty hash for which AddElement expects an expiry time with each
// field. Call dropEmptyExpiries after the last field.
func newExpiringHash() *Hash { return &Hash{expiries: &expiries{}} }

// dropEmptyExpiries frees v.expiries if no field expires.
func (v *Hash) dropEmptyExpiries() {
	if !v.hasExpiries() {
		v.expiries = nil
	}
}

// hasExpiries reports whether some fields expire.
func (v *Hash) hasExpiries() bool { return v != nil && v.expiries != nil && v.expiries.len() > 0 }

// NextExpiry returns when the next field expires, in unix ms, 0 if none does.
func (v *Hash) NextExpiry() int64 {
	if !v.hasExpiries() {
		return 0
	}
	return v.expiries.nth(0).at()
}

// HasExpiredField reports whether a field has expired at now (unix ms).
func (v *Hash) HasExpiredField(now int64) bool {
	at := v.NextExpiry()
	return at != 0 && at <= now
}

// Expiry returns when a field expires in unix ms, 0 for never.
func (v *Hash) Expiry(name []byte) int64 { return v.expiries.get(name) }

// Expire sets the expiry time of an existing field, or 0 for none.
func (v *Hash) Expire(name []byte, at int64) {
	if v.expiries == nil {
		if at == 0 {
			return
		}
		v.expiries = &expiries{}
	}
	v.expiries.set(name, at)
	v.dropEmptyExpiries()
}

// DeleteExpired removes up to limit fields that have expired at now, and returns their number.
func (v *Hash) DeleteExpired(now int64, limit int) int {
	n := 0
	for ; n < limit && v.HasExpiredField(now); n++ {
		v.Delete([]byte(v.expiries.nth(0).name()))
	}
	return n
}

// At returns a read-only view of the hash that hides the fields that have expired at now. The view
// shares memory with v.
func (v *Hash) At(now int64) *Hash {
	if !v.HasExpiredField(now) {
		return v
	}
	view, viewExpiries := *v, *v.expiries
	viewExpiries.now = now
	viewExpiries.hidden = sort.Search(viewExpiries.len(), func(i int) bool { return viewExpiries.nth(i).at() > now })
	view.expiries = &viewExpiries
	return &view
}
