package balance

import "math"

// LeastLoad picks the member with the fewest requests in flight relative to its weight (HAProxy's
// "balance leastconn"). This suits requests of very different cost. Members of equal load take
// turns by weight. Create a LeastLoad with NewLeastLoad. It is not safe for concurrent use.
//
// Loads change without the balancer being told, and reading all of them for each pick would be too
// slow for many members. The members are therefore kept in a heap that is ordered by the load last
// seen. Each pick re-reads the load of the top member and, in rotation, of refreshPerPick others.
// An increased load is thus always noticed before the member is picked. A decreased load is noticed
// within len(members)/refreshPerPick picks.
//
// Ties are broken by weighted round robin in a virtual time, which is a counter and not a clock.
// Each member has the time of its next turn (next), and the member with the earliest turn wins. A
// pick moves the present (now) to that turn, and schedules the member's next turn one step later.
// The step is inversely proportional to the weight, so heavier members get more turns.
type LeastLoad[T comparable] struct {
	load         func(T) int64
	members      map[T]*loadMember[T]
	heap         []*loadMember[T] // the members with a positive weight, best first
	refreshOrder []*loadMember[T] // the same members, in the order in which their loads are re-read
	refreshNext  int              // index in refreshOrder
	changed      bool             // heap and refreshOrder must be rebuilt
	now          uint64           // the virtual time of the last pick
	joined       uint64           // members that have ever been added
}

// loadMember is a member of a LeastLoad.
type loadMember[T comparable] struct {
	turn      // the member's weight and the virtual time of its next turn
	item      T
	seenLoad  int64 // the load when it was last read, or unusableLoad
	heapIndex int
}

const (
	// refreshPerPick is the number of loads that each pick re-reads. With no more members than
	// this, a pick simply examines all of them.
	refreshPerPick = 16
	// unusableLoad moves a member that was found unusable to the bottom of the heap.
	unusableLoad = math.MaxInt64
)

// NewLeastLoad returns a LeastLoad without members. load returns the number of requests
// that an item has in flight.
func NewLeastLoad[T comparable](load func(T) int64) *LeastLoad[T] {
	return &LeastLoad[T]{load: load, members: map[T]*loadMember[T]{}}
}

// Set sets the weight of item, and adds item if necessary. A member of weight 0 is never picked.
func (l *LeastLoad[T]) Set(item T, weight int) {
	m := l.members[item]
	if m == nil {
		m = &loadMember[T]{item: item, turn: turn{order: l.joined}}
		l.joined++
		l.members[item] = m
	}
	if m.setWeight(max(weight, 0), l.now) {
		l.changed = true
	}
}

// Remove removes item.
func (l *LeastLoad[T]) Remove(item T) {
	if l.members[item] != nil {
		delete(l.members, item)
		l.changed = true
	}
}

// Pick returns the least loaded member that usable accepts, or ok=false if there is none.
func (l *LeastLoad[T]) Pick(_ uint64, usable func(T) bool) (item T, ok bool) {
	if l.changed {
		l.rebuild()
	}
	if len(l.heap) <= refreshPerPick {
		return l.pickAmongAll(usable)
	}
	for range refreshPerPick {
		m := l.refreshOrder[l.refreshNext]
		l.refreshNext++
		if l.refreshNext == len(l.refreshOrder) {
			l.refreshNext = 0
		}
		l.updateLoad(m, l.loadOf(m))
	}
	for {
		first := l.heap[0]
		if first.seenLoad == unusableLoad {
			return l.pickAmongAll(usable)
		}
		switch load := l.loadOf(first); {
		case load > first.seenLoad:
			l.updateLoad(first, load)
		case !usable(first.item):
			l.updateLoad(first, unusableLoad)
		default:
			l.takeTurn(first)
			l.siftDown(0)
			return first.item, true
		}
	}
}

// pickAmongAll is Pick for few members, or for when all members were last seen unusable.
func (l *LeastLoad[T]) pickAmongAll(usable func(T) bool) (item T, ok bool) {
	var best *loadMember[T]
	for _, m := range l.heap {
		m.seenLoad = l.loadOf(m)
		l.catchUp(m)
		if best != nil && !m.before(best) {
			continue
		}
		if usable(m.item) {
			best = m
		} else {
			m.seenLoad = unusableLoad
		}
	}
	if best == nil {
		return item, false
	}
	l.takeTurn(best)
	if len(l.heap) > refreshPerPick {
		l.heapify()
	}
	return best.item, true
}

func (l *LeastLoad[T]) loadOf(m *loadMember[T]) int64 { return max(l.load(m.item), 0) }

// takeTurn records that m has been picked.
func (l *LeastLoad[T]) takeTurn(m *loadMember[T]) {
	l.catchUp(m)
	l.now = m.next
	m.next += m.step()
}

// catchUp moves the next turn of m to the present if m has missed turns because it was busy, and
// reports whether it did. The member thus gets one turn at once, not all that it has missed.
func (l *LeastLoad[T]) catchUp(m *loadMember[T]) bool {
	late := int64(l.now-m.next) > 0 // compared by difference, because virtual times may wrap around
	if late {
		m.next = l.now
	}
	return late
}

// before reports whether m should be picked before o. Usable members come first, then the lower
// load relative to weight (lighter), and then the earlier turn.
func (m *loadMember[T]) before(o *loadMember[T]) bool {
	switch {
	case m.seenLoad == unusableLoad || o.seenLoad == unusableLoad:
		return m.seenLoad < o.seenLoad
	case lighter(m.seenLoad, m.weight, o.seenLoad, o.weight):
		return true
	case lighter(o.seenLoad, o.weight, m.seenLoad, m.weight):
		return false
	}
	return m.turn.before(&o.turn)
}

// updateLoad records the load of m and restores the heap order.
func (l *LeastLoad[T]) updateLoad(m *loadMember[T], load int64) {
	before := m.seenLoad
	m.seenLoad = load
	switch late := l.catchUp(m); {
	case load < before:
		l.siftUp(m)
	case load > before || late:
		l.siftDown(m.heapIndex)
	}
}

func (l *LeastLoad[T]) put(m *loadMember[T], at int) { l.heap[at], m.heapIndex = m, at }

// rebuild rebuilds the heap from the members.
func (l *LeastLoad[T]) rebuild() {
	l.changed = false
	l.heap, l.refreshOrder, l.refreshNext = l.heap[:0], l.refreshOrder[:0], 0
	for _, m := range l.members {
		if m.weight > 0 {
			m.seenLoad = l.loadOf(m)
			l.heap = append(l.heap, m)
		}
	}
	l.refreshOrder = append(l.refreshOrder, l.heap...)
	l.heapify()
}

func (l *LeastLoad[T]) heapify() {
	for i, m := range l.heap {
		m.heapIndex = i
	}
	for i := len(l.heap)/2 - 1; i >= 0; i-- {
		l.siftDown(i)
	}
}

// siftDown moves the member at index i down to its place in the heap.
func (l *LeastLoad[T]) siftDown(i int) {
	m := l.heap[i]
	for {
		child := 2*i + 1
		if child >= len(l.heap) {
			break
		}
		if child+1 < len(l.heap) && l.heap[child+1].before(l.heap[child]) {
			child++
		}
		if !l.heap[child].before(m) {
			break
		}
		l.put(l.heap[child], i)
		i = child
	}
	l.put(m, i)
}

// siftUp moves m up to its place in the heap.
func (l *LeastLoad[T]) siftUp(m *loadMember[T]) {
	for m.heapIndex > 0 {
		parent := l.heap[(m.heapIndex-1)/2]
		if !m.before(parent) {
			return
		}
		at := parent.heapIndex
		l.put(parent, m.heapIndex)
		l.put(m, at)
	}
}
