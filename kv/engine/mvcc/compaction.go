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

	// The default size of the history is at most 1/memoryDivisor of the store's memory limit, but at
	// least minDefaultHistory bytes.
	memoryDivisor     = 16
	minDefaultHistory = 1 << 20
)

// SetMaxMemory sets the memory limit of the store that holds the keyspace, or 0 for none. The limit
// lowers Settings.HistoryBytes if that has its default value, so that old revisions do not displace
// the data of a small store.
//
// The limit is not in snapshots. The caller must set it at the start of every log entry, to a value
// from that entry.
func (s *Store) SetMaxMemory(bytes int64) { s.maxMemory = bytes }

// historyLimit returns the size above which the history is discarded.
func (s *Store) historyLimit() int64 {
	limit := s.state.settings.HistoryBytes
	if limit != DefaultHistoryBytes || s.maxMemory <= 0 {
		return limit
	}
	return min(limit, max(s.maxMemory/memoryDivisor, minDefaultHistory))
}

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
		case now >= s.discardTime(next):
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
func (s *Store) discardTime(next change) int64 {
	v, limit := &s.state, s.historyLimit()
	age := v.settings.HistoryAge.Milliseconds()
	tooLarge := v.historyBytes > limit
	tooManyPuts := v.recentPutBytes/graceFactor > limit
	switch revision := next.kv.ModRevision; {
	case tooLarge && tooManyPuts && revision < v.revision:
		return next.time
	case tooLarge || revision <= v.compacted:
		return next.time + min(age, graceMillis)
	}
	return next.time + age
}

// historyDue returns the log time at which trimHistory should run if no write comes first.
func (s *Store) historyDue() (ms int64, ok bool) {
	v := &s.state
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
	due := s.discardTime(next)
	return due + (due-next.time)/10, true
}
