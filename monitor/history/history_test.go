package history

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/monitor/history/chunk"
)

// epoch is a whole hour. Tests count seconds from it.
const epoch = int64(1_800_000_000) - 1_800_000_000%3600

// testHistory runs a History in fake time, which works because the methods that it calls read no
// clock.
type testHistory struct {
	*History
	t   *testing.T
	now int64
}

func startHistory(t *testing.T, cfg Config, now int64) *testHistory {
	t.Helper()
	h, err := Open(cfg, time.Unix(now, 0))
	if err != nil {
		t.Fatal(err)
	}
	l := &testHistory{h, t, now}
	t.Cleanup(func() { l.stop(false) })
	return l
}

// stop stops the History, either cleanly or as kill -9 would.
func (l *testHistory) stop(orderly bool) {
	l.t.Helper()
	if l.lock == nil {
		return
	}
	if orderly {
		l.flushMinute(l.now)
		if err := l.Close(); err != nil {
			l.t.Error(err)
		}
		return
	}
	_ = l.lock.Close() // as the kernel does when a process dies
	if l.wal != nil {
		_ = l.wal.close()
	}
	l.lock = nil
}

// wave is the value of series "wave" at second t.
func wave(t int64) float64 { return float64(t%97) + 10*math.Sin(float64(t)/500) }

// advance simulates the given number of seconds and records a value in each.
func (l *testHistory) advance(seconds int) {
	l.t.Helper()
	for range seconds {
		l.now++
		w := l.Begin(l.now)
		w.Put([]byte("wave"), wave(l.now))
		w.Put([]byte("still"), 7)
		w.Close()
		if l.now%60 == 3 {
			l.WriteMinute(l.now)
		}
	}
}

// expect checks the points of wave whose seconds were all recorded between from and to.
func (l *testHistory) expect(q Query, from, to int64, tolerance float64) {
	l.t.Helper()
	all, err := l.Points([]string{"wave", "nothing"}, q)
	if err != nil {
		l.t.Fatal(err)
	}
	whole := 0
	for i, p := range all[0] {
		at := q.From + int64(i)*q.Step
		if at < from || at+q.Step-1 > to {
			continue
		}
		whole++
		least, greatest, sum := math.Inf(1), math.Inf(-1), 0.0
		for t := at; t < at+q.Step; t++ {
			v := wave(t)
			least, greatest, sum = min(least, v), max(greatest, v), sum+v
		}
		avg := sum / float64(q.Step)
		off := func(a float32, b float64) bool { return !(math.Abs(float64(a)-b) <= tolerance*(1+math.Abs(b))) }
		if off(p.Min, least) || off(p.Avg, avg) || off(p.Max, greatest) {
			l.t.Fatalf("at %+d s, step %d: %v, want %.3f %.3f %.3f", at-epoch, q.Step, p, least, avg, greatest)
		}
	}
	if whole == 0 {
		l.t.Errorf("no point of %+v lies between %+d and %+d", q, from-epoch, to-epoch)
	}
	if slices.ContainsFunc(all[1], func(p chunk.Point) bool { return !p.Empty() }) {
		l.t.Error("an unknown series has points")
	}
}

func TestEveryResolution(t *testing.T) {
	l := startHistory(t, Config{Dir: t.TempDir()}, epoch)
	l.advance(3*3600 + 200)
	for _, q := range []Query{
		{l.now - 299, l.now, 1},
		{l.now - 3600, l.now, 1},
		{l.now - 3600, l.now, 7},
		{l.now - 3*3600, l.now, 10},
		{epoch, l.now, 60},
		{epoch - 7200, l.now, 600},
	} {
		l.expect(l.Fit(q), epoch+1, l.now, 0.001)
	}
	if got := l.NamesIn(epoch); !slices.Equal(got, []string{"still", "wave"}) {
		t.Errorf("names %q", got)
	}
	if got := l.NamesIn(epoch, "w*"); !slices.Equal(got, []string{"wave"}) {
		t.Errorf("names %q", got)
	}
}

func TestFit(t *testing.T) {
	l := startHistory(t, Config{Dir: t.TempDir(), Keep: 48 * time.Hour}, epoch+86400)
	l.advance(10)
	for _, tc := range []struct{ q, want Query }{
		{Query{l.now - 5, l.now, 1}, Query{l.now - 5, l.now, 1}},
		{Query{l.now - 5, l.now + 99, 0}, Query{l.now - 5, l.now, 1}},
		{Query{l.now - 3600, l.now, 1}, Query{l.now - 3600 - (l.now-3600)%10, l.now, 10}},
		{Query{l.now - 90000, l.now, 30}, Query{l.now - 90000 - (l.now-90000)%60, l.now, 60}},
		{Query{-5, l.now, 600}, Query{l.now - 172800 - (l.now-172800)%600, l.now, 600}},
	} {
		if got := l.Fit(tc.q); got != tc.want {
			t.Errorf("Fit(%+v) = %+v, want %+v", tc.q, got, tc.want)
		}
	}
	memory := startHistory(t, Config{}, epoch)
	memory.advance(10)
	if got := memory.Fit(Query{0, memory.now, 1}); got.From != epoch {
		t.Errorf("memory begins %+d", got.From-epoch)
	}
	if memory.OnDisk() || memory.Reach() != memory.Span() {
		t.Error("a history in memory claims to be on disk")
	}
}

func TestSurvivesARestart(t *testing.T) {
	dir := t.TempDir()
	l := startHistory(t, Config{Dir: dir}, epoch)
	l.advance(5*3600 + 1234)
	l.stop(true)
	next := startHistory(t, Config{Dir: dir}, l.now+5)
	next.advance(30)
	next.expect(next.Fit(Query{l.now - 3000, l.now, 1}), epoch+1, l.now, 0.001)
	next.expect(next.Fit(Query{epoch, l.now, 60}), epoch+1, l.now, 0.001)
	if got, _ := next.Points([]string{"wave"}, Query{l.now + 1, l.now + 5, 1}); !got[0][0].Empty() {
		t.Errorf("seconds while it was stopped: %v", got[0])
	}
}

// A killed process loses at most the current minute.
func TestSurvivesAKill(t *testing.T) {
	dir := t.TempDir()
	l := startHistory(t, Config{Dir: dir}, epoch)
	l.advance(3600 + 59*60 + 50)
	l.stop(false)
	written := l.now - l.now%60 - 1
	next := startHistory(t, Config{Dir: dir}, l.now+600) // in the next hour: the last one is archived
	next.expect(next.Fit(Query{written - 3000, written, 1}), epoch+1, written, 0.001)
	next.advance(120)
	next.stop(false)
	late := startHistory(t, Config{Dir: dir}, l.now+5*3600) // beyond the hour in memory
	late.advance(1)
	late.WriteMinute(late.now)
	late.expect(late.Fit(Query{epoch, written, 10}), epoch+1, written, 0.001)
}

func TestDamagedLog(t *testing.T) {
	dir := t.TempDir()
	l := startHistory(t, Config{Dir: dir}, epoch)
	l.advance(600)
	l.stop(false)
	logs, _ := filepath.Glob(filepath.Join(dir, "head-*.log"))
	if len(logs) != 1 {
		t.Fatalf("logs %q", logs)
	}
	info, err := os.Stat(logs[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(logs[0], info.Size()-7); err != nil { // as a power cut does
		t.Fatal(err)
	}
	next := startHistory(t, Config{Dir: dir}, l.now+1)
	next.expect(next.Fit(Query{epoch + 60, l.now, 1}), epoch+60, l.now-121, 0.001)
	next.advance(300) // appended after the last complete frame
	next.stop(false)
	third := startHistory(t, Config{Dir: dir}, next.now+1)
	third.expect(third.Fit(Query{l.now + 60, next.now, 1}), l.now+60, next.now-63, 0.001)

	third.stop(false)
	b, err := os.ReadFile(logs[0])
	if err != nil {
		t.Fatal(err)
	}
	b[20] ^= 0x40 // in the first frame: only this file is lost
	if err := os.WriteFile(logs[0], b, 0o640); err != nil {
		t.Fatal(err)
	}
	fourth := startHistory(t, Config{Dir: dir}, next.now+1)
	fourth.advance(61)
	if s := fourth.Stats(); s.Problem != "" {
		t.Errorf("problem %q", s.Problem)
	}
}

func TestDirectoryInUse(t *testing.T) {
	dir := t.TempDir()
	l := startHistory(t, Config{Dir: dir}, epoch)
	if _, err := Open(Config{Dir: dir}, time.Unix(epoch, 0)); !errors.Is(err, ErrInUse) {
		t.Errorf("opened twice: %v", err)
	}
	l.stop(true)
	startHistory(t, Config{Dir: dir}, epoch)
	if _, err := Open(Config{Dir: "/dev/null/x"}, time.Unix(epoch, 0)); err == nil || !strings.Contains(err.Error(), "/dev/null") {
		t.Errorf("a directory that cannot be created: %v", err)
	}
}

// TestAtMostOneSyncAMinute counts the fsyncs of seven hours.
func TestAtMostOneSyncAMinute(t *testing.T) {
	l := startHistory(t, Config{Dir: t.TempDir()}, epoch+1800)
	const hours = 7
	l.advance(hours * 3600)
	s := l.Stats()
	if s.Syncs > hours*60 {
		t.Errorf("%d syncs in %d minutes", s.Syncs, hours*60)
	}
	if s.Syncs < hours*50 || s.Seals < hours-1 || s.Failures > 0 {
		t.Errorf("stats %+v, want frames of each minute", s)
	}
}

func TestNearlyFullDisk(t *testing.T) {
	dir := t.TempDir()
	free := int64(10 << 30)
	cfg := Config{Dir: dir, measureDisk: func(string) (int64, int64, error) { return free, 20 << 30, nil }}
	l := startHistory(t, cfg, epoch)
	l.advance(300)
	before := l.Stats()
	free = 1<<30 - 1 // 1 of 20 GiB is reserved
	l.advance(300)
	l.AddEvent(l.now, 1, []byte("x"))
	l.flushQueue()
	full := l.Stats()
	if full.Frames != before.Frames || !strings.Contains(full.Problem, "MiB left") {
		t.Errorf("wrote to a disk that is nearly full: %+v, then %+v", before, full)
	}
	l.expect(l.Fit(Query{epoch + 1, l.now, 1}), epoch+1, l.now, 1e-6) // memory has all of it
	free = 1<<30 + 1<<20
	l.advance(60)
	if s := l.Stats(); s.Frames != before.Frames {
		t.Error("writing resumed too early")
	}
	free = 2 << 30
	l.advance(120)
	if s := l.Stats(); s.Frames == before.Frames || s.Problem != "" {
		t.Errorf("writing did not resume: %+v", s)
	}
}

func TestEventsAndState(t *testing.T) {
	dir := t.TempDir()
	l := startHistory(t, Config{Dir: dir}, epoch)
	add := func(l *testHistory, n uint64) { l.AddEvent(l.now, n, fmt.Appendf(nil, "event %d", n)) }
	l.advance(60)
	add(l, 1)
	l.SaveState(l.now, 'a', []byte("first"))
	l.SaveState(l.now, 'a', []byte("second"))
	l.SaveState(l.now, 'b', []byte("other"))
	l.flushQueue()
	l.stop(false)
	next := startHistory(t, Config{Dir: dir}, l.now+1)
	if got := string(next.State('a')) + string(next.State('b')) + string(next.State('c')); got != "secondother" {
		t.Errorf("kept %q", got)
	}
	add(next, 2)
	next.advance(5 * 3600) // over several log files
	add(next, 3)
	next.flushQueue()
	next.stop(false)
	last := startHistory(t, Config{Dir: dir}, next.now+1)
	if got := fmt.Sprintf("%s", last.Events()); got != "[event 1 event 2 event 3]" {
		t.Errorf("events %s", got)
	}
	if got := string(last.State('a')); got != "second" {
		t.Errorf("state %q after files were deleted", got)
	}
	logs, _ := filepath.Glob(filepath.Join(dir, "head-*.log"))
	if len(logs) > 3 {
		t.Errorf("old log files are left: %q", logs)
	}
}

// TestLateSeconds fills seconds after their hour was archived.
func TestLateSeconds(t *testing.T) {
	dir := t.TempDir()
	l := startHistory(t, Config{Dir: dir}, epoch)
	l.advance(3600 + 300)
	const from, to = epoch + 3000, epoch + 3299 // in an archived hour
	for s := int64(from); s <= to; s++ {
		w := l.Begin(s)
		w.Put([]byte("late"), 5)
		w.Close()
	}
	if v, ok := l.Value("wave"); !ok || v != float64(float32(wave(l.now))) {
		t.Errorf("writing the past changed the newest value: %v", v)
	}
	l.RewriteSeconds(from, to)
	l.advance(600)
	l.stop(false)
	late := startHistory(t, Config{Dir: dir}, epoch+6*3600)
	late.advance(1)
	late.WriteMinute(late.now)
	got, err := late.Points([]string{"late"}, Query{from, to, 10})
	if err != nil {
		t.Fatal(err)
	}
	for i, p := range got[0] {
		if p.Avg != 5 {
			t.Fatalf("point %d of the late seconds is %v", i, p)
		}
	}
	late.expect(Query{epoch, to, 60}, epoch+1, to, 0.001)
}

// If bbolt cannot read a file, only that file is lost.
func TestDamagedArchive(t *testing.T) {
	dir := t.TempDir()
	l := startHistory(t, Config{Dir: dir}, epoch)
	l.advance(2*3600 + 60)
	l.stop(true)
	week, _ := filepath.Glob(filepath.Join(dir, "1m-*.db"))
	if len(week) != 1 {
		t.Fatalf("files %q", week)
	}
	for name, damage := range map[string]func([]byte) []byte{
		"cut":      func(b []byte) []byte { return b[:len(b)/2] },
		"empty":    func([]byte) []byte { return []byte{} },
		"no bbolt": func([]byte) []byte { return slices.Repeat([]byte("x"), 1<<16) },
		"zeros behind the head": func(b []byte) []byte {
			clear(b[2*16384:])
			return b
		},
	} {
		b, err := os.ReadFile(week[0])
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(week[0], damage(b), 0o640); err != nil {
			t.Fatal(err)
		}
		again := startHistory(t, Config{Dir: dir}, l.now+60)
		again.advance(3600)
		if s := again.Stats(); s.Problem != "" || s.Seals == 0 {
			t.Errorf("%s: %+v", name, s)
		}
		again.expect(Query{again.now - 3000, again.now, 60}, epoch+1, again.now, 0.001)
		again.stop(true)
		l.now = again.now
	}
}

func TestHistoryClockJumps(t *testing.T) {
	l := startHistory(t, Config{Dir: t.TempDir()}, epoch)
	l.advance(300)
	l.now += 86400 // suspended
	l.advance(300)
	l.now -= 7200 // clock set back
	l.advance(300)
	if s := l.Stats(); s.Problem != "" {
		t.Errorf("problem %q", s.Problem)
	}
	l.expect(l.Fit(Query{l.now - 100, l.now, 1}), l.now-200, l.now, 1e-6)
}
