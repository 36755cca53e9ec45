package balance

// RoundRobin is smooth weighted round robin (HAProxy's "balance roundrobin"). A member of weight 5
// among members of weight 1 gets its turns spread out, not five in a row. Members keep their
// position in the rotation when others are added or removed. The zero value has no members. It is
// not safe for concurrent use.
//
// Each member has a next turn in virtual time, 1/weight after its previous turn. The member with
// the earliest turn is picked, and a heap finds it in O(log n).
type RoundRobin[T comparable] struct {
	members map[T]*roundRobinMember[T]
	heap    []heapEntry[T] // the members with a positive weight, earliest turn first
	changed bool           // the heap must be rebuilt
	now     uint64         // the virtual time of the last pick
	joined  uint64         // members that have ever been added
}

// roundRobinMember is a member of a RoundRobin.
type roundRobinMember[T comparable] struct {
	turn // the weight and the time of the next turn
	item T
}

// heapEntry is a member in the heap. It has a copy of turn.next, so that most comparisons need not
// follow the pointer.
type heapEntry[T comparable] struct {
	next uint64
	*roundRobinMember[T]
}

func (s *heapEntry[T]) before(o *heapEntry[T]) bool {
	if s.next != o.next {
		return int64(s.next-o.next) < 0 // virtual times may wrap around
	}
	return s.order < o.order
}

// Len returns the number of members.
func (r *RoundRobin[T]) Len() int { return len(r.members) }

// Set sets the weight of item, and adds item if necessary. A member of weight 0 is never picked. A
// member keeps its position in the rotation when its weight changes.
func (r *RoundRobin[T]) Set(item T, weight int) {
	weight = max(weight, 0)
	t := r.members[item]
	if t == nil {
		if r.members == nil {
			r.members = map[T]*roundRobinMember[T]{}
		}
		t = &roundRobinMember[T]{item: item, turn: turn{order: r.joined}}
		r.joined++
		r.members[item] = t
	}
	if t.setWeight(weight, r.now) {
		r.changed = true
	}
}

// Remove removes item.
func (r *RoundRobin[T]) Remove(item T) {
	if r.members[item] != nil {
		delete(r.members, item)
		r.changed = true
	}
}

// Pick returns the next member that usable accepts, or ok=false if there is none. A member
// that is skipped loses that turn.
func (r *RoundRobin[T]) Pick(_ uint64, usable func(T) bool) (item T, ok bool) {
	if r.changed {
		r.rebuild()
	}
	for range min(maxSkips, len(r.heap)) {
		first := r.heap[0].roundRobinMember
		r.now = first.next
		first.next += first.step()
		r.heap[0].next = first.next
		r.siftDown(0)
		if usable(first.item) {
			return first.item, true
		}
	}
	return r.pickAmongAll(usable)
}

// pickAmongAll is Pick for when many members are unusable.
func (r *RoundRobin[T]) pickAmongAll(usable func(T) bool) (item T, ok bool) {
	var best *heapEntry[T]
	for i := range r.heap {
		if s := &r.heap[i]; (best == nil || s.before(best)) && usable(s.item) {
			best = s
		}
	}
	if best == nil {
		return item, false
	}
	r.now = best.next
	// Move every member whose turn has come to its first turn after now.
	for i := range r.heap {
		t := r.heap[i].roundRobinMember
		if late := int64(r.now - t.next); late >= 0 {
			t.next += (uint64(late)/t.step() + 1) * t.step()
		}
	}
	item = best.item
	r.rebuild()
	return item, true
}

// rebuild rebuilds the heap from the members.
func (r *RoundRobin[T]) rebuild() {
	r.changed = false
	r.heap = r.heap[:0]
	for _, t := range r.members {
		if t.weight > 0 {
			r.heap = append(r.heap, heapEntry[T]{next: t.next, roundRobinMember: t})
		}
	}
	for i := len(r.heap)/2 - 1; i >= 0; i-- {
		r.siftDown(i)
	}
}

// siftDown moves the entry at index i down to its place in the heap.
func (r *RoundRobin[T]) siftDown(i int) {
	h := r.heap
	s := h[i]
	for {
		child := 2*i + 1
		if child >= len(h) {
			break
		}
		if child+1 < len(h) && h[child+1].before(&h[child]) {
			child++
		}
		if !h[child].before(&s) {
			break
		}
		h[i] = h[child]
		i = child
	}
	h[i] = s
}
