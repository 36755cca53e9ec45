package lua

import (
	"strings"
)

func (r *Runtime) tables() library {
	return library{
		"concat":   tableConcat,
		"foreach":  forEach,
		"foreachi": forEachInList,
		"getn":     func(l *call) []value { return push(float64(len(l.table(1).list))) },
		"insert":   tableInsert,
		"maxn":     maxN,
		"remove":   tableRemove,
		"setn":     func(l *call) []value { l.fail("'setn' is obsolete"); return nil },
		"sort":     sortTable,
	}
}

func tableConcat(l *call) []value {
	between := ""
	if l.get(2) != nil {
		between = l.text(2)
	}
	t := l.table(1)
	from, to := int(int32(l.optional(3, 1))), int(int32(l.optional(4, len(t.list))))
	var b strings.Builder
	for i := from; i <= to; i++ {
		l.r.chargeText(t.at(i))
		s, ok := text(t.at(i))
		if !ok {
			l.fail("invalid value (%s) at index %d in table for 'concat'", typeName(t.at(i)), i)
		}
		l.chargeBytes(len(s) + len(between))
		b.WriteString(s)
		if i < to {
			b.WriteString(between)
		}
	}
	return push(b.String())
}

// moveSteps is how many values of a list move for a step.
const moveSteps = 16

func tableInsert(l *call) []value {
	t := l.table(1)
	n := len(t.list)
	if top := l.top(); top != 2 && top != 3 {
		l.fail("wrong number of arguments to 'insert'")
	}
	at, v := n+1, l.get(l.top())
	if l.top() == 3 {
		at = l.int(2)
	}
	if at < 1 || at > n || v == nil || l.r.locked(t) {
		for i := n + 1; i > at; i-- {
			l.charge(1)
			l.r.rawSet(0, t, float64(i), t.at(i-1))
		}
		l.r.rawSet(0, t, float64(at), v)
		return nil
	}
	l.charge((n - at) / moveSteps) // all behind it move
	l.r.allocate(slotBytes)
	t.list = append(t.list, nil)
	copy(t.list[at:], t.list[at-1:])
	t.list[at-1] = v
	t.gather()
	return nil
}

func tableRemove(l *call) []value {
	t := l.table(1)
	n := len(t.list)
	at := l.optional(2, n)
	if at < 1 || at > n {
		return nil
	}
	v := t.list[at-1]
	if l.r.locked(t) {
		l.r.rawSet(0, t, float64(at), nil)
	}
	l.charge((n - at) / moveSteps)
	copy(t.list[at-1:], t.list[at:])
	t.list[n-1] = nil
	t.trim()
	return push(v)
}

func maxN(l *call) []value {
	most := 0.0
	l.r.chargeTraversal(l.table(1))
	l.table(1).each(func(key, _ value) bool {
		if n, ok := key.(float64); ok && n > most {
			most = n
		}
		l.charge(1)
		return true
	})
	return push(most)
}

// forEach is the old table.foreach, which ends when the function returns something.
func forEach(l *call) []value {
	t, fn := l.table(1), l.function(2)
	l.r.chargeTraversal(t)
	for key, v, _, _ := t.next(nil); key != nil; key, v, _, _ = t.next(key) {
		l.r.chargeKey(key)
		if list := l.r.call(fn, key, v); pick(list, 0) != nil {
			return list[:1]
		}
	}
	return nil
}

func forEachInList(l *call) []value {
	t, fn := l.table(1), l.function(2)
	for i := 1; i <= len(t.list); i++ {
		if list := l.r.call(fn, float64(i), t.at(i)); pick(list, 0) != nil {
			return list[:1]
		}
	}
	return nil
}

// sorter sorts as Lua does: what an order that is none leads to is part of what replicas must
// agree on, and scripts may have got used to where equal elements land.
type sorter struct {
	l    *call
	list []value
	less value
}

func sortTable(l *call) []value {
	t := l.table(1)
	s := sorter{l: l, list: t.list}
	if l.get(2) != nil {
		s.less = l.function(2)
	}
	if l.r.locked(t) {
		l.r.rawSet(0, t, 1.0, nil)
	}
	s.sort(0, len(t.list)-1)
	t.trim() // the function that compares may have changed it
	return nil
}

func (s *sorter) before(a, b value) bool {
	s.l.charge(1)
	if s.less == nil {
		return s.l.r.less(0, a, b)
	}
	return truth(pick(s.l.r.call(s.less, a, b), 0))
}

// order exchanges two elements if the second belongs before the first.
func (s *sorter) order(i, j int) {
	if s.before(s.at(j), s.at(i)) {
		s.swap(i, j)
	}
}

// at returns an element, nil outside the list, where an order that is none may lead.
func (s *sorter) at(i int) value {
	if i < 0 {
		return nil
	}
	return pick(s.list, i)
}

func (s *sorter) swap(i, j int) { s.list[i], s.list[j] = s.list[j], s.list[i] }

// sort is quicksort with the median of the first, the middle and the last element.
func (s *sorter) sort(low, high int) {
	for low < high {
		s.order(low, high)
		if high-low == 1 {
			return
		}
		middle := (low+high+2)/2 - 1 // Lua counts from 1
		if s.before(s.at(middle), s.at(low)) {
			s.swap(middle, low)
		} else {
			s.order(middle, high)
		}
		if high-low == 2 {
			return
		}
		pivot := s.at(middle)
		s.swap(middle, high-1)
		i, j := low, high-1
		for {
			for i++; s.before(s.at(i), pivot); i++ {
				if i > high {
					s.l.fail("invalid order function for sorting")
				}
			}
			for j--; s.before(pivot, s.at(j)); j-- {
				if j < low {
					s.l.fail("invalid order function for sorting")
				}
			}
			if j < i {
				break
			}
			s.swap(i, j)
		}
		if i > high {
			s.l.fail("invalid order function for sorting")
		}
		s.swap(high-1, i)
		if i-low < high-i {
			s.sort(low, i-1)
			low = i + 1
		} else {
			s.sort(i+1, high)
			high = i - 1
		}
	}
}
