package history

import (
	"maps"
	"slices"

	"pingd/monitor/history/chunk"
)

// Missing returns queries for the parts of the archive in which less than half of a series is
// present, so that they can be copied from another monitor. It returns the hours of the last day at
// ten seconds, and then the days at one minute, each newest first. The current hour is in memory
// and is not part of the archive.
func (h *History) Missing(name string, now int64) []Query {
	if h.archive == nil {
		return nil
	}
	var out []Query
	for _, l := range []resolution{tenSeconds, minutes} {
		oldest := now - l.fileSpan
		if l == minutes {
			oldest = now - int64(h.cfg.Keep.Seconds())
		}
		have := map[int64]int64{}
		err := h.archive.read(l, []string{name}, oldest, now, func(_ int, t int64, _ chunk.Point) { have[t-t%l.chunkSpan]++ })
		if err != nil {
			h.reportFailure(err)
			return nil
		}
		end := now - now%l.chunkSpan
		if l == minutes {
			end += l.chunkSpan // the current day is archived hour by hour
		}
		for start := end - l.chunkSpan; start >= oldest; start -= l.chunkSpan {
			to := min(start+l.chunkSpan-1, now-now%tenSeconds.chunkSpan-1)
			if expected := (to - start + 1) / l.step; expected > 0 && have[start] < expected/2 {
				out = append(out, Query{From: start, To: to, Step: l.step})
			}
		}
	}
	return out
}

// Backfill fills gaps in the archive with points from another monitor. The query q must come from
// Missing. Backfill reports whether it wrote to the archive.
func (h *History) Backfill(q Query, start int64, all map[string][]chunk.Point) bool {
	if h.archive == nil || h.paused.Load() || len(all) == 0 {
		return false
	}
	l := tenSeconds
	if q.Step == minutes.step {
		l = minutes
	}
	names := slices.Sorted(maps.Keys(all))
	shift := (start - q.From) / l.step
	// Stored points take precedence, so drop the copied points that would overwrite them.
	err := h.archive.read(l, names, q.From, q.To, func(i int, t int64, _ chunk.Point) {
		if j := (t-q.From)/l.step - shift; j >= 0 && j < int64(len(all[names[i]])) {
			all[names[i]][j] = chunk.Gap
		}
	})
	if err == nil {
		h.mu.Lock()
		h.syncBudget -= syncsPerCommit
		h.stats.syncs.Add(syncsPerCommit)
		err = h.archive.merge(l, q.From, func(yield func(string, []chunk.Point) bool) {
			for _, n := range names {
				if !yield(n, align(all[n], shift, int((q.To-q.From)/l.step)+1)) {
					return
				}
			}
		})
		h.mu.Unlock()
	}
	if err != nil {
		h.reportFailure(err)
		return false
	}
	return true
}

// align returns n points in which the given points start at index shift. The others are gaps.
func align(points []chunk.Point, shift int64, n int) []chunk.Point {
	out := make([]chunk.Point, n)
	for i := range out {
		out[i] = chunk.Gap
		if j := int64(i) - shift; j >= 0 && j < int64(len(points)) {
			out[i] = points[j]
		}
	}
	return out
}
