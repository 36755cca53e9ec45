package alert

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Silence suppresses notifications of alerts for some time. The alerts are still shown.
type Silence struct {
	Rule    string    `json:"rule"`              // a name, or * for every rule
	Subject string    `json:"subject,omitempty"` // empty: every subject
	Node    string    `json:"node,omitempty"`    // the host that the alert is about; empty: every host
	Until   time.Time `json:"until"`
	By      string    `json:"by,omitempty"`
	Why     string    `json:"why,omitempty"`
}

const (
	maxSilence     = 30 * 24 * time.Hour
	maxSilenceText = 300
)

// Check returns an error if s is not valid for a silence that starts at time now.
func (s Silence) Check(now time.Time) error {
	switch {
	case s.Rule != "*" && !isName(s.Rule):
		return fmt.Errorf("%q is neither the name of a rule nor *", s.Rule)
	case !s.Until.After(now):
		return errors.New("until is in the past")
	case s.Until.Sub(now) > maxSilence:
		return fmt.Errorf("until is more than %d days away", maxSilence/(24*time.Hour))
	case len(s.Subject)+len(s.Node)+len(s.By)+len(s.Why) > maxSilenceText:
		return fmt.Errorf("more than %d characters of text", maxSilenceText)
	}
	return nil
}

// ID identifies the silence. A new one with the same ID replaces it.
func (s Silence) ID() string { return s.Node + "/" + s.Rule + "/" + s.Subject }

// Covers reports whether the silence applies to an alert of a node at time now.
func (s Silence) Covers(a *Alert, node string, now time.Time) bool {
	matchesRule := s.Rule == "*" || s.Rule == a.Rule
	matchesSubject := s.Subject == "" || s.Subject == a.Subject
	matchesNode := s.Node == "" || s.Node == node
	return now.Before(s.Until) && matchesRule && matchesSubject && matchesNode
}

// Silenced reports whether any of the silences covers the alert.
func Silenced(all []Silence, a *Alert, node string, now time.Time) bool {
	return slices.ContainsFunc(all, func(s Silence) bool { return s.Covers(a, node, now) })
}
