package mvcc

import (
	"bytes"
	"math"
)

// isCurrent reports whether a read at revision sees exactly the keys in live.
func (v *View) isCurrent(revision int64) bool { return revision <= 0 || revision >= v.revision }

// scan calls yield with the keys of r at a revision, in key order. It stops early if yield returns
// false or the meter is exceeded.
//
// The state of a key at an old revision is either still its current state, or one of its elements in
// past. scan merges these two sources.
func (v *View) scan(m *meter, r KeyRange, revision int64, yield func(*KeyValue) bool) {
	m.spend(seekSteps+r.boundBytes()/keyBytesPerStep, 0)
	from, to := v.liveSpan(r)
	if v.isCurrent(revision) {
		for kv := range v.live.between(from, to) {
			if !m.spend(scanSteps, 0) || !yield(kv) {
				return
			}
		}
		return
	}
	past := pastCursor{view: v, meter: m, revision: revision}
	pastFrom, pastTo := v.pastSpan(r)
	past.end = pastTo
	past.moveTo(pastFrom)
	for kv := range v.live.between(from, to) {
		if !m.spend(scanSteps+int64(len(kv.Key))/bytesPerStep, 0) || !past.yieldUpTo(kv.Key, yield) {
			return
		}
		if kv.ModRevision <= revision && !yield(kv) {
			return
		}
	}
	past.yieldUpTo(nil, yield)
}

// pastSpan returns the positions [from, to) that the states of the keys of r have in past.
func (v *View) pastSpan(r KeyRange) (from, to int) {
	from, _ = v.findPast(r.Key, 0)
	to, _ = v.past.search(func(p pastState) bool { return r.endsBefore(p.kv.Key) })
	return from, max(from, to)
}

// pastCursor finds the elements of View.past that were current at one revision. It needs at most two
// searches for a key, however many states the key has had.
type pastCursor struct {
	view     *View
	meter    *meter
	revision int64
	pos, end int
	state    pastState // at pos, if pos < end
}

func (c *pastCursor) moveTo(pos int) {
	c.pos = pos
	if pos < c.end {
		c.state = c.view.past.at(pos)
	}
}

// yieldUpTo calls yield with the states of the keys up to and including last, or of all remaining
// keys if last is nil. It reports whether the scan should continue.
func (c *pastCursor) yieldUpTo(last []byte, yield func(*KeyValue) bool) bool {
	for c.pos < c.end && (last == nil || bytes.Compare(c.state.kv.Key, last) <= 0) {
		state := c.state
		key := state.kv.Key
		if !c.meter.spend(2*scanSteps+int64(len(key))/bytesPerStep, 0) {
			return false
		}
		tooOld := state.until <= c.revision
		if !tooOld && state.kv.ModRevision <= c.revision && !yield(state.kv) {
			return false
		}
		c.moveTo(c.pos + 1)
		if c.pos == c.end || !bytes.Equal(c.state.kv.Key, key) {
			continue
		}
		// The key has further states. Skip to the state at the revision, or to the next key.
		target := int64(math.MaxInt64)
		if tooOld {
			target = c.revision
		}
		c.meter.spendSeek(key)
		c.pos, c.state = c.view.findPast(key, target)
	}
	return true
}

// count returns the number of keys that r had at a revision.
func (v *View) count(m *meter, r KeyRange, revision int64) int64 {
	m.spend(seekSteps+r.boundBytes()/keyBytesPerStep, 0)
	from, to := v.liveSpan(r)
	count := int64(to - from)
	if v.isCurrent(revision) {
		return count
	}
	// Either scan the range, or correct the current count by the changes since the revision. The
	// second way suits a client that pages through a large range at a recent revision.
	pastFrom, pastTo := v.pastSpan(r)
	firstChange := v.findChange(revision + 1)
	if len(r.End) == 0 || to-from+pastTo-pastFrom < v.changes.len-firstChange {
		count = 0
		v.scan(m, r, revision, func(*KeyValue) bool {
			count++
			return true
		})
		return count
	}
	for c := range v.changes.between(firstChange, v.changes.len) {
		if !m.spend(scanSteps+int64(len(c.kv.Key))/bytesPerStep, 0) {
			break
		}
		switch {
		case c.kv.Version == 1 && r.Contains(c.kv.Key):
			count--
		case c.kv.Deleted() && r.Contains(c.kv.Key):
			count++
		}
	}
	return count
}
