package settings

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"pingd/kv/resp/glob"
)

// Table holds the settings of one node. It is safe for concurrent use.
type Table struct {
	onChange func(name, value string)

	mu     sync.RWMutex
	values map[string]string // by name, never by alias
}

// New returns a table with the default values. After ConfigSet has stored all values of a command,
// it calls onChange for each of them. onChange may be nil.
func New(onChange func(name, value string)) *Table {
	t := &Table{onChange: onChange, values: make(map[string]string, len(rules))}
	for name, r := range rules {
		t.values[name] = r.defaultValue
	}
	return t
}

// pair is one setting with its value.
type pair struct{ name, value string }

// match returns the settings whose name or alias matches any of the patterns, sorted by name
// (CONFIG GET).
func (t *Table) match(patterns [][]byte) []pair {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var found []pair
	for name, value := range t.values {
		if matchAny(patterns, name) {
			found = append(found, pair{name, value})
		}
	}
	for alias, name := range aliases {
		if matchAny(patterns, alias) {
			found = append(found, pair{alias, t.values[name]})
		}
	}
	slices.SortFunc(found, func(a, b pair) int { return cmp.Compare(a.name, b.name) })
	return found
}

// hidden lists settings that exist for Redis's test suite. CONFIG GET returns them only when asked
// for their exact name.
var hidden = []string{"key-load-delay", "rdb-key-save-delay"}

func matchAny(patterns [][]byte, name string) bool {
	if slices.Contains(hidden, name) {
		return slices.ContainsFunc(patterns, func(p []byte) bool { return strings.EqualFold(string(p), name) })
	}
	for _, p := range patterns {
		if glob.Match([]byte(strings.ToLower(string(p))), []byte(name)) {
			return true
		}
	}
	return false
}

// Get returns a setting by its name or alias, ignoring case, or "" if there is none.
func (t *Table) Get(name string) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.values[canonicalName(name)]
}

// Int returns the value of a numeric setting, or 0 if the value is not a number.
func (t *Table) Int(name string) int64 {
	n, err := strconv.ParseInt(t.Get(name), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// Bytes returns the value, in bytes, of a setting that may be given as a percentage of maxmemory.
func (t *Table) Bytes(name string) int64 {
	if percent, ok := strings.CutSuffix(t.Get(name), "%"); ok {
		n, _ := strconv.ParseInt(percent, 10, 64)
		return t.Int("maxmemory") / 100 * n
	}
	return t.Int(name)
}

// Preset sets an initial value that comes from pingd's flags. It neither validates the value nor
// calls onChange, and it panics if the setting does not exist.
func (t *Table) Preset(name, value string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.values[name]; !ok {
		panic("settings: no setting " + name)
	}
	t.values[name] = value
}

// set stores all of the values or, if one is invalid, none. The text of the error is the reply to
// CONFIG SET.
func (t *Table) set(pairs []pair) error {
	checked := make([]pair, 0, len(pairs))
	for _, p := range pairs {
		name := canonicalName(p.name)
		r, ok := rules[name]
		if !ok {
			return fmt.Errorf("ERR Unknown option or number of arguments for CONFIG SET - '%.128s'", p.name)
		}
		if slices.ContainsFunc(checked, func(c pair) bool { return c.name == name }) {
			return setError(p.name, "duplicate parameter")
		}
		value, errText := r.check(t.Get(name), p.value)
		if errText != "" {
			return setError(p.name, errText)
		}
		checked = append(checked, pair{name, value})
	}
	t.mu.Lock()
	for _, p := range checked {
		t.values[p.name] = p.value
	}
	t.mu.Unlock()
	if t.onChange != nil {
		for _, p := range checked {
			t.onChange(p.name, p.value)
		}
	}
	return nil
}

func setError(name, reason string) error {
	return fmt.Errorf("ERR CONFIG SET failed (possibly related to argument '%.128s') - %s", name, reason)
}

// canonicalName converts name to lower case and resolves an alias.
func canonicalName(name string) string {
	name = strings.ToLower(name)
	if to, ok := aliases[name]; ok {
		return to
	}
	return name
}
