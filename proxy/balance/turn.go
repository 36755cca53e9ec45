package balance

// turn schedules a member for weighted round robin, in RoundRobin and LeastLoad. Time here is
// virtual: it is a counter that jumps to the turn of each member that is picked. A member's turns
// are round/weight apart, so a member with twice the weight is picked twice as often.
type turn struct {
	weight int
	next   uint64 // the virtual time of the next turn
	order  uint64 // the order in which members were added; breaks ties
}

const (
	// round is the virtual time in which each member gets as many turns as its weight. Virtual
	// times may wrap around, so they are compared by their difference.
	round = 1 << 40
	// golden is 2^64 divided by the golden ratio. Its multiples spread the first turns of any
	// number of members evenly.
	golden = 0x9e3779b97f4a7c15
	// maxSkips is the number of unusable members after which a pick examines all members.
	maxSkips = 16
)

// step returns the virtual time between two turns of the member.
func (t *turn) step() uint64 { return round / uint64(t.weight) }

// before reports whether the next turn of t comes before the next turn of o.
func (t *turn) before(o *turn) bool {
	if t.next != o.next {
		return int64(t.next-o.next) < 0
	}
	return t.order < o.order
}

// setWeight changes the weight at the virtual time now, and reports whether it differs from the old
// weight. The member keeps its position in the rotation.
func (t *turn) setWeight(weight int, now uint64) bool {
	if t.weight == weight {
		return false
	}
	// fraction is the part of a step that remains until the next turn. A member that had no turns
	// gets a fraction that depends on its order, so that new members do not all come at once.
	fraction := float64(t.order*golden) / (1 << 64)
	if t.weight > 0 {
		fraction = max(0, float64(int64(t.next-now))/float64(t.step()))
	}
	t.weight = weight
	if weight > 0 {
		t.next = now + max(1, uint64(fraction*float64(t.step())))
	}
	return true
}
