package balance

import "slices"

// TwoChoices draws two members at random by weight, and picks the member with fewer requests in
// flight relative to its weight (HAProxy's "balance random(2)"). It balances almost as evenly as
// LeastLoad, and keeps many independent proxies from choosing the same backend at the same time.
// Create it with NewTwoChoices. It is not safe for concurrent use.
type TwoChoices[T comparable] struct {
	members[T]
	load func(T) int64
	draw func(int) int
}

// NewTwoChoices returns a TwoChoices without members. load returns the number of requests
// that an item has in flight; draw returns a uniform random number in [0, n).
func NewTwoChoices[T comparable](load func(T) int64, draw func(int) int) *TwoChoices[T] {
	return &TwoChoices[T]{load: load, draw: draw}
}

// Pick returns the less loaded of two members that usable accepts. ok is false if there is none. On
// equal load it picks the member that was drawn first, so that an idle system distributes requests
// by weight.
func (t *TwoChoices[T]) Pick(_ uint64, usable func(T) bool) (item T, ok bool) {
	// t.changed means that the list of members has changed, so their cumulative weights are out of
	// date.
	if t.changed {
		t.changed = false
		t.sumWeights(func(T) bool { return true })
	}
	// Usually most members are usable, and a few draws suffice.
	first := t.drawUsable(usable, nil)
	second := t.drawUsable(usable, first)
	// Otherwise draw among the usable members only.
	if first == nil || second == nil {
		total := t.sumWeights(usable)
		t.changed = true // the sums now cover only usable members, so the next pick must redo them
		if total == 0 {
			return item, false
		}
		first = t.drawMember(total, nil)
		if total == first.weight { // it is the only usable member
			return first.item, true
		}
		second = t.drawMember(total, first)
	}
	if lighter(max(t.load(second.item), 0), second.weight, max(t.load(first.item), 0), first.weight) {
		return second.item, true
	}
	return first.item, true
}

// drawUsable draws a usable member other than except. It gives up and returns nil after maxSkips
// draws.
func (t *TwoChoices[T]) drawUsable(usable func(T) bool, except *member[T]) *member[T] {
	if len(t.list) == 0 {
		return nil
	}
	total := t.list[len(t.list)-1].cumulativeWeight
	if total == 0 || (except != nil && total == except.weight) {
		return nil
	}
	for range maxSkips {
		if m := t.drawMember(total, except); usable(m.item) {
			return m
		}
	}
	return nil
}

// sumWeights computes the cumulative weights of the members that usable accepts, and returns the
// total.
func (t *TwoChoices[T]) sumWeights(usable func(T) bool) (total int) {
	for i := range t.list {
		if m := &t.list[i]; m.weight > 0 && usable(m.item) {
			total += m.weight
		}
		t.list[i].cumulativeWeight = total
	}
	return total
}

// drawMember draws a member other than except, which may be nil. total is the sum of all weights.
func (t *TwoChoices[T]) drawMember(total int, except *member[T]) *member[T] {
	var n int
	if except == nil {
		n = t.draw(total)
	} else {
		n = t.draw(total - except.weight)
		if n >= except.cumulativeWeight-except.weight {
			n += except.weight // skip the range that belongs to except
		}
	}
	// Each member owns a range of numbers as long as its weight. Find the owner of n.
	i, _ := slices.BinarySearchFunc(t.list, n, func(m member[T], n int) int {
		if m.cumulativeWeight <= n {
			return -1
		}
		return 1
	})
	return &t.list[i]
}
