package alert

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/monitor/history"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const epoch = int64(1_800_000_000)

// testEngine runs an Engine in fake time, which starts at epoch. A history.Ring holds the values of
// the series.
type testEngine struct {
	t      *testing.T
	ring   *history.Ring
	engine *Engine
	now    int64
	// log lists the changes as "second:rule/subject=severity ". A trailing slash is omitted, so for
	// the rule "full", the subject "/" appears as "full/" and the subject "/srv" as "full//srv".
	log string
}

func newTestEngine(t *testing.T, lines ...string) *testEngine {
	t.Helper()
	var rules []Rule
	for _, l := range lines {
		r, err := Parse(l)
		if err != nil {
			t.Fatal(err)
		}
		rules = append(rules, r)
	}
	return &testEngine{t: t, ring: history.NewRing(3900), engine: New(rules), now: epoch}
}

// advance simulates the given number of seconds, during which the series have the given values.
func (te *testEngine) advance(seconds int, values map[string]float64) {
	te.t.Helper()
	for range seconds {
		te.now++
		ring := te.ring.Begin(te.now)
		for name, v := range values {
			ring.Put([]byte(name), v)
		}
		ring.Close()
		for _, c := range te.engine.Evaluate(te.now, te.ring) {
			te.log += fmt.Sprintf("%d:%s=%s", te.now-epoch, strings.TrimSuffix(c.ID(), "/"), c.Severity)
			if c.Gone {
				te.log += "(gone)"
			}
			te.log += " "
		}
	}
}

// expect checks the changes since the last call.
func (te *testEngine) expect(want string) {
	te.t.Helper()
	if got := strings.TrimSpace(te.log); got != want {
		te.t.Errorf("changes %q, want %q", got, want)
	}
	te.log = ""
}

func cpu(v float64) map[string]float64 { return map[string]float64{"cpu.busy": v} }

// An alert is raised beyond its threshold, but is lowered only once the value is within the clear
// threshold.
func TestRaiseAndClear(t *testing.T) {
	te := newTestEngine(t, "a: cpu.busy warn > 80 clear 70 crit > 95 clear 85")
	te.advance(5, cpu(80))
	te.expect("")
	te.advance(5, cpu(81))
	te.expect("6:a=warn")
	te.advance(5, cpu(96))
	te.expect("11:a=crit")
	te.advance(5, cpu(90)) // above its clear level
	te.expect("")
	te.advance(5, cpu(85))
	te.expect("21:a=warn")
	te.advance(5, cpu(71))
	te.expect("")
	te.advance(5, cpu(70))
	te.expect("31:a=clear")
	te.advance(2, cpu(99)) // directly to crit
	te.advance(2, cpu(1))
	te.expect("36:a=crit 38:a=clear")
}

func TestBelow(t *testing.T) {
	te := newTestEngine(t, "a: mem.available_share warn < 10 clear 15 crit < 5 clear 10")
	for _, v := range []float64{10, 9, 4, 9, 11, 14, 15} {
		te.advance(1, map[string]float64{"mem.available_share": v})
	}
	te.expect("2:a=warn 3:a=crit 5:a=warn 7:a=clear")
}

// "for" delays raising an alert, and "down" delays clearing it.
func TestForAndDown(t *testing.T) {
	te := newTestEngine(t, "a: cpu.busy warn > 80 crit > 90 for 10s down 20s")
	te.advance(9, cpu(85))
	te.advance(1, cpu(1)) // not long enough: the wait restarts
	te.advance(10, cpu(85))
	te.expect("")
	te.advance(5, cpu(95)) // worse while waiting: the wait continues
	te.expect("21:a=crit")
	te.advance(5, cpu(1))
	te.advance(1, cpu(95)) // back before it was cleared
	te.advance(19, cpu(1))
	te.expect("")
	te.advance(5, cpu(1))
	te.expect("52:a=clear") // 20 s after the last value beyond the level
}

// Each time an alert returns within an hour, it takes 50 % longer to clear: here 100, 150 and 225
// seconds from the first good value. After a quiet hour, it takes 100 seconds again.
func TestFlapping(t *testing.T) {
	te := newTestEngine(t, "a: cpu.busy warn > 80 down 100s")
	for range 3 {
		te.advance(1, cpu(99))
		te.advance(300, cpu(1))
	}
	te.expect("1:a=warn 102:a=clear 302:a=warn 453:a=clear 603:a=warn 829:a=clear")
	te.advance(3700, cpu(1)) // an hour without an alert
	te.advance(1, cpu(99))
	te.advance(150, cpu(1))
	te.expect("4604:a=warn 4705:a=clear")
}

// Each function reduces its own window. All but sum need values for half of the window.
func TestWindows(t *testing.T) {
	te := newTestEngine(t,
		"avg: cpu.busy avg 100s warn > 50",
		"max: cpu.busy max 30s warn > 90",
		"min: cpu.busy min 30s warn > 90",
		"sum: mem.oom_kills sum 100s warn > 2",
	)
	te.advance(40, map[string]float64{"cpu.busy": 99, "mem.oom_kills": 0}) // less than half of the window: no average yet
	te.expect("15:max=warn 15:min=warn")
	te.advance(20, map[string]float64{"cpu.busy": 99, "mem.oom_kills": 0})
	te.expect("50:avg=warn")
	te.advance(1, map[string]float64{"cpu.busy": 0, "mem.oom_kills": 3})
	if !strings.HasPrefix(te.log, "61:min=clear") {
		t.Errorf("changes %q", te.log)
	}
	te.log = ""
	te.advance(120, map[string]float64{"cpu.busy": 0, "mem.oom_kills": 0})
	if !strings.Contains(te.log, ":sum=warn") || !strings.Contains(te.log, "90:max=clear") || !strings.Contains(te.log, ":avg=clear") || !strings.Contains(te.log, ":sum=clear") {
		t.Errorf("changes %q", te.log)
	}
}

// The average of a ratio is weighted by requests, not by seconds.
func TestRatiosAreWeightedByRequests(t *testing.T) {
	te := newTestEngine(t, "errors: requests.error_share avg 1m warn > 1 crit > 5 if requests.errors sum 1m > 9")
	traffic := func(requests, errors float64) map[string]float64 {
		return map[string]float64{"requests.rate": requests, "requests.errors": errors, "requests.error_share": 100 * errors / max(requests, 1)}
	}
	for range 5 { // 5 errors in 1205 requests, each alone in its second
		te.advance(11, traffic(22, 0))
		te.advance(1, traffic(1, 1))
	}
	te.expect("")
	te.advance(60, traffic(0, 0))
	for range 6 { // 6 requests a minute, and all of them fail
		te.advance(9, traffic(0, 0))
		te.advance(1, traffic(1, 1))
	}
	if !strings.Contains(te.log, "errors=warn") || strings.Contains(te.log, "crit") || te.engine.Active()[0].Value != 100 {
		t.Errorf("%s %+v", te.log, te.engine.Active())
	}
	te.log = ""
	te.advance(5, traffic(4, 4))
	if !strings.Contains(te.log, "errors=crit") {
		t.Errorf("more than nine errors: %q", te.log)
	}
}

// A level with "if" applies only while the condition holds for the same subject.
func TestConditions(t *testing.T) {
	te := newTestEngine(t, "full: space.*.used warn > 90 crit > 98 if space.*.avail < 5e9")
	te.advance(2, map[string]float64{"space./.used": 99, "space./.avail": 2e11, "space./srv.used": 99, "space./srv.avail": 1e9})
	te.expect("1:full/=warn 1:full//srv=crit")
	te.advance(1, map[string]float64{"space./.used": 99, "space./.avail": 4e9, "space./srv.used": 99, "space./srv.avail": 6e9})
	te.expect("3:full/=crit 3:full//srv=warn")
	quiet := newTestEngine(t, "busy: cpu.busy warn > 50 quiet")
	quiet.advance(1, cpu(99))
	if all := quiet.engine.Active(); len(all) != 1 || !all[0].Quiet {
		t.Errorf("%+v", all)
	}
}

// Each series that matches the * has its own alert.
func TestSubjects(t *testing.T) {
	te := newTestEngine(t, "full: space.*.used warn > 90")
	te.advance(2, map[string]float64{"space./.used": 95, "space./srv.used": 10, "space./.avail": 99})
	te.expect("1:full/=warn")
	te.advance(2, map[string]float64{"space./.used": 95, "space./srv.used": 91, "space./new.used": 1})
	te.expect("3:full//srv=warn")
	active := te.engine.Active()
	if len(active) != 2 || active[0].Subject != "/srv" || active[1].Text() != "space./.used: 95 %" {
		t.Errorf("active %+v", active)
	}
}

// The alert of a removed container is cleared, but an alert whose series is only late is kept.
func TestLostSeries(t *testing.T) {
	te := newTestEngine(t, "c: container.*.memory_share warn > 90")
	te.advance(5, map[string]float64{"container.x.memory_share": 95})
	te.advance(50, map[string]float64{"container.y.memory_share": 1})
	te.expect("1:c/x=warn")
	te.advance(30, map[string]float64{"container.y.memory_share": 1})
	te.expect("68:c/x=clear(gone)")
	if len(te.engine.Active()) != 0 {
		t.Errorf("active %+v", te.engine.Active())
	}
}

// Restored alerts are not raised again and keep their start times. The alerts of removed rules are
// dropped.
func TestRestore(t *testing.T) {
	lines := []string{"a: cpu.busy warn > 80 for 10s down 20s", "full: space.*.used warn > 90", "gone: load.1 warn > 1"}
	te := newTestEngine(t, lines...)
	te.advance(12, map[string]float64{"cpu.busy": 85, "space./.used": 95, "load.1": 5})
	te.expect("1:full/=warn 1:gone=warn 11:a=warn")
	saved := te.engine.Save(te.now)

	restarted := newTestEngine(t, lines[:2]...)
	if err := restarted.engine.Restore(saved, te.now+30); err != nil {
		t.Fatal(err)
	}
	restarted.now = te.now + 30
	restarted.advance(5, map[string]float64{"cpu.busy": 85, "space./.used": 95})
	restarted.expect("") // raised before the restart: no change
	active := restarted.engine.Active()
	if len(active) != 2 || active[0].Since != epoch+11 || active[1].Since != epoch+1 {
		t.Errorf("active %+v", active)
	}
	restarted.advance(25, map[string]float64{"cpu.busy": 5, "space./.used": 5})
	restarted.expect("48:full/=clear 68:a=clear")

	// An alert whose series is gone is cleared after the usual time.
	third := newTestEngine(t, lines[1])
	if err := third.engine.Restore(saved, te.now); err != nil {
		t.Fatal(err)
	}
	third.now = te.now
	third.advance(70, cpu(1))
	third.expect("73:full/=clear(gone)")

	if err := third.engine.Restore([]byte("{"), 0); err == nil {
		t.Error("no error for invalid state")
	}
	if err := third.engine.Restore(nil, 0); err != nil {
		t.Error(err)
	}
	if err := third.engine.Restore([]byte(`[null,{"rule":"full","severity":"clear"}]`), 0); err != nil {
		t.Error(err)
	}
	if got := string(New(nil).Save(0)); got != "[]" {
		t.Errorf("an empty state is saved as %q", got)
	}
}

func TestEvaluateAllocations(t *testing.T) {
	te := newTestEngine(t)
	te.engine = New(Defaults())
	values := map[string]float64{"cpu.busy": 10, "space./.used": 95, "raft.has_leader": 1, "net.eth0.drop_share": 0, "disk.vda.util": 3}
	te.advance(700, values)
	if n := testing.AllocsPerRun(50, func() { te.engine.Evaluate(te.now, te.ring) }); n != 0 {
		t.Errorf("an evaluation allocates %v times, want 0", n)
	}
}

func BenchmarkEvaluate(b *testing.B) {
	ring := history.NewRing(3600)
	for s := range int64(3600) {
		w := ring.Begin(epoch + s)
		for d := range 20 {
			w.Put(fmt.Appendf(nil, "disk.d%d.util", d), float64(d))
			w.Put(fmt.Appendf(nil, "net.e%d.drop_share", d), 0)
			w.Put(fmt.Appendf(nil, "backend.b%d.up", d), 1)
		}
		w.Put([]byte("cpu.busy"), 50)
		w.Close()
	}
	e := New(Defaults())
	now := epoch + 3599
	b.ReportAllocs()
	for b.Loop() {
		e.Evaluate(now, ring)
		now++
	}
}

// Check rejects invalid silences, and a silence covers an alert only if its rule, subject, node and
// time all match.
func TestSilences(t *testing.T) {
	now := time.Unix(epoch, 0)
	valid := Silence{Rule: "full", Until: now.Add(time.Hour)}
	if err := valid.Check(now); err != nil {
		t.Error(err)
	}
	for want, s := range map[string]Silence{
		"neither the name":  {Rule: "no name", Until: now.Add(time.Hour)},
		"in the past":       {Rule: "*", Until: now},
		"days away":         {Rule: "*", Until: now.Add(1000 * time.Hour)},
		"characters of tex": {Rule: "*", Until: now.Add(time.Hour), Why: strings.Repeat("x", 400)},
	} {
		if err := s.Check(now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", s, err, want)
		}
	}
	a := &Alert{Rule: "full", Subject: "/"}
	for _, tc := range []struct {
		s    Silence
		at   time.Time
		want bool
	}{
		{valid, now, true},
		{valid, now.Add(time.Hour), false},
		{Silence{Rule: "*", Until: now.Add(time.Hour)}, now, true},
		{Silence{Rule: "other", Until: now.Add(time.Hour)}, now, false},
		{Silence{Rule: "full", Subject: "/", Until: now.Add(time.Hour)}, now, true},
		{Silence{Rule: "full", Subject: "/srv", Until: now.Add(time.Hour)}, now, false},
		{Silence{Rule: "full", Node: "h1", Until: now.Add(time.Hour)}, now, true},
		{Silence{Rule: "full", Node: "h2", Until: now.Add(time.Hour)}, now, false},
	} {
		if got := Silenced([]Silence{{Rule: "x"}, tc.s}, a, "h1", tc.at); got != tc.want {
			t.Errorf("%+v covers %v", tc.s, got)
		}
	}
	if valid.ID() == (Silence{Rule: "full", Subject: "/"}).ID() {
		t.Error("two silences have the same ID")
	}
}

func TestTexts(t *testing.T) {
	for want, a := range map[string]Alert{
		"space used on /: 95 %":           {About: "space used on", Subject: "/", Value: 95, Unit: "%"},
		"CPU busy: 92 %":                  {About: "CPU busy", Value: 92, Unit: "%"},
		"disk.vda.util: 3":                {About: "disk.vda.util", Series: "disk.vda.util", Subject: "vda", Value: 3},
		"backend c1 is down":              {About: "backend {s} is down", Subject: "c1"},
		"the stores have no leader":       {Rule: "no_leader", About: "the stores have no leader{}"},
		"store {v} lags 7 entries behind": {About: "store {s} lags {v} entries behind", Subject: "{v}", Value: 7}, // placeholders in names are not replaced
	} {
		if got := a.Text(); got != want {
			t.Errorf("text %q, want %q", got, want)
		}
	}
}

// Setting the clock back does not change how long alerts wait.
func TestClockSetBack(t *testing.T) {
	te := newTestEngine(t, "up: cpu.busy crit > 90 for 10s down 20s", "gone: mem.used crit > 5")
	setClockBack := func() {
		te.now -= 3000
		te.ring.Rewind(te.now + 1)
		te.engine.Rewind(te.now + 1)
	}
	te.advance(3001, map[string]float64{"cpu.busy": 99, "mem.used": 9})
	te.expect("1:gone=crit 11:up=crit")
	te.advance(5, cpu(1))
	setClockBack()
	te.advance(25, cpu(1))
	te.expect("27:up=clear")
	te.advance(lostAfter, cpu(1))
	te.expect(fmt.Sprintf("%d:gone=clear(gone)", 9+lostAfter)) // a value counts as current for two more seconds
	te.advance(5, cpu(99))
	setClockBack()
	began := te.now - epoch + 1
	te.advance(30, cpu(99))
	te.expect(fmt.Sprintf("%d:up=crit", began+10))
}

func TestExpandStep(t *testing.T) {
	text, commands := ExpandStep("look: `df -h {s}`; then `pingd top`", "a`b")
	if text != "look: df -h 'a`b'; then pingd top" || !slices.Equal(commands, []string{"df -h 'a`b'", "pingd top"}) {
		t.Errorf("%q, %q", text, commands)
	}
}
