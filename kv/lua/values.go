package lua

import (
	"math"
)

// value is a Lua value: nil, a bool, float64 or string, or a pointer to a table, function, thread
// or userdata.
type value = any

// userdata is an opaque value. Its only use is cjson.null.
type userdata struct{}

// function is a Lua function with its upvalues, or a library function (native).
type function struct {
	native   func(l *nativeCall) []value
	proto    *proto
	upvalues []*cell

	unscanned argumentSet // the string arguments that are not charged by length when a library function is called
}

// cell holds a local variable that closures capture.
type cell struct {
	v            value
	libraryState bool // see table.libraryState
}

// table is a Lua table. It has a list part for the keys 1 to n, and a hash part that keeps all
// other keys in insertion order. The order of iteration thus depends only on the operations on the
// table, and is the same on every replica.
type table struct {
	list     []value         // the list part; its last value is never nil
	items    []item          // the hash part
	index    map[value]int32 // positions in items; nil while there are few
	live     int             // number of items that are not removed
	first    int             // all items before this position are removed
	meta     *table
	readOnly bool
	// libraryState marks a table that the functions of a library (FUNCTION LOAD) share. Such a
	// table is writable. It has readOnly set only so that Runtime.checkReadOnly notices its first change.
	libraryState bool
}

// item is a key and its value. A removed key stays with a nil value, because a traversal may
// continue from it.
type item struct{ key, v value }

// indexedItems is the number of items at which a table builds its index.
const indexedItems = 9

// find returns the position of a key in t.items, or -1.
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

// listIndex returns f as an integer if it is one of 1 to limit, and otherwise 0.
func listIndex(f float64, limit int) int {
	if f >= 1 && f <= float64(limit) && f == math.Trunc(f) {
		return int(f)
	}
	return 0
}

// get returns the value of a key, or nil.
func (t *table) get(key value) value {
	if f, ok := key.(float64); ok {
		if i := listIndex(f, len(t.list)); i > 0 {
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

// hint caches the position in table.items at which an expression last found its key. Tables that
// were built alike have their keys at the same positions.
type hint int32

// getHinted is like get for a string key, but tries the hinted position first.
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

// at returns the value of an integer key.
func (t *table) at(i int) value {
	if i > 0 && i <= len(t.list) {
		return t.list[i-1]
	}
	return t.get(float64(i))
}

// set sets the value of a key, which must be neither nil nor NaN.
func (t *table) set(key, v value) {
	f, ok := key.(float64)
	if !ok {
		t.setItem(key, v)
		return
	}
	n := len(t.list)
	switch i := listIndex(f, n+1); {
	case i == 0 || (i > n && v == nil): // not a key of the list part, or the removal of the key after it
		t.setItem(key, v)
	case i > n: // the key extends the list part
		t.takeItem(key)
		t.list = append(t.list, v)
		t.extendList()
	default:
		t.list[i-1] = v
		if v == nil && i == n {
			t.trim()
		}
	}
}

// extendList moves the keys that continue the list part out of the hash part.
func (t *table) extendList() {
	for t.live > 0 {
		v := t.takeItem(float64(len(t.list) + 1))
		if v == nil {
			return
		}
		t.list = append(t.list, v)
	}
}

// takeItem removes a key that is moving to the list part from the hash part, and returns its value.
// Unlike a normal removal, it also clears the key.
func (t *table) takeItem(key value) value {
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

// trim drops the trailing nil values of the list part.
func (t *table) trim() {
	n := len(t.list)
	for n > 0 && t.list[n-1] == nil {
		n--
	}
	t.list = t.list[:n]
}

// setItem sets a key in the hash part.
func (t *table) setItem(key, v value) {
	i := t.find(key)
	switch {
	case i < 0 && v == nil:
	case i < 0:
		t.addItem(key, v)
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

// addItem appends a new key to the hash part.
func (t *table) addItem(key, v value) {
	if len(t.items) == cap(t.items) && len(t.items) >= 2*t.live+indexedItems { // mostly removed items: compact instead of growing
		old := t.items
		t.items, t.index = nil, nil
		t.live, t.first = 0, 0
		for _, it := range old {
			if it.v != nil {
				t.addItem(it.key, it.v)
			}
		}
	}
	t.items = append(t.items, item{key: key, v: v})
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

// next returns the key that follows key, and its value. A nil key starts the traversal, and a nil
// result ends it. passed is the number of slots that were examined. ok is false if key is not in
// the table.
func (t *table) next(key value) (after, v value, passed int, ok bool) {
	from := 0 // position in t.items
	i := 0    // position in t.list
	switch f, isNumber := key.(float64); {
	case key == nil:
	case isNumber && listIndex(f, len(t.list)) > 0:
		i = int(f)
	default:
		i, from = len(t.list), t.find(key)+1
		if from == 0 && (!isNumber || f < 1 || f != math.Trunc(f)) { // an integer key may have been trimmed from the list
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

// each calls fn for every key until fn returns false. fn must not add keys.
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

// typeName returns the result of Lua's type function.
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

// isTruthy reports whether a value counts as true in a condition.
func isTruthy(v value) bool { return v != nil && v != false }

// smallIntegers holds preallocated values, because converting a float64 to a value allocates.
var smallIntegers = func() (list [1024]value) {
	for i := range list {
		list[i] = float64(i)
	}
	return list
}()

// number converts f to a value, without allocating for small integers.
func number(f float64) value {
	if f > 0 && f < float64(len(smallIntegers)) {
		if i := int(f); float64(i) == f {
			return smallIntegers[i]
		}
	}
	return f
}
