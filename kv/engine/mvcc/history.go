package mvcc

import "bytes"

const (
	// maintainChanges is how many changes one call of Maintain or one Compact removes at most.
	maintainChanges = 4096

	// A request removes up to one change for every putBytesPerTrim bytes that it puts. That is more
	// than two changes per put, which covers the put and a later deletion of its key. It also frees
	// more bytes than the request adds, even if the oldest changes are the smallest.
	putBytesPerTrim = 16

	// graceMillis is how long a revision may stay although the history exceeds Settings.HistoryBytes.
	graceMillis = 5000

	// graceFactor ends the grace period early: once the puts since the compacted revision amount to
	// this many times Settings.HistoryBytes.
	graceFactor = 2
)

// recordChange adds a change to the history. prev is the state that it replaces, or nil.
func (s *Store) recordChange(prev *KeyValue, c change) {
	o, v := s.edit(), &s.state
	v.changes.insert(o, v.changes.len, c)
	v.historyBytes += c.size()
	if !c.kv.Deleted() {
		v.recentPutBytes += c.kv.size()
	}
	// A state that is replaced within its own revision was never visible.
	if revision := c.kv.ModRevision; prev != nil && prev.ModRevision < revision {
		pos, _ := v.findPast(prev.Key, revision)
		v.past.insert(o, pos, pastState{kv: prev, until: revision})
		v.historyBytes += prev.size()
	}
}

// size returns the bytes that c counts for. The KeyValue of a put is counted in live or in past.
func (c change) size() int64 {
	if c.kv.Deleted() {
		return changeBytes + c.kv.size()
	}
	return changeBytes
}

// compact runs a Compact request.
func (w *writer) compact(revision int64) error {
	switch {
	case revision <= w.state.compacted:
		return ErrCompacted
	case revision > w.state.revision:
		return ErrFutureRevision
	}
	w.meter.spend(int64(min(w.state.findChange(revision+1), maintainChanges))*deleteSteps, 0)
	if err := w.meter.settle(); err != nil {
		return err
	}
	w.edit()
	w.state.compacted = revision
	w.trimHistory(w.env.Now, maintainChanges)
	return nil
}

// trimHistory frees the memory of up to limit compacted changes. When there are none left, it raises
// the compacted revision as far as the settings demand.
//
// A change is freed in two stages. Once its revision is the compacted revision, nobody can read the
// state that it replaced, and it is released. Watchers can still start at that revision, so the
// change itself is dropped only when the compacted revision is higher.
func (s *Store) trimHistory(now int64, limit int) {
	v := &s.state
	for range limit {
		if v.canDrop() {
			s.dropChange()
			continue
		}
		if v.released == v.changes.len {
			return
		}
		next := v.changes.at(v.released)
		if next.kv.ModRevision > v.compacted {
			if now < v.compactionTime(next) {
				return
			}
			s.edit()
			v.compacted = next.kv.ModRevision
		}
		s.releaseChange(next)
		if v.canDrop() {
			s.dropChange()
		}
	}
}

// canDrop reports whether the oldest change is released and below the compacted revision.
func (v *View) canDrop() bool {
	return v.released > 0 && v.changes.at(0).kv.ModRevision < v.compacted
}

func (s *Store) dropChange() {
	o, v := s.edit(), &s.state
	v.historyBytes -= v.changes.at(0).size()
	v.changes.remove(o, 0)
	v.released--
}

// releaseChange removes the state that c replaced. c is the oldest change that is not released.
func (s *Store) releaseChange(c change) {
	o, v := s.edit(), &s.state
	v.released++
	if !c.kv.Deleted() {
		v.recentPutBytes -= c.kv.size()
	}
	pos, p := v.findPast(c.kv.Key, c.kv.ModRevision-1)
	if p.until == c.kv.ModRevision && bytes.Equal(p.kv.Key, c.kv.Key) {
		v.past.remove(o, pos)
		v.historyBytes -= p.kv.size()
	}
}

// compactionTime returns the log time from which automatic compaction moves on to the revision of
// next, the first change after the compacted revision.
//
// A history that is too large gets a grace period, because one large deletion would otherwise cut off
// every watcher that is a moment behind. A deletion needs little new memory, since it only moves keys
// into the history. Puts do need new memory, so too many of them end the grace period.
func (v *View) compactionTime(next change) int64 {
	age := v.settings.HistoryAge.Milliseconds()
	switch {
	case v.historyBytes <= v.settings.HistoryBytes:
		return next.time + age
	case v.recentPutBytes/graceFactor > v.settings.HistoryBytes && next.kv.ModRevision < v.revision:
		return next.time
	}
	return next.time + min(age, graceMillis)
}

// historyDue returns the log time at which trimHistory should run if no write comes first.
func (v *View) historyDue() (ms int64, ok bool) {
	if v.canDrop() {
		return v.changes.at(0).time, true
	}
	if v.released == v.changes.len {
		return 0, false
	}
	next := v.changes.at(v.released)
	if next.kv.ModRevision <= v.compacted {
		return next.time, true
	}
	// Waiting a tenth longer lets one log entry compact many revisions, so that a cluster without
	// writes is woken about ten times.
	due := v.compactionTime(next)
	return due + (due-next.time)/10, true
}
