package cluster

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"pingd/monitor/alert"
)

const (
	maxPast      = 200
	maxAlertKeys = 20 // the number of alert keys that are kept for an open problem
	// resolvedAfter is how many seconds a problem must be absent before it counts as resolved. The
	// alerts of another monitor disappear briefly whenever that monitor responds too late.
	resolvedAfter = 10
)

// PastProblem is a problem that has been resolved.
type PastProblem struct {
	Title    string         `json:"title"`
	Node     string         `json:"node,omitempty"` // the affected host; empty for a problem of the cluster
	Severity alert.Severity `json:"severity"`       // the highest severity that it reached
	Since    int64          `json:"since"`          // unix second
	Until    int64          `json:"until"`
}

// openProblem is a problem that does not count as resolved yet. Until is 0 while the problem is
// present, and otherwise the time at which it disappeared.
type openProblem struct {
	PastProblem
	ID   string   `json:"id"`
	Keys []string `json:"alerts"` // the keys of its alerts
}

// PastLog records problems and keeps a list of the resolved ones. The zero value is ready to use.
// It is safe for concurrent use.
type PastLog struct {
	mu   sync.RWMutex
	open []openProblem
	past []PastProblem // in the order in which they were resolved
}

// Update records the problems that are present at unix second now, ignoring quiet problems. It
// reports whether the log has changed enough to be saved again.
func (l *PastLog) Update(problems []Problem, now int64) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	raised := map[string]bool{}
	// Open or update an entry for each present problem.
	for i := range problems {
		p := &problems[i]
		for _, key := range p.Keys {
			raised[key] = true
		}
		if p.Quiet {
			continue
		}
		index := slices.IndexFunc(l.open, func(o openProblem) bool { return o.ID == p.ID })
		if index < 0 {
			index = len(l.open)
			changed = true
			l.open = append(l.open, openProblem{ID: p.ID, PastProblem: PastProblem{Node: p.Node, Since: p.Since}})
		}
		o := &l.open[index]
		if p.Severity >= o.Severity {
			changed = changed || p.Severity > o.Severity
			o.Title, o.Severity = p.Title, p.Severity
		}
		o.Since = min(o.Since, p.Since)
		o.Until = 0
		o.Keys = p.Keys[:min(len(p.Keys), maxAlertKeys)]
	}
	// Note when the other entries disappeared, and resolve those that have been absent long enough.
	present := func(o *openProblem) bool {
		return slices.ContainsFunc(problems, func(p Problem) bool { return p.ID == o.ID && !p.Quiet })
	}
	for i := range l.open {
		if o := &l.open[i]; !present(o) && (o.Until == 0 || o.Until > now) { // Until > now: the clock was set back
			o.Until = now
		}
	}
	l.open = slices.DeleteFunc(l.open, func(o openProblem) bool {
		if o.Until == 0 || now-o.Until < resolvedAfter {
			return false
		}
		changed = true
		// If any of its alerts is still raised, the problem has become part of another problem.
		if !slices.ContainsFunc(o.Keys, func(key string) bool { return raised[key] }) {
			l.add(o.PastProblem)
		}
		return true
	})
	return changed
}

// OpenCount returns the number of problems that are not resolved yet.
func (l *PastLog) OpenCount() int {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(l.open)
}

// Add records a resolved problem that no monitor could observe, such as an outage of all nodes.
func (l *PastLog) Add(p PastProblem) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.add(p)
}

func (l *PastLog) add(p PastProblem) {
	p.Since = min(p.Since, p.Until)
	l.past = append(l.past, p)
	if over := len(l.past) - maxPast; over > 0 {
		l.past = slices.Delete(l.past, 0, over)
	}
}

// Newest returns the n most recently resolved problems, newest first.
func (l *PastLog) Newest(n int) []PastProblem {
	l.mu.RLock()
	defer l.mu.RUnlock()
	out := slices.Clone(l.past[max(0, len(l.past)-n):])
	slices.Reverse(out)
	return out
}

// savedPastLog is the stored form of a PastLog.
type savedPastLog struct {
	Open []openProblem `json:"open"`
	Past []PastProblem `json:"past"`
}

// Save encodes the log.
func (l *PastLog) Save() []byte {
	l.mu.RLock()
	defer l.mu.RUnlock()
	b, err := json.Marshal(savedPastLog{Open: l.open, Past: l.past})
	if err != nil {
		return nil // cannot happen: there are only strings and integers
	}
	return b
}

// Restore loads the output of Save. Empty input means that nothing has been saved yet.
func (l *PastLog) Restore(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	var s savedPastLog
	if err := json.Unmarshal(b, &s); err != nil {
		return fmt.Errorf("restore past alerts: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open, l.past = s.Open, s.Past[max(0, len(s.Past)-maxPast):]
	return nil
}

// Duration returns how long the problem lasted.
func (p *PastProblem) Duration() time.Duration { return time.Duration(p.Until-p.Since) * time.Second }
