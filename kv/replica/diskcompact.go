package replica

import "time"

// lowDiskCompactor takes the snapshots of a node whose disk is nearly full. The log grows even
// while most writes are refused, because backends keep renewing the keys with which they register.
// Old segments (the files of the log) therefore have to be freed. A snapshot needs space itself,
// however, and an attempt that does not fit would fill the disk completely.
type lowDiskCompactor struct {
	r         *Replica
	notBefore time.Time // earliest time of the next attempt
	warned    bool      // the log has said that a snapshot does not fit
}

const (
	// snapshotMargin is the space that must remain free after a snapshot, for the log's index.
	snapshotMargin = 1 << 20
	// snapshotRetry is the pause after a snapshot has failed on a nearly full disk.
	snapshotRetry = time.Minute
	// minShrinkage is how many bytes deleted data must free to be worth a snapshot.
	minShrinkage = 4 << 20
)

// compact takes a snapshot if that frees disk space or the log has become long, provided that the
// snapshot fits. Replica.keepSnapshots calls it regularly while the disk is nearly full.
//
// A snapshot frees space in two cases. Either the log has segments before its last segment, which
// can then be deleted, or the data has shrunk to less than half of the previous snapshot. A request
// by ShortenLog also causes a snapshot.
func (c *lowDiskCompactor) compact() {
	r := c.r
	if time.Now().Before(c.notBefore) {
		return
	}
	grown, entries := r.store.Logs.Growth()
	snapshotIndex, snapshotBytes, _ := r.lastSnapshot()
	applied, _ := r.fsm.Applied()
	if applied <= snapshotIndex {
		return
	}
	dataBytes := r.engine.Stats().Bytes
	trailing := max(uint64(entries), r.cfg.MinTrailing)

	// Only complete segments are freed, so the entries of the last segment are kept for other
	// nodes.
	segment := r.store.Logs.LastSegment()
	freesSegments := segment.Earlier > 0 && applied >= segment.First+r.cfg.MinTrailing
	if freesSegments {
		trailing = applied - segment.First
	}
	shrunk := dataBytes < snapshotBytes/2 && snapshotBytes-dataBytes > minShrinkage
	logIsLong := func() bool { return r.replayCost(grown, entries) >= r.snapshotThreshold() }
	if !freesSegments && !shrunk && !r.snapshotRequested.Load() && !logIsLong() {
		return
	}

	// Data takes less space in a snapshot than in memory.
	needed := min(dataBytes, snapshotBytes+grown) + snapshotMargin
	free := r.space.freeBytes()
	if needed > free+r.store.OlderSnapshotBytes() {
		if !c.warned {
			r.log.Warn("the disk has no space for a snapshot, so the log cannot be shortened: free disk space or delete data",
				"needed_bytes", needed, "free_bytes", free)
		}
		c.warned = true
		return
	}
	c.warned = false
	r.snapshotRequested.Store(false)
	if err := c.snapshot(trailing, needed > free /* dropBefore */, shrunk /* dropAfter */); err != nil {
		c.notBefore = time.Now().Add(snapshotRetry)
		r.log.Warn("could not take a snapshot", "err", err)
		return
	}
	r.store.Logs.SubtractGrowth(grown, entries)
	c.notBefore = time.Now().Add(2 * diskSpaceInterval) // until freeBytes is current again
}

// snapshot takes a snapshot and keeps the last trailing entries of the log. dropBefore removes the
// older snapshots first, to make room for the new one. dropAfter removes them afterwards, which
// frees space if the data has shrunk.
func (c *lowDiskCompactor) snapshot(trailing uint64, dropBefore, dropAfter bool) error {
	if dropBefore {
		if err := c.dropOlderSnapshots(); err != nil {
			return err
		}
	}
	if err := c.r.takeSnapshot(trailing); err != nil || !dropAfter {
		return err
	}
	return c.dropOlderSnapshots()
}

func (c *lowDiskCompactor) dropOlderSnapshots() error {
	c.r.snapshotMu.Lock()
	defer c.r.snapshotMu.Unlock()
	return c.r.store.DropOlderSnapshots()
}
