package balance

// Balancer picks a member for each request. It is not safe for concurrent use.
type Balancer[T comparable] interface {
	// Set sets the weight of item and adds it if it is not a member. A member of weight 0
	// is never picked.
	Set(item T, weight int)
	// Remove removes item.
	Remove(item T)
	// Pick returns a member that usable accepts. ok is false if there is none. Only Hash uses key.
	Pick(key uint64, usable func(T) bool) (item T, ok bool)
}

// members is a list of items with weights. Hash and TwoChoices embed it.
type members[T comparable] struct {
	list    []member[T]
	index   map[T]int // position of each item in list
	changed bool      // the list has changed since the last pick
}

type member[T comparable] struct {
	item             T
	weight           int
	cumulativeWeight int // for TwoChoices: the sum of the weights up to and including this member
}

// Set sets the weight of item, and adds item if necessary. A member of weight 0 is never picked.
func (m *members[T]) Set(item T, weight int) {
	weight = max(weight, 0)
	i, known := m.index[item]
	if !known {
		if m.index == nil {
			m.index = map[T]int{}
		}
		i = len(m.list)
		m.index[item] = i
		m.list = append(m.list, member[T]{item: item})
	}
	if !known || m.list[i].weight != weight {
		m.list[i].weight = weight
		m.changed = true
	}
}

// Remove removes item.
func (m *members[T]) Remove(item T) {
	i, known := m.index[item]
	if !known {
		return
	}
	delete(m.index, item)
	last := len(m.list) - 1
	if i < last {
		m.list[i] = m.list[last]
		m.index[m.list[i].item] = i
	}
	m.list[last] = member[T]{} // let the item be garbage collected
	m.list = m.list[:last]
	m.changed = true
}

// Len returns the number of members.
func (m *members[T]) Len() int { return len(m.list) }

// lighter reports whether a/weightA is less than b/weightB. Neither weight may be 0.
func lighter(a int64, weightA int, b int64, weightB int) bool {
	return a*int64(weightB) < b*int64(weightA)
}
