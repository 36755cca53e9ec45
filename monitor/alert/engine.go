package alert

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"pingd/monitor/history"
	"pingd/monitor/series"
)

const (
	// lostAfter is how many seconds a series may have no value before its alerts are cleared. By
	// then, the disk or container that it measured is assumed to be gone.
	lostAfter = 60
	// Rules with a window of slowWindow or more are evaluated every slowEvery seconds.
	slowWindow = time.Minute
	slowEvery  = 5
	// An alert that returns within flapWindow seconds is flapping, and takes longer to clear the
	// next time, up to maxDown.
	flapWindow = int64(3600)
	maxDown    = time.Hour
	// maxAlerts limits the number of series that are watched.
	maxAlerts = 5000
)

// Change is an alert whose severity changed.
type Change struct {
	Alert
	Before Severity // severity before the change
	Gone   bool     // cleared because the series has no more data
}

// Alert is the state of a rule for one series.
type Alert struct {
	Rule     string   `json:"rule"`
	Subject  string   `json:"subject,omitempty"` // the part of the series name that matches the * in the rule
	Series   string   `json:"series"`
	Severity Severity `json:"severity"`
	Since    int64    `json:"since"` // the unix second at which it was raised
	Changed  int64    `json:"changed"`
	Value    float64  `json:"value"` // the newest value
	Unit     string   `json:"unit,omitempty"`
	About    string   `json:"about"` // the template of its text; see builtinRule
	Cluster  bool     `json:"cluster,omitempty"`
	Quiet    bool     `json:"quiet,omitempty"` // shown, but no notification is sent
}

// ID identifies the alert among the alerts of one monitor.
func (a *Alert) ID() string { return a.Rule + "/" + a.Subject }

// Text describes the alert in one line. It may contain names that users chose: never show
// it as markup.
func (a *Alert) Text() string {
	value := FormatValue(a.Value, a.Unit)
	text := a.About + ": " + value
	switch {
	case strings.Contains(a.About, "{"):
		text = strings.NewReplacer("{s}", a.Subject, "{v}", value, "{}", "").Replace(a.About)
	case a.Subject != "" && a.About != a.Series:
		text = a.About + " " + a.Subject + ": " + value
	}
	return text
}

// FormatValue formats a number with its unit.
func FormatValue(v float64, unit string) string {
	formatDigits := func(v float64) string {
		// Choose the number of decimals that gives three significant digits, and at most two.
		digits := max(0, 2-int(math.Floor(math.Log10(max(math.Abs(v), 1)))))
		s := fmt.Sprintf("%.*f", digits, v)
		if strings.Contains(s, ".") {
			s = strings.TrimRight(strings.TrimRight(s, "0"), ".")
		}
		return s
	}
	switch {
	case strings.HasPrefix(unit, "bytes"):
		for _, u := range [...]string{"B", "KiB", "MiB", "GiB"} {
			if math.Abs(v) < 1000 {
				return formatDigits(v) + " " + u + strings.TrimPrefix(unit, "bytes")
			}
			v /= 1024
		}
		return formatDigits(v) + " TiB" + strings.TrimPrefix(unit, "bytes")
	case unit == "":
		return formatDigits(v)
	}
	return formatDigits(v) + " " + unit
}

// Engine evaluates rules. Create it with New. It is not safe for concurrent use.
type Engine struct {
	rules      []watchedRule
	states     map[string]*alertState // by Alert.ID
	generation uint64                 // the Source's generation when the series were last matched to the rules
	matched    bool                   // matchSeries has run at least once
}

// watchedRule is a rule together with the states of all series that match it.
type watchedRule struct {
	Rule
	states []*alertState
}

// alertState is the state of one series under one rule. Its JSON is stored across restarts.
type alertState struct {
	Alert
	Pending Severity `json:"pending,omitempty"` // the severity that the alert is waiting to change to
	From    int64    `json:"from,omitempty"`    // the unix second at which that wait began; 0 if there is none
	Cleared int64    `json:"cleared,omitempty"` // the unix second at which the alert was last cleared
	// how many times in a row the alert has returned within flapWindow
	Flaps int   `json:"flaps,omitempty"`
	Seen  int64 `json:"heard"` // the newest second that had a value

	warnIf, critIf string        // the series of the rule's conditions
	ratio          *series.Parts // nil unless the series is a ratio of two counts
}

// Source provides the series. *history.Ring implements it.
type Source interface {
	Generation() uint64
	Names(patterns ...string) []string
	Stat(name string, from, to int64) history.Stat
}

// New creates an engine for rules with distinct names.
func New(rules []Rule) *Engine {
	e := &Engine{states: map[string]*alertState{}}
	for _, r := range rules {
		if !r.Off {
			e.rules = append(e.rules, watchedRule{Rule: r})
		}
	}
	return e
}

// Rules returns the active rules.
func (e *Engine) Rules() []Rule {
	var out []Rule
	for _, w := range e.rules {
		out = append(out, w.Rule)
	}
	return out
}

// Evaluate evaluates all rules at unix second now and returns the changes, in the order of
// the rules. Call it once a second. It allocates nothing while the set of series and all
// severities stay the same.
func (e *Engine) Evaluate(now int64, source Source) []Change {
	if gen := source.Generation(); !e.matched || gen != e.generation {
		e.matchSeries(source)
		e.generation, e.matched = gen, true
	}
	var changes []Change
	for i := range e.rules {
		w := &e.rules[i]
		// Adding i spreads the slow rules over different seconds.
		if w.Window >= slowWindow && (now+int64(i))%slowEvery != 0 {
			continue
		}
		for _, s := range w.states {
			value, ok := s.currentValue(&w.Rule, now, source)
			if ok {
				s.Value, s.Seen = value, now
			}
			before := s.Severity
			lost := !ok && now-s.Seen > lostAfter
			target := s.Severity
			switch {
			case lost:
				target = Clear
			case ok:
				target = s.targetSeverity(&w.Rule, now, source)
			}
			if s.advance(&w.Rule, now, target, lost) {
				changes = append(changes, Change{Alert: s.Alert, Before: before, Gone: lost})
			}
		}
	}
	return changes
}

// Rewind adapts the engine to a clock that was set back to unix second now. All timestamps after
// now are moved to now.
func (e *Engine) Rewind(now int64) {
	for _, s := range e.states {
		for _, t := range [...]*int64{&s.From, &s.Seen, &s.Cleared, &s.Since, &s.Changed} {
			*t = min(*t, now)
		}
	}
}

// matchSeries assigns the existing series to the rules. Known states are kept.
func (e *Engine) matchSeries(source Source) {
	total := 0
	used := map[string]bool{}
	for i := range e.rules {
		w := &e.rules[i]
		old := w.states
		w.states = nil
		for _, name := range source.Names(w.Series) {
			total++
			if total > maxAlerts {
				break
			}
			w.states = append(w.states, e.stateFor(&w.Rule, name))
		}
		// A raised alert whose series is gone stays until it is cleared.
		for _, s := range old {
			if s.Severity > Clear && !slices.Contains(w.states, s) {
				w.states = append(w.states, s)
			}
		}
		for _, s := range e.states {
			if s.Rule == w.Name && s.Severity > Clear && !slices.Contains(w.states, s) {
				w.states = append(w.states, s) // restored after a restart, but its series is gone
			}
		}
		for _, s := range w.states {
			used[s.ID()] = true
		}
	}
	for id := range e.states {
		if !used[id] {
			delete(e.states, id)
		}
	}
}

// stateFor returns the state of the named series under rule r, and creates it if necessary.
func (e *Engine) stateFor(r *Rule, name string) *alertState {
	before, after, star := strings.Cut(r.Series, "*")
	subject := ""
	if star {
		subject = name[len(before) : len(name)-len(after)]
	}
	a := Alert{
		Rule: r.Name, Subject: subject, Series: name, Unit: unitOf(name), About: textOf(r.Name, name), Cluster: r.IsAboutCluster(), Quiet: r.Quiet,
	}
	s := e.states[a.ID()]
	if s == nil {
		s = &alertState{Alert: a}
		e.states[a.ID()] = s
	}
	s.warnIf, s.critIf = strings.Replace(r.WarnIf.Series, "*", subject, 1), strings.Replace(r.CritIf.Series, "*", subject, 1)
	s.ratio = series.PartsOf(name)
	return s
}

// currentValue returns the value that the rule compares with its thresholds, or false if there are
// too few samples. The average of a ratio is computed from the underlying counts, so that a second
// with few requests has little weight.
func (s *alertState) currentValue(r *Rule, now int64, source Source) (float64, bool) {
	v, ok := r.Measure.evaluate(s.Series, now, source)
	if s.ratio == nil || r.Func != Avg || !ok {
		return v, ok
	}
	first := now - int64(r.Window/time.Second) + 1
	part, whole := source.Stat(s.ratio.Part, first, now), 0.0
	for _, name := range s.ratio.Whole {
		whole += source.Stat(name, first, now).Sum
	}
	if part.N == 0 {
		return v, ok
	}
	return series.Percent(part.Sum, max(whole, part.Sum)), true
}

// evaluate reduces a series to one value. It returns false if there are too few samples.
func (m *Measure) evaluate(name string, now int64, source Source) (float64, bool) {
	if m.Window == 0 {
		s := source.Stat(name, now-2, now) // the cluster's values arrive up to two seconds late
		return float64(s.Last), s.N > 0
	}
	window := int64(m.Window / time.Second)
	s := source.Stat(name, now-window+1, now)
	tooSparse := m.Func != Sum && int64(s.N) < window/2
	if s.N == 0 || tooSparse {
		return 0, false
	}
	switch m.Func {
	case Min:
		return float64(s.Min), true
	case Max:
		return float64(s.Max), true
	case Sum:
		return s.Sum, true
	}
	return s.Sum / float64(s.N), true
}

// holds reports whether the condition holds for the named series.
func (c *Condition) holds(name string, now int64, source Source) bool {
	if c.Series == "" {
		return true
	}
	v, ok := c.Measure.evaluate(name, now, source)
	return ok && isBeyond(v, c.Value, c.Below)
}

// isBeyond reports whether value is strictly above limit or, if below is set, strictly below it.
func isBeyond(value, limit float64, below bool) bool {
	if below {
		return value < limit
	}
	return value > limit
}

// targetSeverity returns the severity that the current value calls for. A severity that has been
// reached is kept until the value is within its clear threshold.
func (s *alertState) targetSeverity(r *Rule, now int64, source Source) Severity {
	switch {
	case s.exceeds(r, r.Crit, Crit) && r.CritIf.holds(s.critIf, now, source):
		return Crit
	case s.exceeds(r, r.Warn, Warn) && r.WarnIf.holds(s.warnIf, now, source):
		return Warn
	}
	return Clear
}

// exceeds reports whether the value is beyond the threshold of the given severity.
func (s *alertState) exceeds(r *Rule, level Level, severity Severity) bool {
	limit := level.Raise
	if s.Severity >= severity {
		limit = level.Clear // hysteresis: a raised alert stays raised more easily
	}
	return level.Set && isBeyond(s.Value, limit, r.Below)
}

// advance moves the alert toward the target severity, and reports whether its severity has changed.
// The change happens once the rule's waiting time has passed, or at once if the series is lost.
func (s *alertState) advance(r *Rule, now int64, target Severity, lost bool) bool {
	if target == s.Severity {
		s.Pending, s.From = target, 0
		return false
	}
	if s.Pending != target || s.From == 0 {
		// The wait does not restart if the value moves between warn and crit while the alert is
		// waiting to be raised.
		stillRising := s.From != 0 && s.Pending > s.Severity && target > s.Severity
		if !stillRising {
			s.From = now
		}
		s.Pending = target
	}
	wait := r.For
	if target < s.Severity {
		wait = s.clearDelay(r)
	}
	if !lost && now-s.From < int64(wait/time.Second) {
		return false
	}
	s.setSeverity(target, now)
	return true
}

func (s *alertState) setSeverity(target Severity, now int64) {
	switch {
	case s.Severity == Clear:
		s.Since = now
		if s.Cleared > 0 && now-s.Cleared < flapWindow {
			s.Flaps++
		} else {
			s.Flaps = 0
		}
	case target == Clear:
		s.Cleared = now
	}
	s.Severity, s.Changed = target, now
	s.Pending, s.From = target, 0
}

// clearDelay returns how long the value must stay within the clear threshold. The delay grows each
// time the alert flaps.
func (s *alertState) clearDelay(r *Rule) time.Duration {
	d := r.Down
	for range min(s.Flaps, 20) { // the limit only bounds the loop
		d = min(d+d/2, max(maxDown, r.Down))
	}
	return d
}

// Active returns the raised alerts, worst and newest first.
func (e *Engine) Active() []Alert {
	var out []Alert
	for i := range e.rules {
		for _, s := range e.rules[i].states {
			if s.Severity > Clear {
				out = append(out, s.Alert)
			}
		}
	}
	slices.SortFunc(out, func(a, b Alert) int {
		return cmp.Or(cmp.Compare(b.Severity, a.Severity), cmp.Compare(b.Since, a.Since), cmp.Compare(a.ID(), b.ID()))
	})
	return out
}
