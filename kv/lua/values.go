package lua

import (
	"math"
)

// value is a value of Lua: nil, a bool, float64 or string, or a pointer to a table, function,
// thread or userdata.
type value = any

// userdata is a value without contents: JSON's null.
type userdata struct{}

// function is a function of Lua with the variables around it, or one of a library.
type function struct {
	native func(l *call) []value
	proto  *proto
	up     []*cell

	unscanned argumentSet // of a library function
}

// cell is a local variable that functions share.
type cell struct {
	v    value
	kept bool // see table.kept
}

// table is Lua's table. Its order depends on what was done with it and on nothing else, so that
// replicas see the same.
type table struct {
	list     []value // of the keys 1 to len(list); the last one is never nil
	items    []item  // of the other keys, in the order in which they came
	index    map[value]int32
	live     int // items that are not removed
	first    int // no item before it is live
	meta     *table
	readOnly bool
	kept     bool // read-only because it belongs to a library that has been loaded
}

// item is a key with its value, nil if it was removed: a traversal may still be there.
type item struct{ key, v value }

// indexedItems is from how many items on they have an index.
const indexedItems = 9

// find returns the place of a key among the items, -1 if it is not there.
func (t *table) find(key value) int {
	if t.index != nil {
		if i, ok := t.index[key]; ok {
			return int(i)
		}
		return -1
	}
	for i := range t.items {
		if t.items[i].key == key {
			return i
		}
	}
	return -1
}

// place returns the position of a number in the list, 0 if it is none of 1 to limit.
func place(f float64, limit int) int {
	if f >= 1 && f <= float64(limit) && f == math.Trunc(f) {
		return int(f)
	}
	return 0
}

// get returns the value of a key, nil without one.
func (t *table) get(key value) value {
	if f, ok := key.(float64); ok {
		if i := place(f, len(t.list)); i > 0 {
			return t.list[i-1]
		}
	}
	if t.live == 0 {
		return nil
	}
	if i := t.find(key); i >= 0 {
		return t.items[i].v
	}
	return nil
}

// hint is where a key was found the last time, in this table or one like it.
type hint int32

// getHinted is get for a string; it looks first at the place where the key was before.
func (t *table) getHinted(key value, h *hint) value {
	if i := int(*h); i < len(t.items) && t.items[i].key == key {
		return t.items[i].v
	}
	if t.live == 0 {
		return nil
	}
	i := t.find(key)
	if i < 0 {
		return nil
	}
	*h = hint(i)
	return t.items[i].v
}

// at returns the value of a whole number.
func (t *table) at(i int) value {
	if i > 0 && i <= len(t.list) {
		return t.list[i-1]
	}
	return t.get(float64(i))
}

// set gives a key, which is neither nil nor NaN, a value.
func (t *table) set(key, v value) {
	f, ok := key.(float64)
	if !ok {
		t.put(key, v)
		return
	}
	n := len(t.list)
	switch i := place(f, n+1); {
	case i == 0 || i > n && v == nil:
		t.put(key, v)
	case i > n:
		t.take(key)
		t.list = append(t.list, v)
		t.gather()
	default:
		if t.list[i-1] = v; v == nil && i == n {
			t.trim()
		}
	}
}

// gather moves what continues the list from the items to it.
func (t *table) gather() {
	for t.live > 0 {
		v := t.take(float64(len(t.list) + 1))
		if v == nil {
			return
		}
		t.list = append(t.list, v)
	}
}

// take removes a key that belongs to the list from the items, without a trace, and returns its
// value.
func (t *table) take(key value) value {
	if len(t.items) == 0 {
		return nil
	}
	i := t.find(key)
	if i < 0 {
		return nil
	}
	v := t.items[i].v
	if v != nil {
		t.live--
	}
	t.items[i] = item{}
	delete(t.index, key)
	return v
}

// trim shortens the list to its last value.
func (t *table) trim() {
	n := len(t.list)
	for n > 0 && t.list[n-1] == nil {
		n--
	}
	t.list = t.list[:n]
}

func (t *table) put(key, v value) {
	i := t.find(key)
	switch {
	case i < 0 && v == nil:
	case i < 0:
		t.add(key, v)
	case v == nil:
		if t.items[i].v != nil {
			t.items[i].v = nil
			t.live--
		}
	default:
		if t.items[i].v == nil {
			t.live++
			t.first = min(t.first, i)
		}
		t.items[i].v = v
	}
}

func (t *table) add(key, v value) {
	if len(t.items) == cap(t.items) && len(t.items) >= 2*t.live+indexedItems { // mostly removed ones
		old := t.items
		t.items, t.index, t.live, t.first = nil, nil, 0, 0
		for _, it := range old {
			if it.v != nil {
				t.add(it.key, it.v)
			}
		}
	}
	t.items = append(t.items, item{key, v})
	t.live++
	switch n := len(t.items); {
	case t.index != nil:
		t.index[key] = int32(n - 1)
	case n == indexedItems:
		t.index = make(map[value]int32, 2*n)
		for i := range t.items {
			t.index[t.items[i].key] = int32(i)
		}
	}
}

// next returns the key after another one and its value; a nil key is before the first and
// after the last. passed is how many places it looked at. It is not ok if the key is not there.
func (t *table) next(key value) (after, v value, passed int, ok bool) {
	from := 0 // among the items
	i := 0    // in the list
	switch f, isNumber := key.(float64); {
	case key == nil:
	case isNumber && place(f, len(t.list)) > 0:
		i = int(f)
	default:
		i, from = len(t.list), t.find(key)+1
		if from == 0 && (!isNumber || f < 1 || f != math.Trunc(f)) { // a number may have been the list's last
			return nil, nil, 0, false
		}
	}
	for ; i < len(t.list); i++ {
		passed++
		if t.list[i] != nil {
			return float64(i + 1), t.list[i], passed, true
		}
	}
	for t.first < len(t.items) && t.items[t.first].v == nil {
		t.first++
		passed++
	}
	for i := max(from, t.first); i < len(t.items); i++ {
		passed++
		if t.items[i].v != nil {
			return t.items[i].key, t.items[i].v, passed, true
		}
	}
	return nil, nil, passed, true
}

// each calls fn for all keys until it returns false. fn must not add any.
func (t *table) each(fn func(key, v value) bool) {
	for i, v := range t.list {
		if v != nil && !fn(float64(i+1), v) {
			return
		}
	}
	for _, it := range t.items {
		if it.v != nil && !fn(it.key, it.v) {
			return
		}
	}
}

// typeName returns what type() returns.
func typeName(v value) string {
	switch v.(type) {
	case nil:
		return "nil"
	case bool:
		return "boolean"
	case float64:
		return "number"
	case string:
		return "string"
	case *table:
		return "table"
	case *function:
		return "function"
	case *thread:
		return "thread"
	}
	return "userdata"
}

// truth reports whether a value counts as true.
func truth(v value) bool { return v != nil && v != false }

// boxed has small whole numbers as values: making one takes no memory.
var boxed = func() (list [1024]value) {
	for i := range list {
		list[i] = float64(i)
	}
	return list
}()

func number(f float64) value {
	if f > 0 && f < float64(len(boxed)) {
		if i := int(f); float64(i) == f {
			return boxed[i]
		}
	}
	return f
}
