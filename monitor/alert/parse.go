package alert

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"pingd/monitor/series"
)

// ParseError describes a mistake in a rule and suggests a correction.
type ParseError struct {
	Reason string // the description of the mistake
	Hint   string // a rule, or a part of one, to type instead
}

// Error implements error.
func (e *ParseError) Error() string { return e.Reason + "\nhint: " + e.Hint }

const (
	exampleRule = "10min_cpu_usage: cpu.busy avg 10m warn > 85 clear 75 crit > 95 clear 85 for 1m down 15m"
	maxWindow   = time.Hour // the span of the history in memory
	maxDelay    = 24 * time.Hour
	maxLine     = 1000
)

// Parse reads a rule in the form that the package comment describes. The error is a
// *ParseError.
func Parse(line string) (Rule, error) {
	r, err := parse(line)
	if err == nil {
		err = r.check()
	}
	if err != nil {
		var p *ParseError
		if !errors.As(err, &p) {
			err = &ParseError{Reason: err.Error(), Hint: exampleRule}
		}
		return Rule{}, err
	}
	return r, nil
}

func parse(line string) (Rule, error) {
	if len(line) > maxLine {
		return Rule{}, fmt.Errorf("the rule has %d characters; the maximum is %d", len(line), maxLine)
	}
	name, rest, ok := strings.Cut(line, ":")
	name = strings.TrimSpace(name)
	if !ok || !isName(name) {
		return Rule{}, errors.New("a rule begins with its name and a colon; names consist of letters, digits, dashes and underscores")
	}
	t := tokenizer{strings.Fields(rest)}
	r := Rule{Name: name, Measure: Measure{Func: Last}}
	if t.is("off") && len(t.remaining) == 1 {
		r.Off = true
		return r, nil
	}
	var err error
	if r.Measure, err = t.parseMeasure(); err != nil {
		return r, err
	}
	return r, r.parseClauses(&t)
}

// parseMeasure reads "cpu.busy avg 10m".
func (t *tokenizer) parseMeasure() (m Measure, err error) {
	m = Measure{Series: t.next(), Func: Last}
	if f := Function(t.peek()); f == Avg || f == Min || f == Max || f == Sum {
		t.next()
		m.Func = f
		m.Window, err = t.parseDuration("the window of "+string(f), time.Second, maxWindow)
	}
	return m, err
}

// parseClauses reads what follows the series.
func (r *Rule) parseClauses(t *tokenizer) (err error) {
	op := ""
	for len(t.remaining) > 0 {
		switch word := t.next(); word {
		case "warn", "crit":
			level, condition := &r.Warn, &r.WarnIf
			if word == "crit" {
				level, condition = &r.Crit, &r.CritIf
			}
			if err = t.parseLevel(word, level, &op); err != nil {
				return err
			}
			if err = t.parseCondition(condition); err != nil {
				return err
			}
		case "for":
			if r.For, err = t.parseDuration("for", 0, maxDelay); err != nil {
				return err
			}
		case "down":
			if r.Down, err = t.parseDuration("down", 0, maxDelay); err != nil {
				return err
			}
		case "quiet":
			r.Quiet = true
		default:
			return fmt.Errorf("unexpected %q after %q: warn, crit, for, down or quiet may follow", word, r.Series)
		}
	}
	r.Below = op == "<"
	return nil
}

// tokenizer splits a rule into words and parses them from left to right.
type tokenizer struct{ remaining []string }

func (t *tokenizer) peek() string {
	if len(t.remaining) == 0 {
		return ""
	}
	return t.remaining[0]
}

func (t *tokenizer) next() string {
	s := t.peek()
	if len(t.remaining) > 0 {
		t.remaining = t.remaining[1:]
	}
	return s
}

func (t *tokenizer) is(s string) bool { return t.peek() == s }

// parseDuration reads a duration within the given limits. In an error, the value is called what.
func (t *tokenizer) parseDuration(what string, lowest, highest time.Duration) (time.Duration, error) {
	text := t.next()
	d, err := time.ParseDuration(text)
	if err != nil || d < lowest || d > highest || d%time.Second != 0 {
		return 0, fmt.Errorf("%s is %q, must be whole seconds from %s to %s, such as 30s or 10m", what, text, formatDuration(lowest), formatDuration(highest))
	}
	return d, nil
}

// parseLevel reads "> 85 clear 75" into l. All levels of a rule must use the same operator, which
// is kept in op.
func (t *tokenizer) parseLevel(what string, l *Level, op *string) error {
	if l.Set {
		return fmt.Errorf("%s is set twice", what)
	}
	sign := t.next()
	if sign != ">" && sign != "<" {
		return fmt.Errorf("%s is followed by %q, must be followed by > or <", what, sign)
	}
	if *op != "" && *op != sign {
		return errors.New("warn and crit must both use >, or both <")
	}
	*op = sign
	raise, err := t.parseNumber(what)
	if err != nil {
		return err
	}
	*l = Level{Raise: raise, Clear: raise, Set: true}
	if t.is("clear") {
		t.next()
		if l.Clear, err = t.parseNumber("the clear level of " + what); err != nil {
			return err
		}
	}
	return nil
}

// parseCondition reads "if requests.errors sum 1m > 9", if it is there.
func (t *tokenizer) parseCondition(c *Condition) (err error) {
	if !t.is("if") {
		return nil
	}
	t.next()
	if c.Measure, err = t.parseMeasure(); err != nil {
		return err
	}
	op := t.next()
	if op != ">" && op != "<" {
		return fmt.Errorf("if %s is followed by %q, must be followed by > or <", c.Measure, op)
	}
	c.Below = op == "<"
	c.Value, err = t.parseNumber("the value after if")
	return err
}

func (t *tokenizer) parseNumber(what string) (float64, error) {
	text := t.next()
	v, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		return 0, fmt.Errorf("%s is %q, must be a number", what, text)
	}
	return v, nil
}

// check returns an error if the rule is incomplete or contradicts itself.
func (r *Rule) check() error {
	if r.Off {
		return nil
	}
	if err := checkSeries(r.Series); err != nil {
		return err
	}
	for _, c := range [...]Condition{r.WarnIf, r.CritIf} {
		if c.Func == "" { // the level has no condition
			continue
		}
		if err := checkSeries(c.Series); err != nil {
			return err
		}
		if strings.Contains(c.Series, "*") && !strings.Contains(r.Series, "*") {
			return fmt.Errorf("the * of %q has no meaning: %q has none", c.Series, r.Series)
		}
	}
	if !r.Warn.Set && !r.Crit.Set {
		return errors.New("a rule needs a level, warn or crit")
	}
	beyond := func(a, b float64) bool { return isBeyond(a, b, r.Below) }
	for _, l := range [...]Level{r.Warn, r.Crit} {
		if l.Set && beyond(l.Clear, l.Raise) {
			return &ParseError{
				Reason: fmt.Sprintf("clear %s is beyond the level %s that raises the alert", formatNumber(l.Clear), formatNumber(l.Raise)),
				Hint:   fmt.Sprintf("clear %s", formatNumber(l.Raise)),
			}
		}
	}
	if r.Warn.Set && r.Crit.Set && beyond(r.Warn.Raise, r.Crit.Raise) {
		return &ParseError{
			Reason: fmt.Sprintf("warn %s is beyond crit %s", formatNumber(r.Warn.Raise), formatNumber(r.Crit.Raise)),
			Hint:   "swap the two levels",
		}
	}
	return nil
}

func checkSeries(s string) error {
	switch {
	case s == "":
		return errors.New("a rule needs a series after its name")
	case strings.Count(s, "*") > 1:
		return fmt.Errorf("series %q contains more than one *", s)
	case len(s) > 256:
		return fmt.Errorf("the series has %d characters; the maximum is 256", len(s))
	}
	if series.FamilyOf(s) != nil {
		return nil
	}
	if strings.HasPrefix(s, "*") {
		return fmt.Errorf("series %q begins with *: its first word must be spelled out", s)
	}
	first, _, _ := strings.Cut(s, ".")
	hint := "GET /api/v1/names lists all series; they begin with " + strings.Join(familyNames(), ", ")
	if n := suggestFamily(first); n != "" {
		hint = strings.Replace(s, first, n, 1)
	}
	return &ParseError{fmt.Sprintf("there is no series %q", s), hint}
}

func familyNames() []string {
	names := make([]string, 0, len(series.Families))
	for i := range series.Families {
		names = append(names, series.Families[i].Name)
	}
	return names
}

// suggestFamily returns the family of series that a misspelled word probably means, or "" if there
// is none. It prefers a family that differs by one letter. For longer words it also accepts two
// differences, or a prefix.
func suggestFamily(word string) string {
	families := familyNames()
	for _, f := range families {
		if editDistance(word, f) <= 1 {
			return f
		}
	}
	for _, f := range families {
		if len(word) > 3 && (editDistance(word, f) <= 2 || strings.HasPrefix(f, word)) {
			return f
		}
	}
	return ""
}

// editDistance returns the Levenshtein distance.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		before := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := before
			if a[i] != b[j] {
				cost++
			}
			before = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// isName reports whether s is a valid name for a rule.
func isName(s string) bool {
	for i := range len(s) {
		c := s[i]
		letter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
		digit := c >= '0' && c <= '9'
		if !letter && !digit && c != '_' && c != '-' {
			return false
		}
	}
	return s != "" && len(s) <= 63
}
