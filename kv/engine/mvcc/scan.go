package mvcc

// isCurrent reports whether a read at revision sees exactly the keys in live.
func (v *View) isCurrent(revision int64) bool { return revision <= 0 || revision >= v.revision }

// scan calls yield with the keys of r at a revision, in key order. It stops early if yield returns
// false or the meter is exceeded.
func (v *View) scan(m *meter, r KeyRange, revision int64, yield func(*KeyValue) bool) {
	m.spendSeek(r)
	switch {
	case !v.isCurrent(revision):
		for t := range v.trails(r) {
			steps := scanSteps + int64(len(v.newest(t).Key))/keyBytesPerStep
			if t.to > t.from {
				steps += seekSteps
			}
			if !m.spend(steps, 0) {
				return
			}
			if kv := v.stateAt(m, t, revision); kv != nil && !yield(kv) {
				return
			}
		}
	case len(r.End) == 0:
		if kv := v.Get(r.Key); kv != nil {
			yield(kv)
		}
	default:
		for kv := range v.live.between(v.liveSpan(r)) {
			if !m.spend(scanSteps, 0) || !yield(kv) {
				return
			}
		}
	}
}

// count returns the number of keys that r had at a revision.
func (v *View) count(m *meter, r KeyRange, revision int64) int64 {
	m.spendSeek(r)
	from, to := v.liveSpan(r)
	count := int64(to - from)
	if v.isCurrent(revision) {
		return count
	}
	// Either scan the range, or correct the current count by the changes since the revision. The
	// second way suits a client that pages through a large range at a recent revision.
	anchorsFrom, anchorsTo := v.anchorSpan(r)
	firstChange := v.findChange(revision + 1)
	if len(r.End) == 0 || to-from+anchorsTo-anchorsFrom < v.changes.len-firstChange {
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
