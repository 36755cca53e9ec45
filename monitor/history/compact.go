package history

import (
	"iter"
	"slices"

	"pingd/monitor/history/chunk"
)

// syncsPerCommit is how often bbolt syncs in one transaction: for the data, the meta page and the
// file size.
const syncsPerCommit = 3

// compact moves completed hours from the log to the archive, oldest first. The caller must hold
// h.mu.
//
// syncBudget is the number of fsyncs that the history may still do, and grows by one each minute.
// Archiving an hour overdraws it, so compact waits while the debt is a whole transaction or more.
// The first call after a restart ignores the budget, because queries cannot see older hours until
// they are archived.
func (h *History) compact(now int64) error {
	slices.Sort(h.unarchivedHours)
	for len(h.unarchivedHours) > 0 && (h.syncBudget > -syncsPerCommit || !h.caughtUp) {
		hour := h.unarchivedHours[0]
		ring := h.Ring
		if oldest, _ := ring.Bounds(); oldest > hour {
			ring = h.readHour(hour) // from before a restart
		}
		if err := h.compactHour(hour, ring); err != nil {
			return err
		}
		h.unarchivedHours = h.unarchivedHours[1:]
		if err := h.removeOld(now); err != nil {
			return err
		}
	}
	h.caughtUp = true
	return nil
}

// compactHour archives an hour at both resolutions.
func (h *History) compactHour(hour int64, ring *Ring) error {
	for _, res := range []resolution{tenSeconds, minutes} {
		var events []event
		if res == minutes {
			events = h.unarchivedEvents
		}
		h.syncBudget -= syncsPerCommit
		h.stats.syncs.Add(syncsPerCommit)
		if err := h.archive.merge(res, hour, hourSeries(ring, hour, res.step), events...); err != nil {
			return err
		}
	}
	h.unarchivedEvents = nil
	h.stats.archivedHours.Add(1)
	return nil
}

// hourSeries yields every series of an hour in points of step seconds.
func hourSeries(r *Ring, hour, step int64) iter.Seq2[string, []chunk.Point] {
	return func(yield func(string, []chunk.Point) bool) {
		var points []chunk.Point
		for _, name := range r.Names() {
			points = r.AppendRange(points[:0], name, hour, hour+secondsPerHour-1, step)
			if !yield(name, points) {
				return
			}
		}
	}
}

// removeOld deletes expired archive files and old log files. It keeps the logs of the current and
// the previous hour, which a restart reads.
func (h *History) removeOld(now int64) error {
	hours, err := h.wal.hours()
	if err != nil {
		return err
	}
	previousHour := now - now%secondsPerHour - secondsPerHour
	for _, hour := range hours {
		if hour < previousHour && !slices.Contains(h.unarchivedHours, hour) {
			if err := h.wal.remove(hour); err != nil {
				return err
			}
		}
	}
	size, _, err := h.archive.prune(now, int64(h.cfg.Keep.Seconds()), h.cfg.Limit)
	h.stats.bytes.Store(size)
	return err
}
