package history

import (
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"pingd/monitor/history/chunk"
)

const week = int64(7 * 86400)

// weekStart is the start of a week.
const weekStart = week * 2977

// pointsOf returns a point for each value, with a minimum one below it and a maximum one above. NaN
// gives a gap.
func pointsOf(values ...float32) []chunk.Point {
	out := make([]chunk.Point, len(values))
	for i, v := range values {
		out[i] = chunk.Point{Min: v - 1, Avg: v, Max: v + 1}
		if isGap(v) {
			out[i] = chunk.Gap
		}
	}
	return out
}

func oneSeries(name string, p []chunk.Point) iter.Seq2[string, []chunk.Point] {
	return func(yield func(string, []chunk.Point) bool) { yield(name, p) }
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// readPoints returns the points of a series as "second:average ...", with seconds counted from
// weekStart.
func readPoints(t *testing.T, a *archive, res resolution, name string, from, to int64) string {
	t.Helper()
	out := ""
	must(t, a.read(res, []string{"other", name}, from, to, func(i int, s int64, p chunk.Point) {
		if i != 1 || p.Min != p.Avg-1 || p.Max != p.Avg+1 {
			t.Errorf("series %d has %v", i, p)
		}
		out += fmt.Sprintf("%d:%g ", s-weekStart, p.Avg)
	}))
	return out
}

// A merge overwrites stored points, except where the new point is a gap, and a read spans files.
func TestMergePoints(t *testing.T) {
	a := openArchive(t.TempDir())
	nan := float32(math.NaN())
	must(t, a.merge(minutes, weekStart+600, oneSeries("x", pointsOf(1, 2, 3))))
	must(t, a.merge(minutes, weekStart+660, oneSeries("x", pointsOf(nan, 9, 10))))
	must(t, a.merge(minutes, weekStart+week-60, oneSeries("x", pointsOf(7))))
	must(t, a.merge(minutes, weekStart+week, oneSeries("x", pointsOf(8))))   // another file
	must(t, a.merge(minutes, weekStart, oneSeries("y", pointsOf(nan, nan)))) // gaps only
	must(t, a.merge(minutes, weekStart, oneSeries("", pointsOf(1))))         // no name
	if got := readPoints(t, a, minutes, "x", weekStart, weekStart+2*week); got != "600:1 660:2 720:9 780:10 604740:7 604800:8 " {
		t.Errorf("points %s", got)
	}
	if got := readPoints(t, a, minutes, "x", weekStart+660, weekStart+720); got != "660:2 720:9 " {
		t.Errorf("a part of them %s", got)
	}
	if got := readPoints(t, a, tenSeconds, "x", weekStart, weekStart+week); got != "" {
		t.Errorf("another resolution has %s", got)
	}
	names, err := a.names(minutes, weekStart, weekStart+2*week)
	if err != nil || !slices.Equal(names, []string{"x"}) {
		t.Errorf("names %q, %v", names, err)
	}
	if names, _ = a.names(minutes, weekStart+2*week, weekStart+3*week); len(names) != 0 {
		t.Errorf("names %q of a week without a file", names)
	}
	if got := a.oldest(minutes); got != weekStart {
		t.Errorf("oldest %+d", got-weekStart)
	}
	if got := a.oldest(tenSeconds); got != 0 {
		t.Errorf("oldest point of an empty resolution: %d", got)
	}
}

// oldest returns the unix second of the first point of a resolution, or 0 if there is none.
func (a *archive) oldest(res resolution) int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	files, err := a.files()
	if err != nil {
		return 0
	}
	for _, f := range files {
		if f.resolution == res {
			return f.start
		}
	}
	return 0
}

// An event that is stored twice is returned once, and the newest events are collected across files.
func TestEvents(t *testing.T) {
	a := openArchive(t.TempDir())
	newEvent := func(n uint64) event { return event{id: n, text: fmt.Appendf(nil, "n%d", n)} }
	none := func(func(string, []chunk.Point) bool) {}
	must(t, a.merge(minutes, weekStart, none, newEvent(1), newEvent(2)))
	must(t, a.merge(minutes, weekStart, none, newEvent(2), newEvent(3)))
	must(t, a.merge(minutes, weekStart+week, none, newEvent(300)))
	text := func(limit int) (s string) {
		list, err := a.newestEvents(limit)
		must(t, err)
		for _, n := range list {
			s += fmt.Sprintf("%d=%s ", n.id, n.text)
		}
		return s
	}
	if got := text(10); got != "1=n1 2=n2 3=n3 300=n300 " {
		t.Errorf("events %s", got)
	}
	if got := text(2); got != "3=n3 300=n300 " {
		t.Errorf("newest events %s", got)
	}
}

// prune deletes expired files, and then the oldest files while the total exceeds the limit. Each
// file here has 100 bytes. The arguments of prune are the time, how long minutes are kept, and the
// limit in bytes.
func TestPrune(t *testing.T) {
	dir := t.TempDir()
	now := weekStart + 3*week + 100
	file := func(res resolution, s int64) string { return res.fileName(s) }
	createFiles := func() {
		for _, name := range []string{
			file(minutes, now), file(minutes, now-week), file(minutes, now-2*week), file(minutes, now-3*week),
			file(tenSeconds, now), file(tenSeconds, now-86400), file(tenSeconds, now-2*86400), "lock", "1m-x.db", "1m-5.db.damaged",
		} {
			must(t, os.WriteFile(filepath.Join(dir, name), make([]byte, 100), 0o640))
		}
	}
	remaining := func() (names []string) {
		all, err := openArchive(dir).files()
		must(t, err)
		for _, f := range all {
			names = append(names, filepath.Base(f.path))
		}
		slices.Sort(names)
		return names
	}
	sorted := func(names ...string) []string { slices.Sort(names); return names }

	createFiles()
	size, gone, err := openArchive(dir).prune(now, 2*week, 1<<20)
	must(t, err)
	if want := sorted(file(minutes, now), file(minutes, now-week), file(minutes, now-2*week), file(tenSeconds, now), file(tenSeconds, now-86400)); !slices.Equal(remaining(), want) || size != 500 || gone != 2 {
		t.Errorf("left %q (%d bytes, %d gone), want %q", remaining(), size, gone, want)
	}
	createFiles()
	size, _, err = openArchive(dir).prune(now, 10*week, 350)
	must(t, err)
	if want := sorted(file(minutes, now), file(tenSeconds, now), file(tenSeconds, now-86400)); !slices.Equal(remaining(), want) || size != 300 {
		t.Errorf("beyond the limit: left %q (%d bytes), want %q", remaining(), size, want)
	}
	size, _, err = openArchive(dir).prune(now, 10*week, 0)
	must(t, err)
	if want := sorted(file(minutes, now), file(tenSeconds, now)); !slices.Equal(remaining(), want) || size != 200 {
		t.Errorf("files in use must stay: left %q (%d bytes), want %q", remaining(), size, want)
	}
}

// dayOfMinutes returns a day of one of 500 series. The series imitate a real machine: half of them
// hardly change, some change slowly, and the rest change constantly.
func dayOfMinutes(series, day int, p []chunk.Point) []chunk.Point {
	r := rand.New(rand.NewPCG(uint64(series), uint64(day)))
	for i := range 1440 {
		x := float64(day*1440 + i)
		var v, spread float64
		switch {
		case series%10 < 5: // constant, with rare steps
			v = float64(series)
			if series%10 == 0 && r.IntN(200) == 0 {
				v++
			}
		case series%10 < 7: // gauges: memory, space, connections
			v = 1e9 + 2e8*math.Sin(x/700+float64(series)) + 1e6*r.NormFloat64()
			spread = 2e6 * r.Float64()
		default: // rates and latencies
			v = max(0, 40+25*math.Sin(x/230)+8*r.NormFloat64())
			spread = 20 * r.ExpFloat64()
		}
		p = append(p, chunk.Point{Min: float32(max(0, v-spread)), Avg: float32(v), Max: float32(v + 2*spread)})
	}
	return p
}

// maxMonthBytes is the limit for a month of 500 series.
const maxMonthBytes = 90 << 20

// TestMonthOf500Series writes a week of 100 series as a monitor does, and extrapolates the size on
// disk to a month of 500 series.
func TestMonthOf500Series(t *testing.T) {
	if testing.Short() {
		t.Skip("writes a month")
	}
	dir := t.TempDir()
	a := openArchive(dir)
	var day []chunk.Point
	const days, seriesCount = 7, 100 // one file
	for d := range days {
		all := make([][]chunk.Point, seriesCount)
		for s := range all {
			all[s] = dayOfMinutes(s, d, nil)
		}
		// In four parts, as rewriting leaves unused pages in a file.
		for piece := range 4 {
			must(t, a.merge(minutes, weekStart+int64(d)*86400+int64(piece)*6*3600, func(yield func(string, []chunk.Point) bool) {
				for s := range all {
					day = append(day[:0], all[s][piece*360:(piece+1)*360]...)
					if !yield(fmt.Sprintf("series.%03d.value", s), day) {
						return
					}
				}
			}))
		}
	}
	size, _, err := a.prune(weekStart, 1<<40 /* keep */, 1<<40 /* limit */) // deletes nothing, and returns the size
	must(t, err)
	monthBytes := size * 30 / days * 500 / seriesCount
	t.Logf("500 series, 30 days of minutes: %.1f MiB, %.2f bytes a point of three values", float64(monthBytes)/(1<<20), float64(size)/(seriesCount*1440*days))
	if monthBytes > maxMonthBytes {
		t.Errorf("a month takes %d MiB, at most %d are promised", monthBytes>>20, maxMonthBytes>>20)
	}
}
