package lua

import (
	"strings"
)

// tableLibrary returns the library table. Its functions work on a table's list part, t.list, which
// holds the values of the keys 1 to n.
func (r *Runtime) tableLibrary() library {
	return library{
		"concat":   tableConcat,
		"foreach":  forEach,
		"foreachi": forEachInList,
		"getn":     func(l *nativeCall) []value { return valueList(float64(len(l.checkTable(1).list))) },
		"insert":   tableInsert,
		"maxn":     maxN,
		"remove":   tableRemove,
		"setn":     func(l *nativeCall) []value { l.fail("'setn' is obsolete"); return nil },
		"sort":     sortTable,
	}
}

// tableConcat implements table.concat(t [, separator [, from [, to]]]).
func tableConcat(l *nativeCall) []value {
	separator := ""
	if l.arg(2) != nil {
		separator = l.checkString(2)
	}
	t := l.checkTable(1)
	from, to := int(int32(l.optInteger(3, 1))), int(int32(l.optInteger(4, len(t.list))))
	var b strings.Builder
	for i := from; i <= to; i++ {
		l.runtime.chargeText(t.at(i))
		s, ok := toText(t.at(i))
		if !ok {
			l.fail("invalid value (%s) at index %d in table for 'concat'", typeName(t.at(i)), i)
		}
		l.chargeBytes(len(s) + len(separator))
		b.WriteString(s)
		if i < to {
			b.WriteString(separator)
		}
	}
	return valueList(b.String())
}

// movesPerStep is the number of list values that are shifted for one step.
const movesPerStep = 16

// tableInsert implements table.insert(t, [position,] value).
func tableInsert(l *nativeCall) []value {
	t := l.checkTable(1)
	n := len(t.list)
	if count := l.argCount(); count != 2 && count != 3 {
		l.fail("wrong number of arguments to 'insert'")
	}
	at, v := n+1, l.arg(l.argCount())
	if l.argCount() == 3 {
		at = l.checkInt(2)
	}
	withinList := at >= 1 && at <= n && v != nil
	if !withinList || l.runtime.checkReadOnly(t) { // the general case; rawSet rejects a read-only table
		for i := n + 1; i > at; i-- {
			l.charge(1)
			l.runtime.rawSet(noLine, t, float64(i), t.at(i-1))
		}
		l.runtime.rawSet(noLine, t, float64(at), v)
		return nil
	}
	l.charge((n - at) / movesPerStep) // the following values shift up
	l.runtime.allocate(slotBytes)
	t.list = append(t.list, nil)
	copy(t.list[at:], t.list[at-1:])
	t.list[at-1] = v
	t.extendList()
	return nil
}

// tableRemove implements table.remove(t [, position]).
func tableRemove(l *nativeCall) []value {
	t := l.checkTable(1)
	n := len(t.list)
	at := l.optInteger(2, n)
	if at < 1 || at > n {
		return nil
	}
	v := t.list[at-1]
	if l.runtime.checkReadOnly(t) {
		l.runtime.rawSet(noLine, t, float64(at), nil) // raises the error for a read-only table
	}
	l.charge((n - at) / movesPerStep)
	copy(t.list[at-1:], t.list[at:])
	t.list[n-1] = nil
	t.trim()
	return valueList(v)
}

// maxN implements table.maxn, which returns the largest positive numeric key, or 0.
func maxN(l *nativeCall) []value {
	largest := 0.0
	l.runtime.chargeTraversal(l.checkTable(1))
	l.checkTable(1).each(func(key, _ value) bool {
		if n, ok := key.(float64); ok && n > largest {
			largest = n
		}
		l.charge(1)
		return true
	})
	return valueList(largest)
}

// forEach implements the deprecated table.foreach. It stops when the function returns a value other
// than nil.
func forEach(l *nativeCall) []value {
	t, fn := l.checkTable(1), l.checkFunction(2)
	l.runtime.chargeTraversal(t)
	for key, v, _, _ := t.next(nil); key != nil; key, v, _, _ = t.next(key) {
		l.runtime.chargeKey(key)
		if list := l.runtime.call(fn, key, v); valueAt(list, 0) != nil {
			return list[:1]
		}
	}
	return nil
}

func forEachInList(l *nativeCall) []value {
	t, fn := l.checkTable(1), l.checkFunction(2)
	for i := 1; i <= len(t.list); i++ {
		if list := l.runtime.call(fn, float64(i), t.at(i)); valueAt(list, 0) != nil {
			return list[:1]
		}
	}
	return nil
}

// sorter implements table.sort with the same algorithm as Lua. Replicas must agree even on the
// result of an inconsistent comparison function, and scripts may rely on where equal elements end
// up.
type sorter struct {
	call *nativeCall
	list []value
	less value // the script's comparison function; nil for the operator <
}

func sortTable(l *nativeCall) []value {
	t := l.checkTable(1)
	s := sorter{call: l, list: t.list}
	if l.arg(2) != nil {
		s.less = l.checkFunction(2)
	}
	if l.runtime.checkReadOnly(t) {
		l.runtime.rawSet(noLine, t, 1.0, nil) // raises the error for a read-only table
	}
	s.sort(0, len(t.list)-1)
	t.trim() // the comparison function may have changed the table
	return nil
}

func (s *sorter) sortsBefore(a, b value) bool {
	s.call.charge(1)
	if s.less == nil {
		return s.call.runtime.less(noLine, a, b)
	}
	return isTruthy(valueAt(s.call.runtime.call(s.less, a, b), 0))
}

// orderPair swaps two elements if the second sorts before the first.
func (s *sorter) orderPair(i, j int) {
	if s.sortsBefore(s.at(j), s.at(i)) {
		s.swap(i, j)
	}
}

// at returns element i. An inconsistent comparison function can lead outside the list, where the
// result is nil.
func (s *sorter) at(i int) value {
	if i < 0 {
		return nil
	}
	return valueAt(s.list, i)
}

func (s *sorter) swap(i, j int) { s.list[i], s.list[j] = s.list[j], s.list[i] }

// sort is a quicksort whose pivot is the median of the first, middle and last elements.
func (s *sorter) sort(low, high int) {
	for low < high {
		s.orderPair(low, high)
		if high-low == 1 {
			return
		}
		middle := (low+high+2)/2 - 1 // Lua counts from 1
		if s.sortsBefore(s.at(middle), s.at(low)) {
			s.swap(middle, low)
		} else {
			s.orderPair(middle, high)
		}
		if high-low == 2 {
			return
		}
		pivot := s.at(middle)
		s.swap(middle, high-1)
		i, j := low, high-1
		for {
			for i++; s.sortsBefore(s.at(i), pivot); i++ {
				if i > high {
					s.call.fail("invalid order function for sorting")
				}
			}
			for j--; s.sortsBefore(pivot, s.at(j)); j-- {
				if j < low {
					s.call.fail("invalid order function for sorting")
				}
			}
			if j < i {
				break
			}
			s.swap(i, j)
		}
		if i > high {
			s.call.fail("invalid order function for sorting")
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
