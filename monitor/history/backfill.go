package history

import (
	"maps"
	"slices"

	"pingd/monitor/history/chunk"
)

// Missing returns queries for the parts of the archive in which less than half of a series is
// present, so that they can be copied from another monitor. The queries are for the hours of the
// last day at a resolution of ten seconds, and then for whole days at one minute, each newest
// first. The current hour is in memory and is not part of the archive.
func (h *History) Missing(name string, now int64) []Query {
	if h.archive == nil {
		return nil
	}
	var out []Query
	for _, res := range []resolution{tenSeconds, minutes} {
		oldest := now - res.fileSpan
		if res == minutes {
			oldest = now - int64(h.cfg.Keep.Seconds())
		}
		pointCounts := map[int64]int64{} // by the start of the chunk
		err := h.archive.read(res, []string{name}, oldest, now, func(_ int, t int64, _ chunk.Point) { pointCounts[t-t%res.chunkSpan]++ })
		if err != nil {
			h.reportFailure(err)
			return nil
		}
		end := now - now%res.chunkSpan
		if res == minutes {
			end += res.chunkSpan // the current day is archived hour by hour
		}
		for start := end - res.chunkSpan; start >= oldest; start -= res.chunkSpan {
			// The query ends with its chunk, or with the last complete hour if that is earlier.
			to := min(start+res.chunkSpan-1, now-now%tenSeconds.chunkSpan-1)
			if expected := (to - start + 1) / res.step; expected > 0 && pointCounts[start] < expected/2 {
				out = append(out, Query{From: start, To: to, Step: res.step})
			}
		}
	}
	return out
}

// Backfill fills gaps in the archive with points from another monitor, which begin at unix second
// start. The query q must come from Missing. Backfill reports whether it wrote to the archive.
func (h *History) Backfill(q Query, start int64, all map[string][]chunk.Point) bool {
	if h.archive == nil || h.paused.Load() || len(all) == 0 {
		return false
	}
	res := tenSeconds
	if q.Step == minutes.step {
		res = minutes
	}
	names := slices.Sorted(maps.Keys(all))
	shift := (start - q.From) / res.step // the index, within q, of the first copied point
	// Stored points take precedence, so drop the copied points that would overwrite them.
	err := h.archive.read(res, names, q.From, q.To, func(i int, t int64, _ chunk.Point) {
		if j := (t-q.From)/res.step - shift; j >= 0 && j < int64(len(all[names[i]])) {
			all[names[i]][j] = chunk.Gap
		}
	})
	if err == nil {
		h.mu.Lock()
		// Charge the transaction's fsyncs to the budget that keeps the history at one fsync a
		// minute.
		h.syncBudget -= syncsPerCommit
		h.stats.syncs.Add(syncsPerCommit)
		err = h.archive.merge(res, q.From, func(yield func(string, []chunk.Point) bool) {
			for _, n := range names {
				if !yield(n, align(all[n], shift, int((q.To-q.From)/res.step)+1)) {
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
