package lincheck

import (
	"errors"
	"sync"
	"time"
)

// push is the record of one push: when it was sent, when it ended, and its outcome.
type push struct {
	call, done time.Duration
	outcome    Outcome
}

// List is the history of a list to which each value is pushed once.
type List struct {
	start time.Time

	mu     sync.Mutex
	pushes map[string]*push
}

// NewList returns an empty history whose times count from start.
func NewList(start time.Time) *List { return &List{start: start, pushes: map[string]*push{}} }

// Begin records that value is about to be pushed.
func (h *List) Begin(value string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pushes[value] = &push{call: sinceStart(h.start)}
}

// End records the outcome of the push of value.
func (h *List) End(value string, o Outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.pushes[value]
	p.outcome, p.done = o, sinceStart(h.start)
}

// Check compares the history with the final list. The list must contain every acknowledged value
// exactly once, and no refused value. If one push finished before another began, its value must
// come first.
func (h *List) Check(final []string) error {
	var bad violations
	at := map[string]int{}
	latest := time.Duration(0) // latest start time of the pushes seen so far
	for i, v := range final {
		p := h.pushes[v]
		if p == nil {
			bad.add("%q was never pushed", v)
			continue
		}
		if _, twice := at[v]; twice {
			bad.add("%q is there twice", v)
		}
		at[v] = i
		if p.outcome == Refused {
			bad.add("%q is there, although it was refused", v)
		}
		if p.outcome == Answered && p.done < latest {
			bad.add("%q was acknowledged before another was pushed that precedes it", v)
		}
		latest = max(latest, p.call)
	}
	for v, p := range h.pushes {
		if _, there := at[v]; !there && p.outcome == Answered {
			bad.add("%q was acknowledged and is lost", v)
		}
	}
	return errors.Join(bad.list...)
}

// Outcomes returns how many pushes there were of each outcome.
func (h *List) Outcomes() (answered, unknown, refused int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := [3]int{}
	for _, p := range h.pushes {
		n[p.outcome]++
	}
	return n[Answered], n[Unknown], n[Refused]
}
