package lincheck

import (
	"errors"
	"math"
	"slices"
	"sync"
	"time"
)

// CounterOp is one operation on a Counter.
type CounterOp struct {
	Incr       bool          // INCR, else GET
	Value      int64         // the reply
	Call, Done time.Duration // when the command was sent, and when its reply arrived
}

// Counter is the history of a key that only INCR changes. Checking it is much faster than searching
// for a valid order. Check reports a reply that is smaller than an earlier one, a number that is
// issued twice, and a reply above the number of INCRs sent by then.
type Counter struct {
	start time.Time

	mu         sync.Mutex
	events     []CounterOp     // answered operations
	staleReads []CounterOp     // reads recorded with EndLocal
	incrStarts []time.Duration // start time of each INCR, whatever its outcome
	unknown    int             // INCRs with an unknown outcome
	refused    int             // INCRs that were refused
}

// NewCounter returns an empty history whose times count from start.
func NewCounter(start time.Time) *Counter { return &Counter{start: start} }

// Begin records that an operation is about to be sent.
func (h *Counter) Begin(incr bool) CounterOp {
	c := CounterOp{Incr: incr, Call: sinceStart(h.start)}
	if incr {
		h.mu.Lock()
		h.incrStarts = append(h.incrStarts, c.Call)
		h.mu.Unlock()
	}
	return c
}

// End records the outcome of an operation, and its value if it is Answered.
func (h *Counter) End(c CounterOp, o Outcome, value int64) {
	c.Value, c.Done = value, sinceStart(h.start)
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case o == Answered:
		h.events = append(h.events, c)
	case !c.Incr: // a read without a reply has no effect
	case o == Refused:
		h.refused++
	default:
		h.unknown++
	}
}

// EndLocal records the reply to a read that may be stale, by at most the bound passed to Check.
func (h *Counter) EndLocal(c CounterOp, value int64) {
	c.Value, c.Done = value, sinceStart(h.start)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.staleReads = append(h.staleReads, c)
}

// Answers returns how many operations were answered.
func (h *Counter) Answers() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.events)
}

// Outcomes returns the number of answered operations, and of INCRs with an unknown outcome
// and refused ones.
func (h *Counter) Outcomes() (answered, unknown, refused int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.events), h.unknown, h.refused
}

// Gap returns the longest time without an acknowledged INCR between two moments.
func (h *Counter) Gap(from, to time.Duration) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	last, longest := from, time.Duration(0)
	for _, e := range h.events { // in the order of their replies
		if e.Incr && e.Done > from && e.Done < to {
			longest, last = max(longest, e.Done-last), e.Done
		}
	}
	return max(longest, to-last)
}

// lowerBound computes the highest value that any client had received before a given time. A later
// operation must not return less. The times passed to at must not decrease.
type lowerBound struct {
	byDone  []CounterOp
	highest int64
}

func (f *lowerBound) at(t time.Duration) int64 {
	for len(f.byDone) > 0 && f.byDone[0].Done < t {
		f.highest = max(f.highest, f.byDone[0].Value)
		f.byDone = f.byDone[1:]
	}
	return f.highest
}

// Check lists the violations, given the final value of the counter. Reads recorded with
// EndLocal may be as old as bound.
func (h *Counter) Check(final int64, bound time.Duration) error {
	var bad violations
	byDone := slices.Clone(h.events)
	slices.SortFunc(byDone, func(a, b CounterOp) int { return int(a.Done - b.Done) })
	byCall := func(list []CounterOp) []CounterOp {
		list = slices.Clone(list)
		slices.SortFunc(list, func(a, b CounterOp) int { return int(a.Call - b.Call) })
		return list
	}
	// No reply may be below an earlier reply, an INCR must exceed it, and no number is issued
	// twice.
	seen, before := map[int64]bool{}, lowerBound{byDone: byDone}
	for _, e := range byCall(h.events) {
		floor := before.at(e.Call)
		if e.Value < floor || (e.Incr && e.Value == floor) {
			bad.add("%+v came after an answer of %d", e, floor)
		}
		if e.Incr && seen[e.Value] {
			bad.add("%d was given twice", e.Value)
		}
		seen[e.Value] = seen[e.Value] || e.Incr
	}
	// A stale read must include everything that was answered more than bound before it.
	before = lowerBound{byDone: byDone}
	for _, e := range byCall(h.staleReads) {
		if floor := before.at(e.Call - bound); e.Value < floor {
			bad.add("%+v is older than %s: %d had been answered by then", e, bound, floor)
		}
	}
	// No reply may exceed the number of INCRs that had been sent when it arrived.
	slices.Sort(h.incrStarts)
	acked := int64(0)
	for _, e := range slices.Concat(byDone, h.staleReads) {
		if n, _ := slices.BinarySearch(h.incrStarts, e.Done+1); e.Value > int64(n) {
			bad.add("%+v was answered when %d had been sent", e, n)
		}
		if e.Incr {
			acked++
		}
	}
	// The final value includes every acknowledged INCR, and possibly those with an unknown outcome.
	if final < max(acked, before.at(math.MaxInt64)) || final > acked+int64(h.unknown) {
		bad.add("the counter is %d after %d acknowledged and %d unknown", final, acked, h.unknown)
	}
	return errors.Join(bad.list...)
}
