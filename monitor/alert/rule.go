package alert

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"pingd/monitor/series"
)

// Severity is the severity of an alert. The zero value is Clear.
type Severity int8

// The severities.
const (
	Clear Severity = iota
	Warn
	Crit
)

// String returns clear, warn or crit.
func (s Severity) String() string { return [...]string{"clear", "warn", "crit"}[min(max(s, 0), 2)] }

// MarshalText implements encoding.TextMarshaler.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Severity) UnmarshalText(b []byte) error {
	for v := Clear; v <= Crit; v++ {
		if v.String() == string(b) {
			*s = v
			return nil
		}
	}
	return fmt.Errorf("%q is not a severity", b)
}

// Function reduces a window of seconds to one value.
type Function string

// The functions. Rules without a window use Last.
const (
	Last Function = "last"
	Avg  Function = "avg"
	Min  Function = "min"
	Max  Function = "max"
	Sum  Function = "sum"
)

// Level holds the threshold at which an alert is raised and the threshold at which it is cleared.
// The two can differ, so that a value near one threshold does not make the alert flap.
type Level struct {
	Raise, Clear float64
	Set          bool
}

// Measure is a number that a rule compares: a series, reduced over a window.
type Measure struct {
	Series string // a pattern with at most one "*"
	Func   Function
	Window time.Duration // 0 for Last
}

// Condition makes a level apply only while another series is beyond a value. The zero value always
// holds.
type Condition struct {
	Measure
	Below bool
	Value float64
}

// Rule is one alert rule. The zero value watches nothing.
type Rule struct {
	Name string
	Measure
	Below  bool // the alert is raised below the thresholds instead of above them
	Warn   Level
	Crit   Level
	WarnIf Condition
	CritIf Condition
	For    time.Duration // how long the value must be beyond the threshold
	Down   time.Duration // how long the value must be within the clear threshold
	Quiet  bool          // shown, but no notification is sent
	Off    bool          // the rule is disabled
}

// String writes the rule in the form that Parse reads.
func (r Rule) String() string {
	if r.Off {
		return r.Name + ": off"
	}
	var b strings.Builder
	b.WriteString(r.Name + ": " + r.Measure.String())
	op := formatOperator(r.Below)
	for _, clause := range [...]struct {
		keyword   string
		level     Level
		condition Condition
	}{{"warn", r.Warn, r.WarnIf}, {"crit", r.Crit, r.CritIf}} {
		level := clause.level
		if !level.Set {
			continue
		}
		fmt.Fprintf(&b, " %s %s %s", clause.keyword, op, formatNumber(level.Raise))
		if level.Clear != level.Raise {
			b.WriteString(" clear " + formatNumber(level.Clear))
		}
		if c := clause.condition; c.Series != "" {
			fmt.Fprintf(&b, " if %s %s %s", c.Measure, formatOperator(c.Below), formatNumber(c.Value))
		}
	}
	if r.For > 0 {
		b.WriteString(" for " + formatDuration(r.For))
	}
	if r.Down > 0 {
		b.WriteString(" down " + formatDuration(r.Down))
	}
	if r.Quiet {
		b.WriteString(" quiet")
	}
	return b.String()
}

// String writes the measure in the form that Parse reads.
func (m Measure) String() string {
	if m.Window == 0 {
		return m.Series
	}
	return fmt.Sprintf("%s %s %s", m.Series, m.Func, formatDuration(m.Window))
}

func formatOperator(below bool) string {
	if below {
		return "<"
	}
	return ">"
}

func formatNumber(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }

// formatDuration formats a duration without its zero parts: 1m, not 1m0s.
func formatDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// IsAboutCluster reports whether the rule is about the cluster, which every monitor watches,
// and not about the monitor's own host.
func (r *Rule) IsAboutCluster() bool {
	f := series.FamilyOf(r.Series)
	return f != nil && f.Cluster
}

func unitOf(name string) string {
	unit, _ := series.UnitOf(name)
	return unit
}
