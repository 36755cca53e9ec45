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
	started := &testHistory{History: h, t: t, now: now}
	t.Cleanup(func() { started.stop(false /* clean */) })
	return started
}

// stop stops the History, either cleanly or as kill -9 would.
func (h *testHistory) stop(clean bool) {
	h.t.Helper()
	if h.lock == nil {
		return
	}
	if clean {
		h.flushMinute(h.now)
		if err := h.Close(); err != nil {
			h.t.Error(err)
		}
		return
	}
	_ = h.lock.Close() // as the kernel does when a process dies
	if h.wal != nil {
		_ = h.wal.close()
	}
	h.lock = nil
}

// wave is the value of series "wave" at second t.
func wave(t int64) float64 { return float64(t%97) + 10*math.Sin(float64(t)/500) }

// advance simulates the given number of seconds and records a value in each.
func (h *testHistory) advance(seconds int) {
	h.t.Helper()
	for range seconds {
		h.now++
		w := h.Begin(h.now)
		w.Put([]byte("wave"), wave(h.now))
		w.Put([]byte("still"), 7)
		w.Close()
		if h.now%60 == 3 { // three seconds into each minute, as Run does
			h.WriteMinute(h.now)
		}
	}
}

// expect runs a query and compares the points of the series "wave" with the function wave. It
// checks only the points that lie completely between the seconds from and to.
func (h *testHistory) expect(q Query, from, to int64, tolerance float64) {
	h.t.Helper()
	all, err := h.Points([]string{"wave", "nothing"}, q)
	if err != nil {
		h.t.Fatal(err)
	}
	checked := 0
	for i, p := range all[0] {
		at := q.From + int64(i)*q.Step
		if at < from || at+q.Step-1 > to {
			continue
		}
		checked++
		least, greatest, sum := math.Inf(1), math.Inf(-1), 0.0
		for t := at; t < at+q.Step; t++ {
			v := wave(t)
			least, greatest, sum = min(least, v), max(greatest, v), sum+v
		}
		avg := sum / float64(q.Step)
		differs := func(a float32, b float64) bool { return !(math.Abs(float64(a)-b) <= tolerance*(1+math.Abs(b))) }
		if differs(p.Min, least) || differs(p.Avg, avg) || differs(p.Max, greatest) {
			h.t.Fatalf("at %+d s, step %d: %v, want %.3f %.3f %.3f", at-epoch, q.Step, p, least, avg, greatest)
		}
	}
	if checked == 0 {
		h.t.Errorf("no point of %+v lies between %+d and %+d", q, from-epoch, to-epoch)
	}
	if slices.ContainsFunc(all[1], func(p chunk.Point) bool { return !p.Empty() }) {
		h.t.Error("an unknown series has points")
	}
}

// Queries return the recorded values whether they come from memory, from either resolution on disk,
// or from several of them.
func TestEveryResolution(t *testing.T) {
	h := startHistory(t, Config{Dir: t.TempDir()}, epoch)
	h.advance(3*3600 + 200)
	for _, q := range []Query{
		{From: h.now - 299, To: h.now, Step: 1},
		{From: h.now - 3600, To: h.now, Step: 1},
		{From: h.now - 3600, To: h.now, Step: 7},
		{From: h.now - 3*3600, To: h.now, Step: 10},
		{From: epoch, To: h.now, Step: 60},
		{From: epoch - 7200, To: h.now, Step: 600},
	} {
		h.expect(h.Fit(q), epoch+1, h.now, 0.001)
	}
	if got := h.NamesIn(epoch); !slices.Equal(got, []string{"still", "wave"}) {
		t.Errorf("names %q", got)
	}
	if got := h.NamesIn(epoch, "w*"); !slices.Equal(got, []string{"wave"}) {
		t.Errorf("names %q", got)
	}
}

// Fit clamps a query to the stored period, and rounds it to the resolution that is stored for its
// start.
func TestFit(t *testing.T) {
	h := startHistory(t, Config{Dir: t.TempDir(), Keep: 48 * time.Hour}, epoch+86400)
	h.advance(10)
	for _, tc := range []struct{ q, want Query }{
		{Query{From: h.now - 5, To: h.now, Step: 1}, Query{From: h.now - 5, To: h.now, Step: 1}},
		{Query{From: h.now - 5, To: h.now + 99, Step: 0}, Query{From: h.now - 5, To: h.now, Step: 1}},
		{Query{From: h.now - 3600, To: h.now, Step: 1}, Query{From: h.now - 3600 - (h.now-3600)%10, To: h.now, Step: 10}},
		{Query{From: h.now - 90000, To: h.now, Step: 30}, Query{From: h.now - 90000 - (h.now-90000)%60, To: h.now, Step: 60}},
		{Query{From: -5, To: h.now, Step: 600}, Query{From: h.now - 172800 - (h.now-172800)%600, To: h.now, Step: 600}},
	} {
		if got := h.Fit(tc.q); got != tc.want {
			t.Errorf("Fit(%+v) = %+v, want %+v", tc.q, got, tc.want)
		}
	}
	memory := startHistory(t, Config{}, epoch)
	memory.advance(10)
	if got := memory.Fit(Query{From: 0, To: memory.now, Step: 1}); got.From != epoch {
		t.Errorf("memory begins %+d", got.From-epoch)
	}
	if memory.OnDisk() || memory.Reach() != memory.Span() {
		t.Error("a history in memory claims to be on disk")
	}
}

// A clean stop loses nothing, and the seconds until the next start are gaps.
func TestSurvivesARestart(t *testing.T) {
	dir := t.TempDir()
	h := startHistory(t, Config{Dir: dir}, epoch)
	h.advance(5*3600 + 1234)
	h.stop(true /* clean */)
	next := startHistory(t, Config{Dir: dir}, h.now+5)
	next.advance(30)
	next.expect(next.Fit(Query{From: h.now - 3000, To: h.now, Step: 1}), epoch+1, h.now, 0.001)
	next.expect(next.Fit(Query{From: epoch, To: h.now, Step: 60}), epoch+1, h.now, 0.001)
	if got, _ := next.Points([]string{"wave"}, Query{From: h.now + 1, To: h.now + 5, Step: 1}); !got[0][0].Empty() {
		t.Errorf("seconds while it was stopped: %v", got[0])
	}
}

// A killed process loses at most the current minute.
func TestSurvivesAKill(t *testing.T) {
	dir := t.TempDir()
	h := startHistory(t, Config{Dir: dir}, epoch)
	h.advance(3600 + 59*60 + 50)
	h.stop(false /* clean */)
	written := h.now - h.now%60 - 1
	next := startHistory(t, Config{Dir: dir}, h.now+600) // in the next hour: the last one is archived
	next.expect(next.Fit(Query{From: written - 3000, To: written, Step: 1}), epoch+1, written, 0.001)
	next.advance(120)
	next.stop(false /* clean */)
	late := startHistory(t, Config{Dir: dir}, h.now+5*3600) // beyond the hour in memory
	late.advance(1)
	late.WriteMinute(late.now)
	late.expect(late.Fit(Query{From: epoch, To: written, Step: 10}), epoch+1, written, 0.001)
}

// A torn or corrupt log costs only the frames from the damage onward, and the history keeps
// working. A minute is written three seconds after its end. After 600 seconds, the last minute is
// therefore not written yet and the one before it is torn, so the last two minutes are not checked.
func TestDamagedLog(t *testing.T) {
	dir := t.TempDir()
	h := startHistory(t, Config{Dir: dir}, epoch)
	h.advance(600)
	h.stop(false /* clean */)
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
	next := startHistory(t, Config{Dir: dir}, h.now+1)
	next.expect(next.Fit(Query{From: epoch + 60, To: h.now, Step: 1}), epoch+60, h.now-121, 0.001)
	next.advance(300) // appended after the last complete frame
	next.stop(false /* clean */)
	third := startHistory(t, Config{Dir: dir}, next.now+1)
	third.expect(third.Fit(Query{From: h.now + 60, To: next.now, Step: 1}), h.now+60, next.now-63, 0.001)

	third.stop(false /* clean */)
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
	h := startHistory(t, Config{Dir: dir}, epoch)
	if _, err := Open(Config{Dir: dir}, time.Unix(epoch, 0)); !errors.Is(err, ErrInUse) {
		t.Errorf("opened twice: %v", err)
	}
	h.stop(true /* clean */)
	startHistory(t, Config{Dir: dir}, epoch)
	if _, err := Open(Config{Dir: "/dev/null/x"}, time.Unix(epoch, 0)); err == nil || !strings.Contains(err.Error(), "/dev/null") {
		t.Errorf("a directory that cannot be created: %v", err)
	}
}

// TestAtMostOneSyncAMinute counts the fsyncs of seven hours.
func TestAtMostOneSyncAMinute(t *testing.T) {
	h := startHistory(t, Config{Dir: t.TempDir()}, epoch+1800)
	const hours = 7
	h.advance(hours * 3600)
	s := h.Stats()
	if s.Syncs > hours*60 {
		t.Errorf("%d syncs in %d minutes", s.Syncs, hours*60)
	}
	if s.Syncs < hours*50 || s.Seals < hours-1 || s.Failures > 0 {
		t.Errorf("stats %+v, want frames of each minute", s)
	}
}

// Writing pauses while the disk is nearly full, and resumes only once there is clearly more space.
func TestNearlyFullDisk(t *testing.T) {
	dir := t.TempDir()
	free := int64(10 << 30)
	cfg := Config{Dir: dir, measureDisk: func(string) (int64, int64, error) { return free, 20 << 30, nil }}
	h := startHistory(t, cfg, epoch)
	h.advance(300)
	before := h.Stats()
	free = 1<<30 - 1 // 1 of 20 GiB is reserved
	h.advance(300)
	h.AddEvent(h.now, 1, []byte("x"))
	h.flushQueue()
	full := h.Stats()
	if full.Frames != before.Frames || !strings.Contains(full.Problem, "MiB left") {
		t.Errorf("wrote to a disk that is nearly full: %+v, then %+v", before, full)
	}
	h.expect(h.Fit(Query{From: epoch + 1, To: h.now, Step: 1}), epoch+1, h.now, 1e-6) // memory has all of it
	free = 1<<30 + 1<<20
	h.advance(60)
	if s := h.Stats(); s.Frames != before.Frames {
		t.Error("writing resumed too early")
	}
	free = 2 << 30
	h.advance(120)
	if s := h.Stats(); s.Frames == before.Frames || s.Problem != "" {
		t.Errorf("writing did not resume: %+v", s)
	}
}

// Events and saved state survive a crash, even after the log files that first held them are
// deleted.
func TestEventsAndState(t *testing.T) {
	dir := t.TempDir()
	h := startHistory(t, Config{Dir: dir}, epoch)
	add := func(h *testHistory, n uint64) { h.AddEvent(h.now, n, fmt.Appendf(nil, "event %d", n)) }
	h.advance(60)
	add(h, 1)
	h.SaveState(h.now, 'a', []byte("first"))
	h.SaveState(h.now, 'a', []byte("second"))
	h.SaveState(h.now, 'b', []byte("other"))
	h.flushQueue()
	h.stop(false /* clean */)
	next := startHistory(t, Config{Dir: dir}, h.now+1)
	if got := string(next.State('a')) + string(next.State('b')) + string(next.State('c')); got != "secondother" {
		t.Errorf("kept %q", got)
	}
	add(next, 2)
	next.advance(5 * 3600) // over several log files
	add(next, 3)
	next.flushQueue()
	next.stop(false /* clean */)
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
	h := startHistory(t, Config{Dir: dir}, epoch)
	h.advance(3600 + 300)
	const from, to = epoch + 3000, epoch + 3299 // in an archived hour
	for s := int64(from); s <= to; s++ {
		w := h.Begin(s)
		w.Put([]byte("late"), 5)
		w.Close()
	}
	if v, ok := h.Value("wave"); !ok || v != float64(float32(wave(h.now))) {
		t.Errorf("writing the past changed the newest value: %v", v)
	}
	h.RewriteSeconds(from, to)
	h.advance(600)
	h.stop(false /* clean */)
	late := startHistory(t, Config{Dir: dir}, epoch+6*3600)
	late.advance(1)
	late.WriteMinute(late.now)
	got, err := late.Points([]string{"late"}, Query{From: from, To: to, Step: 10})
	if err != nil {
		t.Fatal(err)
	}
	for i, p := range got[0] {
		if p.Avg != 5 {
			t.Fatalf("point %d of the late seconds is %v", i, p)
		}
	}
	late.expect(Query{From: epoch, To: to, Step: 60}, epoch+1, to, 0.001)
}

// If bbolt cannot read a file, only that file is lost.
func TestDamagedArchive(t *testing.T) {
	dir := t.TempDir()
	h := startHistory(t, Config{Dir: dir}, epoch)
	h.advance(2*3600 + 60)
	h.stop(true /* clean */)
	files, _ := filepath.Glob(filepath.Join(dir, "1m-*.db"))
	if len(files) != 1 {
		t.Fatalf("files %q", files)
	}
	for name, damage := range map[string]func([]byte) []byte{
		"truncated":        func(b []byte) []byte { return b[:len(b)/2] },
		"empty":            func([]byte) []byte { return []byte{} },
		"not a bbolt file": func([]byte) []byte { return slices.Repeat([]byte("x"), 1<<16) },
		"zeros after the meta pages": func(b []byte) []byte {
			clear(b[2*boltPageSize:])
			return b
		},
	} {
		b, err := os.ReadFile(files[0])
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(files[0], damage(b), 0o640); err != nil {
			t.Fatal(err)
		}
		restarted := startHistory(t, Config{Dir: dir}, h.now+60)
		restarted.advance(3600)
		if s := restarted.Stats(); s.Problem != "" || s.Seals == 0 {
			t.Errorf("%s: %+v", name, s)
		}
		restarted.expect(Query{From: restarted.now - 3000, To: restarted.now, Step: 60}, epoch+1, restarted.now, 0.001)
		restarted.stop(true /* clean */)
		h.now = restarted.now
	}
}

// Recording continues after the clock has jumped forward or back.
func TestHistoryClockJumps(t *testing.T) {
	h := startHistory(t, Config{Dir: t.TempDir()}, epoch)
	h.advance(300)
	h.now += 86400 // suspended
	h.advance(300)
	h.now -= 7200 // clock set back
	h.advance(300)
	if s := h.Stats(); s.Problem != "" {
		t.Errorf("problem %q", s.Problem)
	}
	h.expect(h.Fit(Query{From: h.now - 100, To: h.now, Step: 1}), h.now-200, h.now, 1e-6)
}
