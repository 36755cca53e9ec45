package alert

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
)

// Save encodes the state that must survive a restart: the alerts that are raised, are about to be
// raised, or were cleared recently.
func (e *Engine) Save(now int64) []byte {
	list := []*alertState{}
	for _, s := range e.states {
		recentlyCleared := s.Cleared > 0 && now-s.Cleared < flapWindow
		waitingToChange := s.From != 0
		if s.Severity > Clear || waitingToChange || recentlyCleared {
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b *alertState) int { return cmp.Compare(a.ID(), b.ID()) })
	b, err := json.Marshal(list)
	if err != nil {
		return []byte("[]") // only a NaN value can fail
	}
	return b
}

// Restore loads the output of Save. Call it before the first Evaluate, with the current unix
// second. It drops the states of rules that no longer exist.
func (e *Engine) Restore(b []byte, now int64) error {
	if len(b) == 0 {
		return nil
	}
	var list []*alertState
	if err := json.Unmarshal(b, &list); err != nil {
		return fmt.Errorf("restore alerts: %w", err)
	}
	for _, s := range list {
		if s == nil || len(e.states) >= maxAlerts || s.Severity < Clear || s.Severity > Crit {
			continue
		}
		i := slices.IndexFunc(e.rules, func(w watchedRule) bool { return w.Name == s.Rule })
		if i < 0 {
			continue
		}
		// No values arrived while the process was down, but that does not mean that the series is
		// gone.
		s.Seen = now
		s.Unit = unitOf(s.Series)
		s.About = textOf(s.Rule, s.Series)
		s.Cluster = e.rules[i].IsAboutCluster()
		s.Quiet = e.rules[i].Quiet
		e.states[s.ID()] = s
	}
	return nil
}
