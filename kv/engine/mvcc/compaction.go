package mvcc

const (
	// maintainTrims is the limit of trimHistory for one call of Maintain.
	maintainTrims = 8192

	// A request does one step of trimHistory for every putBytesPerTrim bytes that it puts. That is at
	// least seven steps per put, and discarding a put and a later deletion of its key takes six. The
	// steps also free more bytes than the request adds, even if the oldest changes are the smallest.
	putBytesPerTrim = 16

	// graceMillis is how long a revision stays although it is compacted or the history is too large.
	graceMillis = 5000

	// graceFactor ends the grace period early: once the puts since the oldest revision amount to
	// this many times Settings.HistoryBytes.
	graceFactor = 2
)

// compact runs a Compact request. trimHistory frees the memory later.
func (s *Store) compact(revision int64) error {
	switch {
	case revision <= s.state.compacted:
		return ErrCompacted
	case revision > s.state.revision:
		return ErrFutureRevision
	}
	s.edit()
	s.state.compacted = revision
	return nil
}

// trimHistory does up to limit steps of discarding the revisions that are due.
//
// A change is discarded in two steps. Once its revision is the oldest, nobody can read the state that
// it replaced, and it is released. Watchers can still start at that revision, so the change itself is
// dropped only when the oldest revision is higher.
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
		switch revision := next.kv.ModRevision; {
		case revision <= v.oldest:
			s.releaseChange(next)
		case now >= v.discardTime(next):
			s.edit()
			v.oldest, v.compacted = revision, max(v.compacted, revision)
		default:
			return
		}
	}
}

// canDrop reports whether the first change is released and below the oldest revision.
func (v *View) canDrop() bool {
	return v.released > 0 && v.changes.at(0).kv.ModRevision < v.oldest
}

// releaseChange lets go of the state that c replaced. c is the first change that is not released.
func (s *Store) releaseChange(c change) {
	o, v := s.edit(), &s.state
	v.historyBytes -= c.prev.size()
	if !c.kv.Deleted() {
		v.recentPutBytes -= c.kv.size()
	}
	// A state of the same revision is a change too, which History finds through this link.
	if c.prev != nil && c.prev.ModRevision < c.kv.ModRevision {
		c.prev = nil
		v.changes.replace(o, v.released, c)
	}
	v.released++
}

// dropChange removes the first change, which is released.
func (s *Store) dropChange() {
	o, v := s.edit(), &s.state
	c := v.changes.at(0)
	v.changes.remove(o, 0)
	v.released--
	v.historyBytes -= c.size()
	if c.kv.isAnchor() {
		v.anchors.remove(o, v.findAnchors(c.kv.Key))
	}
}

// discardTime returns the log time from which the revision of next, the first change after the oldest
// revision, may become the oldest revision.
//
// The grace period costs little after a deletion, which only moves keys into the history. Puts need
// new memory, so too many of them end it.
func (v *View) discardTime(next change) int64 {
	age := v.settings.HistoryAge.Milliseconds()
	tooLarge := v.historyBytes > v.settings.HistoryBytes
	tooManyPuts := v.recentPutBytes/graceFactor > v.settings.HistoryBytes
	switch revision := next.kv.ModRevision; {
	case tooLarge && tooManyPuts && revision < v.revision:
		return next.time
	case tooLarge || revision <= v.compacted:
		return next.time + min(age, graceMillis)
	}
	return next.time + age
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
	if next.kv.ModRevision <= v.oldest {
		return next.time, true
	}
	// Waiting a tenth longer lets one log entry discard many revisions, so that a cluster without
	// writes is woken about ten times.
	due := v.discardTime(next)
	return due + (due-next.time)/10, true
}
