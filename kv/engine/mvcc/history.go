package mvcc

import (
	"bytes"
	"iter"
	"slices"
	"sort"
)

// anchorInterval is the number of versions of a key from one anchor to the next. It is the longest
// walk from an anchor to a state, and the share of the puts that pay for an insertion into
// View.anchors.
const anchorInterval = 8

// change is a put or a deletion.
type change struct {
	kv   *KeyValue
	prev *KeyValue // the state that kv replaced, or nil if there was none or it has been released
	time int64     // log time
}

// isAnchor reports whether kv is in View.anchors for as long as its change is in View.changes.
func (kv *KeyValue) isAnchor() bool { return kv.Deleted() || kv.Version%anchorInterval == 0 }

// recordChange adds a change to the history.
func (s *Store) recordChange(c change) {
	o, v := s.edit(), &s.state
	v.changes.insert(o, v.changes.len, c)
	v.historyBytes += c.size() + c.prev.size()
	if !c.kv.Deleted() {
		v.recentPutBytes += c.kv.size()
	}
	if c.kv.isAnchor() {
		v.anchors.insert(o, v.findAnchorsAfter(c.kv.Key), c.kv)
	}
}

// size returns the bytes that c counts for, without c.prev. The KeyValue of a put is counted as a
// current key, or as the prev of a later change.
func (c change) size() int64 {
	if c.kv.Deleted() {
		return changeBytes + c.kv.size()
	}
	return changeBytes
}

// findChange returns the position of the first change with a revision of at least from.
func (v *View) findChange(from int64) int {
	pos, _ := v.changes.search(func(c change) bool { return c.kv.ModRevision >= from })
	return pos
}

// findAnchors returns the position of the first anchor whose key is at least key.
func (v *View) findAnchors(key []byte) int {
	pos, _ := v.anchors.search(func(kv *KeyValue) bool { return bytes.Compare(kv.Key, key) >= 0 })
	return pos
}

// findAnchorsAfter returns the position of the first anchor whose key is above key.
func (v *View) findAnchorsAfter(key []byte) int {
	pos, _ := v.anchors.search(func(kv *KeyValue) bool { return bytes.Compare(kv.Key, key) > 0 })
	return pos
}

// anchorSpan returns the positions [from, to) of the anchors of the keys in r.
func (v *View) anchorSpan(r KeyRange) (from, to int) {
	from = v.findAnchors(r.Key)
	to, _ = v.anchors.search(func(kv *KeyValue) bool { return r.endsBefore(kv.Key) })
	return from, max(from, to)
}

// replacedBy returns the prev of the change kv, or nil if the history does not have that change.
func (v *View) replacedBy(kv *KeyValue) *KeyValue {
	if kv.Version == 1 {
		return nil
	}
	_, c := v.changes.search(func(c change) bool {
		return c.kv.ModRevision > kv.ModRevision || c.kv.ModRevision == kv.ModRevision && c.kv.Sub >= kv.Sub
	})
	if c.kv == nil || c.kv.ModRevision != kv.ModRevision || !bytes.Equal(c.kv.Key, kv.Key) {
		return nil
	}
	return c.prev
}

// trail holds the points from which all states of one key can be reached by walking back.
type trail struct {
	current  *KeyValue // nil if the key is deleted
	from, to int       // the positions of its anchors
}

// trails iterates, in key order, over the keys of r that exist or have a deletion in the history.
func (v *View) trails(r KeyRange) iter.Seq[trail] {
	return func(yield func(trail) bool) {
		pos, end := v.anchorSpan(r)
		var key []byte // of the anchor at pos
		if pos < end {
			key = v.anchors.at(pos).Key
		}
		// takeAnchors returns a trail with the anchors of key, and moves on to the next key.
		takeAnchors := func(current *KeyValue) trail {
			t := trail{current: current, from: pos, to: pos + 1}
			if t.to < end && bytes.Equal(v.anchors.at(t.to).Key, key) {
				t.to = v.findAnchorsAfter(key)
			}
			pos = t.to
			if pos < end {
				key = v.anchors.at(pos).Key
			}
			return t
		}
		for kv := range v.live.between(v.liveSpan(r)) {
			for pos < end && bytes.Compare(key, kv.Key) < 0 {
				if !yield(takeAnchors(nil)) {
					return
				}
			}
			t := trail{current: kv}
			if pos < end && bytes.Equal(key, kv.Key) {
				t = takeAnchors(kv)
			}
			if !yield(t) {
				return
			}
		}
		for pos < end {
			if !yield(takeAnchors(nil)) {
				return
			}
		}
	}
}

// newest returns the last change of the key of t.
func (v *View) newest(t trail) *KeyValue {
	if t.current != nil {
		return t.current
	}
	return v.anchors.at(t.to - 1)
}

// firstAnchorAfter returns the position of the first anchor of t above a revision, or t.to.
func (v *View) firstAnchorAfter(t trail, revision int64) int {
	return t.from + sort.Search(t.to-t.from, func(i int) bool { return v.anchors.at(t.from+i).ModRevision > revision })
}

// stateAt returns the state that the key of t had at a revision, or nil if the key was absent. The
// revision must be at least Oldest.
func (v *View) stateAt(m *meter, t trail, revision int64) *KeyValue {
	kv := t.current
	if kv != nil && kv.ModRevision <= revision {
		return kv
	}
	// The walk cannot pass a deletion, because the first deletion after the revision is an anchor.
	if pos := v.firstAnchorAfter(t, revision); pos < t.to {
		kv = v.anchors.at(pos)
	}
	for kv != nil && kv.ModRevision > revision {
		m.spend(seekSteps, 0)
		kv = v.replacedBy(kv)
	}
	return kv
}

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
// For a key without such changes it yields the newest state or deletion, which the caller must skip.
// So the caller can limit the work by counting what it receives.
func (v *View) History(r KeyRange, from int64) iter.Seq[*KeyValue] {
	return func(yield func(*KeyValue) bool) {
		// yieldUpTo yields last, preceded by the changes since the anchor before it.
		yieldUpTo := func(last *KeyValue) bool {
			run := append(make([]*KeyValue, 0, anchorInterval), last)
			for kv := v.replacedBy(last); kv != nil && kv.ModRevision >= from && !kv.isAnchor(); kv = v.replacedBy(kv) {
				run = append(run, kv)
			}
			for _, kv := range slices.Backward(run) {
				if !yield(kv) {
					return false
				}
			}
			return true
		}
		for t := range v.trails(r) {
			if newest := v.newest(t); newest.ModRevision < from {
				if !yield(newest) {
					return
				}
				continue
			}
			for anchor := range v.anchors.between(v.firstAnchorAfter(t, from-1), t.to) {
				if !yieldUpTo(anchor) {
					return
				}
			}
			if t.current != nil && !t.current.isAnchor() && !yieldUpTo(t.current) {
				return
			}
		}
	}
}

// Previous returns the state of kv's key in the revision before the change kv. It returns nil if the
// change created the key, or if that revision is below Oldest.
func (v *View) Previous(kv *KeyValue) *KeyValue {
	if kv.ModRevision <= v.oldest {
		return nil
	}
	prev := v.replacedBy(kv)
	if prev == nil || prev.ModRevision < kv.ModRevision {
		return prev
	}
	// The key has changed more than once in the revision.
	t := trail{current: v.Get(kv.Key)}
	t.from, t.to = v.anchorSpan(KeyRange{Key: kv.Key})
	return v.stateAt(&meter{}, t, kv.ModRevision-1)
}
