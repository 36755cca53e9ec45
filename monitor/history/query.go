package history

import (
	"slices"

	"pingd/monitor/history/chunk"
)

// Query selects points of Step seconds each. The first point begins at From, and the last point
// contains To. Both are unix seconds.
type Query struct{ From, To, Step int64 }

// maxPoints limits the points of each series in a result.
const maxPoints = 20_000

// Fit adapts q to the stored history: From lies within it, Step is no finer than the
// stored resolution, and From is a multiple of Step, so that repeated queries return the
// same points.
func (h *History) Fit(q Query) Query {
	oldest, newest := h.Ring.Bounds()
	q.To = min(q.To, newest)
	unit := int64(1)
	switch {
	case q.From >= oldest || h.archive == nil: // memory only
		q.From = max(q.From, oldest)
	case q.From >= newest-tenSeconds.fileSpan: // within the last day
		unit = tenSeconds.step
	default:
		q.From = max(q.From, newest-int64(h.cfg.Keep.Seconds()))
		unit = minutes.step
	}
	q.From = max(q.From, 0)
	q.Step = ceil(max(q.Step, 1, (q.To-q.From)/maxPoints), unit)
	q.From -= q.From % q.Step
	return q
}

// Reach returns how many seconds the history may reach back.
func (h *History) Reach() int64 {
	if h.archive == nil {
		return h.Ring.Span()
	}
	return int64(h.cfg.Keep.Seconds())
}

// Points returns the points of each series for a query that Fit has adapted. It uses the finest
// resolution available for each period. If reading the disk fails, Points returns the error
// together with the points that are in memory.
func (h *History) Points(names []string, q Query) ([][]chunk.Point, error) {
	if q.Step < 1 || q.To < q.From || (q.To-q.From)/q.Step > maxPoints {
		return make([][]chunk.Point, len(names)), nil
	}
	oldest, newest := h.Ring.Bounds()
	n := int((q.To-q.From)/q.Step) + 1
	if q.From >= oldest || h.archive == nil {
		out := make([][]chunk.Point, len(names))
		for i, name := range names {
			out[i] = h.Ring.Range(name, q.From, q.To, q.Step)
		}
		return out, nil
	}
	sums := make([][]pointSum, len(names))
	for i := range sums {
		sums[i] = make([]pointSum, n)
	}
	// The switch to a finer resolution happens at a boundary between two points of the coarser
	// resolution.
	ringStart := ceil(oldest, tenSeconds.step)
	tenSecondsStart := min(ceil(newest-tenSeconds.fileSpan, minutes.step), ringStart)
	err := h.addArchived(names, sums, q, minutes, q.From, tenSecondsStart-1)
	if err == nil {
		err = h.addArchived(names, sums, q, tenSeconds, max(q.From, tenSecondsStart), ringStart-1)
	}
	out := make([][]chunk.Point, len(names))
	var values []float32
	for i, name := range names {
		start := max(q.From, ringStart)
		values = h.Ring.AppendValues(values[:0], name, start, q.To)
		for k, v := range values {
			if !isGap(v) {
				sums[i][(start+int64(k)-q.From)/q.Step].add(chunk.Point{Min: v, Avg: v, Max: v}, 1)
			}
		}
		out[i] = make([]chunk.Point, n)
		for j := range sums[i] {
			out[i][j] = sums[i][j].point()
		}
	}
	return out, err
}

// ceil rounds t up to a multiple of unit.
func ceil(t, unit int64) int64 { return (t + unit - 1) / unit * unit }

// addArchived adds the archived points between the seconds from and to into sums.
func (h *History) addArchived(names []string, sums [][]pointSum, q Query, res resolution, from, to int64) error {
	if to < from {
		return nil
	}
	return h.archive.read(res, names, from, to, func(i int, t int64, p chunk.Point) {
		if j := (t - q.From) / q.Step; t >= q.From && j < int64(len(sums[i])) {
			sums[i][j].add(p, float64(res.step))
		}
	})
}

// NamesIn returns the series that match any of the patterns and have values since unix
// second from, including those that no longer exist.
func (h *History) NamesIn(from int64, patterns ...string) []string {
	names := h.Ring.Names(patterns...)
	oldest, newest := h.Ring.Bounds()
	if h.archive == nil || from >= oldest {
		return names
	}
	res := minutes
	if from >= newest-tenSeconds.fileSpan {
		res = tenSeconds
	}
	old, err := h.archive.names(res, from, oldest)
	if err != nil {
		h.reportFailure(err)
	}
	for _, name := range old {
		if len(patterns) == 0 || slices.ContainsFunc(patterns, func(p string) bool { return Match(p, name) }) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// pointSum combines points into one point, weighting each average by its duration.
type pointSum struct {
	min, max       float32
	total, seconds float64
}

func (s *pointSum) add(p chunk.Point, span float64) {
	if s.seconds == 0 || p.Min < s.min {
		s.min = p.Min
	}
	if s.seconds == 0 || p.Max > s.max {
		s.max = p.Max
	}
	s.total += float64(p.Avg) * span
	s.seconds += span
}

func (s *pointSum) point() chunk.Point {
	if s.seconds == 0 {
		return chunk.Gap
	}
	return chunk.Point{Min: s.min, Avg: float32(s.total / s.seconds), Max: s.max}
}
