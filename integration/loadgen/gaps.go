package loadgen

import "time"

// Gap is a period without any response.
type Gap struct {
	Start  time.Duration // since the beginning of the run
	Length time.Duration
}

// Gaps records the periods between consecutive responses. Create it with NewGaps. It is not safe
// for concurrent use.
type Gaps struct {
	floor    time.Duration // shorter gaps are not recorded
	last     time.Duration // the time of the latest response
	recorded []Gap
	longest  Gap
}

// NewGaps returns a Gaps that keeps every gap of at least floor, and always the longest gap. The
// first gap begins at time 0.
func NewGaps(floor time.Duration) *Gaps { return &Gaps{floor: floor} }

// Record records a response at the given time since the start. Clients report concurrently, so the
// time may be earlier than the previous one; such a response is ignored.
func (g *Gaps) Record(at time.Duration) {
	length := at - g.last
	if length <= 0 {
		return
	}
	gap := Gap{Start: g.last, Length: length}
	if length > g.longest.Length {
		g.longest = gap
	}
	if length >= g.floor {
		g.recorded = append(g.recorded, gap)
	}
	g.last = at
}

// Last returns the time of the latest response, or 0 if there has been none.
func (g *Gaps) Last() time.Duration { return g.last }

// End ends the run. The time since the last response counts as a gap.
func (g *Gaps) End(at time.Duration) { g.Record(at) }

// Longest returns the longest gap of the run.
func (g *Gaps) Longest() Gap { return g.longest }

// LongestWithin returns the longest recorded gap that overlaps the period from start to end, with
// its full length. It returns the zero Gap if no gap reached the floor.
func (g *Gaps) LongestWithin(start, end time.Duration) Gap {
	var longest Gap
	for _, gap := range g.recorded {
		if gap.Start < end && gap.Start+gap.Length > start && gap.Length > longest.Length {
			longest = gap
		}
	}
	return longest
}
