package series

import (
	"slices"
	"strings"

	"pingd/monitor/history"
)

// Recorder writes the values of one second. It builds the names in a reusable buffer, so that
// recording does not allocate. The zero value is ready to use. It is not safe for concurrent use.
type Recorder struct {
	writer history.Writer
	key    []byte // the buffer for the name that Put builds

	keeping bool // Keep is running
	kept    []keptValue
	names   []byte // the concatenated names of the values in kept
}

// keptValue is a value that Repeat can write again. Its name ends at Recorder.names[end].
type keptValue struct {
	end   int
	value float64
}

// Begin starts a second of ring. Its values become visible with End.
func (r *Recorder) Begin(ring *history.Ring, second int64) { r.writer = ring.Begin(second) }

// End ends the second that Begin started.
func (r *Recorder) End() { r.writer.Close() }

// Put stores v under the parts of a name, joined by dots.
func (r *Recorder) Put(v float64, parts ...string) {
	r.key = r.key[:0]
	for i, p := range parts {
		if i > 0 {
			r.key = append(r.key, '.')
		}
		r.key = append(r.key, p...)
	}
	r.writer.Put(r.key, v)
	if r.keeping {
		r.names = append(r.names, r.key...)
		r.kept = append(r.kept, keptValue{end: len(r.names), value: v})
	}
}

// Keep calls put and remembers the values that it writes, for use by Repeat.
func (r *Recorder) Keep(put func()) {
	r.keeping = true
	r.kept, r.names = r.kept[:0], r.names[:0]
	put()
	r.keeping = false
}

// Repeat writes the values of the last Keep again, skipping the series in except. Each element of
// except is a name or a pattern with one "*".
func (r *Recorder) Repeat(except ...string) {
	start := 0
	for _, k := range r.kept {
		name := r.names[start:k.end]
		start = k.end
		if !slices.ContainsFunc(except, func(pattern string) bool { return match(pattern, name) }) {
			r.writer.Put(name, k.value)
		}
	}
}

// match is history.Match without an allocation.
func match(pattern string, name []byte) bool {
	before, after, star := strings.Cut(pattern, "*")
	if !star {
		return string(name) == pattern
	}
	return len(name) >= len(before)+len(after) && string(name[:len(before)]) == before && string(name[len(name)-len(after):]) == after
}

// Rate returns the growth of a counter per second. If the counter has decreased, its device or
// process was restarted, and the rate is 0.
func Rate(old, now uint64, seconds float64) float64 {
	if now < old || seconds <= 0 {
		return 0
	}
	return float64(now-old) / seconds
}

// Increase returns the growth of a counter between two samples, or 0 if the counter has decreased.
func Increase(old, now uint64) float64 { return Rate(old, now, 1) }

// Percent returns part as a percentage of whole, 0 if whole is 0.
func Percent(part, whole float64) float64 { return 100 * Ratio(part, whole) }

// Ratio returns part/whole, 0 if whole is 0.
func Ratio(part, whole float64) float64 {
	if whole <= 0 {
		return 0
	}
	return part / whole
}

// Bool returns 1 for true and 0 for false.
func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Find returns the element with the given name, or nil if there is none. It checks index i first,
// because lists rarely change between two samples.
func Find[T any](list []T, i int, name string, nameOf func(*T) string) *T {
	if i < len(list) && nameOf(&list[i]) == name {
		return &list[i]
	}
	for j := range list {
		if nameOf(&list[j]) == name {
			return &list[j]
		}
	}
	return nil
}
