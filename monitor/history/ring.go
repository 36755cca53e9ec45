package history

import (
	"math"
	"slices"
	"strings"
	"sync"

	"pingd/monitor/history/chunk"
)

const (
	segmentLen = 300 // seconds in a segment: 5 minutes, 1.2 KB
	// maxSeries limits the memory if a machine keeps creating new names.
	maxSeries = 20000
	maxName   = 256 // bytes; series with longer names are dropped
)

// Ring stores the last span seconds of every series in circular buffers. Create it with NewRing. It
// is safe for concurrent use.
type Ring struct {
	span int64 // seconds, a multiple of segmentLen

	mu         sync.RWMutex
	series     map[string]*ringSeries
	first      int64  // the unix second of the first value; 0 if there is none yet
	last       int64  // newest unix second
	generation uint64 // incremented whenever a series appears or disappears
}

// ringSeries holds the values of one series. Second t is at position t % span, and the positions
// are divided into segments that are allocated on first use.
type ringSeries struct {
	name         string
	segments     []*[segmentLen]float32
	newestSecond int64
	newestValue  float32
}

// NewRing returns a ring for span seconds, rounded up to whole segments of five minutes. Each value
// takes about 4 bytes.
func NewRing(span int) *Ring {
	segments := (span + segmentLen - 1) / segmentLen
	return &Ring{span: int64(max(segments, 1) * segmentLen), series: map[string]*ringSeries{}}
}

// Span returns how many seconds the ring stores.
func (r *Ring) Span() int64 { return r.span }

// Writer writes the values of one second. It holds the ring's lock until Close.
type Writer struct {
	ring   *Ring
	second int64
}

// Begin starts writing unix second t. If t is not after the newest second, existing values are
// overwritten. That happens when the clock steps back and when gaps are filled late.
func (r *Ring) Begin(t int64) Writer {
	r.mu.Lock()
	if t < r.last-r.span || t > r.last+r.span {
		r.reset(t) // the clock jumped by more than the ring's length
	}
	if r.first == 0 || t < r.first {
		r.first = t
	}
	if t > r.last {
		from := max(r.last+1, t-r.span+1)
		if r.last == 0 {
			from = t
		}
		for _, s := range r.series {
			s.clear(from, t, r.span)
		}
		if t/segmentLen != r.last/segmentLen {
			r.dropExpired(t)
		}
		r.last = t
	}
	return Writer{ring: r, second: t}
}

// Rewind deletes the seconds from t onward, which were recorded while the clock was ahead. Without
// that, the newest values would stay frozen until the clock caught up.
func (r *Ring) Rewind(t int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == 0 || t > r.last || t <= r.last-r.span {
		return // either there is nothing to delete, or Begin will delete everything
	}
	for _, s := range r.series {
		s.clear(t, r.last, r.span)
		s.newestValue = r.valueAt(s, t-1)
		// If the new last second, t-1, is a gap, newestSecond must lie before it.
		if isGap(s.newestValue) {
			s.newestSecond = min(s.newestSecond, t-2)
		}
		s.newestSecond = min(s.newestSecond, t-1)
	}
	r.last = t - 1
	r.first = min(r.first, r.last)
}

// reset deletes all series and starts again at second t.
func (r *Ring) reset(t int64) {
	if r.last == 0 {
		return
	}
	r.series = map[string]*ringSeries{}
	r.first, r.last = t, 0
	r.generation++
}

// clear turns the given seconds into gaps. Their positions still hold values from the previous pass
// through the ring.
func (s *ringSeries) clear(from, to, span int64) {
	for t := from; t <= to; t++ {
		i := t % span
		if b := s.segments[i/segmentLen]; b != nil {
			b[i%segmentLen] = gap
		}
	}
}

var gap = float32(math.NaN())

// isGap reports whether v is NaN, which marks a second without a value.
func isGap(v float32) bool { return v != v }

// dropExpired deletes the series that have no value left in the ring.
func (r *Ring) dropExpired(t int64) {
	for name, s := range r.series {
		if s.newestSecond <= t-r.span {
			delete(r.series, name)
			r.generation++
		}
	}
}

// Put stores v for the series key. It allocates only for the first value of a series in a segment.
// NaN, infinities and values beyond float32 are gaps.
func (w Writer) Put(key []byte, v float64) {
	kept := float32(v)
	if isGap(kept) || math.IsInf(float64(kept), 0) {
		return
	}
	r := w.ring
	s := r.series[string(key)]
	if s == nil {
		s = r.addSeries(string(key))
		if s == nil {
			return
		}
	}
	*s.slot(w.second, r.span) = kept
	if w.second >= s.newestSecond {
		s.newestSecond, s.newestValue = w.second, kept
	}
}

// addSeries adds a series. It returns nil if there are too many.
func (r *Ring) addSeries(name string) *ringSeries {
	if len(r.series) >= maxSeries || len(name) > maxName {
		return nil
	}
	s := &ringSeries{name: name, segments: make([]*[segmentLen]float32, r.span/segmentLen)}
	r.series[name] = s
	r.generation++
	return s
}

// slot returns a pointer to the value of second t, allocating its segment if necessary.
func (s *ringSeries) slot(t, span int64) *float32 {
	i := t % span
	b := s.segments[i/segmentLen]
	if b == nil {
		b = new([segmentLen]float32)
		for j := range b {
			b[j] = gap
		}
		s.segments[i/segmentLen] = b
	}
	return &b[i%segmentLen]
}

// Fill stores one value for each second from start onward. It writes only into gaps.
func (r *Ring) Fill(name string, start int64, values []float32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.series[name]
	for i, v := range values {
		t := start + int64(i)
		if isGap(v) || t > r.last || t <= r.last-r.span {
			continue
		}
		if s == nil {
			s = r.addSeries(name)
			if s == nil {
				return
			}
		}
		if at := s.slot(t, r.span); isGap(*at) {
			*at = v
		}
		if t > s.newestSecond {
			s.newestSecond, s.newestValue = t, v
		}
		r.first = min(r.first, t)
	}
}

// Close ends the second and releases the lock.
func (w Writer) Close() { w.ring.mu.Unlock() }

// Names returns the series that match any of the patterns, sorted. Without patterns it
// returns all.
func (r *Ring) Names(patterns ...string) []string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	var names []string
	for name := range r.series {
		if len(patterns) == 0 || slices.ContainsFunc(patterns, func(p string) bool { return Match(p, name) }) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Match reports whether a pattern matches a name. The first "*" stands for any text.
func Match(pattern, name string) bool {
	before, after, hasStar := strings.Cut(pattern, "*")
	if !hasStar {
		return pattern == name
	}
	return len(name) >= len(before)+len(after) && strings.HasPrefix(name, before) && strings.HasSuffix(name, after)
}

// Generation changes whenever a series appears or disappears.
func (r *Ring) Generation() uint64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.generation
}

// Len returns the number of series.
func (r *Ring) Len() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.series)
}

// Bounds returns the oldest and newest second, zeros if nothing was written.
func (r *Ring) Bounds() (oldest, newest int64) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return max(r.first, r.last-r.span+1), r.last
}

// Latest appends the newest value of each series, NaN for a gap.
func (r *Ring) Latest(names []string, to []float32) []float32 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, name := range names {
		v := gap
		if s := r.series[name]; s != nil && s.newestSecond == r.last {
			v = s.newestValue
		}
		to = append(to, v)
	}
	return to
}

// Value returns the newest value of a series, false for a gap.
func (r *Ring) Value(name string) (float64, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s := r.series[name]
	if s == nil || s.newestSecond != r.last {
		return 0, false
	}
	return float64(s.newestValue), true
}

// Range returns the seconds from..to as points of step seconds, oldest first. Seconds
// outside the ring are gaps.
func (r *Ring) Range(name string, from, to, step int64) []chunk.Point {
	return r.AppendRange(nil, name, from, to, step)
}

// AppendRange is like Range and appends to points.
func (r *Ring) AppendRange(points []chunk.Point, name string, from, to, step int64) []chunk.Point {
	if step < 1 || to < from || (to-from)/step > r.span {
		return points
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	s := r.series[name]
	points = slices.Grow(points, int((to-from)/step)+1)
	for t := from; t <= to; t += step {
		points = append(points, r.reduce(s, t, min(t+step-1, to)))
	}
	return points
}

// AppendValues appends one value for each second from..to, NaN for a gap.
func (r *Ring) AppendValues(values []float32, name string, from, to int64) []float32 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s := r.series[name]
	for t := from; t <= to; t++ {
		values = append(values, r.valueAt(s, t))
	}
	return values
}

// valueAt returns the value of second t, NaN for a gap.
func (r *Ring) valueAt(s *ringSeries, t int64) float32 {
	if s == nil || t > r.last || t <= r.last-r.span || t < 0 {
		return gap
	}
	i := t % r.span
	if b := s.segments[i/segmentLen]; b != nil {
		return b[i%segmentLen]
	}
	return gap
}

// Stat summarizes the seconds from..to of a series. It allocates nothing.
func (r *Ring) Stat(name string, from, to int64) (s Stat) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	series := r.series[name]
	if series == nil {
		return s
	}
	for t := max(from, r.last-r.span+1, 0); t <= min(to, r.last); t++ {
		v := r.valueAt(series, t)
		if isGap(v) {
			continue
		}
		if s.N == 0 || v < s.Min {
			s.Min = v
		}
		if s.N == 0 || v > s.Max {
			s.Max = v
		}
		s.Sum += float64(v)
		s.N++
		s.Last = v
	}
	return s
}

// Stat summarizes a period of a series. N is the number of values. If N is 0, all fields are zero.
type Stat struct {
	N              int
	Min, Max, Last float32
	Sum            float64
}

// reduce combines the seconds from..to of a series into one point.
func (r *Ring) reduce(s *ringSeries, from, to int64) chunk.Point {
	p, sum, n := chunk.Gap, 0.0, 0
	if s == nil {
		return p
	}
	for t := max(from, r.last-r.span+1, 0); t <= min(to, r.last); t++ {
		v := r.valueAt(s, t)
		if isGap(v) {
			continue
		}
		if n == 0 || v < p.Min {
			p.Min = v
		}
		if n == 0 || v > p.Max {
			p.Max = v
		}
		sum += float64(v)
		n++
	}
	if n > 0 {
		p.Avg = float32(sum / float64(n))
	}
	return p
}
