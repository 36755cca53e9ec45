package mvcc

import (
	"bytes"
	"iter"
	"math"
)

// Changes iterates over all changes with ModRevision >= from in the order in which etcd reports them.
// It begins at Oldest if from is lower.
func (v *View) Changes(from int64) iter.Seq[*KeyValue] {
	return func(yield func(*KeyValue) bool) {
		for c := range v.changes.between(v.findChange(max(from, v.oldest)), v.changes.len) {
			if !yield(c.kv) {
				return
			}
		}
	}
}

// History iterates over the changes of the keys in r with ModRevision >= from, by key and then in the
// order of Changes. from must be at least Oldest.
//
// It also yields older states, which the caller must skip: at least one for a key that has no such
// changes, and at most two for any key. So the caller can limit the work by counting what it receives.
func (v *View) History(r KeyRange, from int64) iter.Seq[*KeyValue] {
	return func(yield func(*KeyValue) bool) {
		pos, end := v.pastSpan(r)
		// yieldPast yields the elements of past up to the key last, or all if last is nil.
		yieldPast := func(last []byte) bool {
			for pos < end {
				kv := v.past.at(pos).kv
				if last != nil && bytes.Compare(kv.Key, last) > 0 {
					break
				}
				if !yield(kv) {
					return false
				}
				pos++
				if kv.ModRevision < from {
					pos, _ = v.past.search(func(p pastState) bool {
						order := bytes.Compare(p.kv.Key, kv.Key)
						return order > 0 || order == 0 && p.kv.ModRevision >= from
					})
				}
			}
			return true
		}
		for kv := range v.live.between(v.liveSpan(r)) {
			if !yieldPast(kv.Key) || !yield(kv) {
				return
			}
		}
		yieldPast(nil)
	}
}

// Previous returns the state of kv's key in the revision before the change kv. It returns nil if the
// change created the key, or if that revision is below Oldest.
func (v *View) Previous(kv *KeyValue) *KeyValue {
	if kv.Version == 1 || kv.ModRevision <= v.oldest {
		return nil
	}
	_, p := v.findPast(kv.Key, kv.ModRevision-1)
	if !p.precedes(kv) {
		return nil
	}
	return p.kv
}

// precedes reports whether p is the state that the key of kv had in the revision before kv.
func (p pastState) precedes(kv *KeyValue) bool {
	return p.kv != nil && p.until == kv.ModRevision && p.kv.ModRevision < p.until && bytes.Equal(p.kv.Key, kv.Key)
}

// recordChange adds a change to the history. prev is the state that it replaces, or nil.
func (s *Store) recordChange(prev *KeyValue, c change) {
	o, v := s.edit(), &s.state
	v.changes.insert(o, v.changes.len, c)
	v.historyBytes += changeBytes
	if !c.kv.Deleted() {
		v.recentPutBytes += c.kv.size()
		if prev == nil {
			return
		}
	}
	pos, _ := v.findPast(c.kv.Key, math.MaxInt64)
	if prev != nil {
		v.past.insert(o, pos, pastState{kv: prev, until: c.kv.ModRevision})
		v.historyBytes += prev.size()
		pos++
	}
	if c.kv.Deleted() {
		v.past.insert(o, pos, pastState{kv: c.kv, until: c.kv.ModRevision})
		v.historyBytes += c.kv.size()
	}
}
