package lua

import (
	"math"
	"strings"
)

// operator is an arithmetic operator.
type operator struct {
	event string // the name of its metamethod
	apply func(a, b float64) float64
	steps int // extra cost
}

var operators = map[string]*operator{
	"+":       {event: "__add", apply: func(a, b float64) float64 { return a + b }},
	"-":       {event: "__sub", apply: func(a, b float64) float64 { return a - b }},
	"*":       {event: "__mul", apply: func(a, b float64) float64 { return a * b }},
	"/":       {event: "__div", apply: func(a, b float64) float64 { return a / b }},
	"%":       {event: "__mod", apply: func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }}, // the conversion prevents a fused multiply-add
	"^":       {event: "__pow", apply: power, steps: exactSteps},
	"unary -": {event: "__unm", apply: func(a, _ float64) float64 { return -a }},
}

// metafield returns a field of a value's metatable, or nil.
func (r *Runtime) metafield(v value, name string) value {
	switch v := v.(type) {
	case *table:
		if v.meta != nil {
			return v.meta.get(name)
		}
	case string:
		return r.stringMeta.get(name)
	}
	return nil
}

// wrongType raises the error for an operation (what) on a value of the wrong type. name describes
// the value, or is "".
func (r *Runtime) wrongType(line int, what string, v value, name string) {
	if name != "" {
		r.fail(line, "attempt to "+what+" "+name+" (a "+typeName(v)+" value)")
	}
	r.fail(line, "attempt to "+what+" a "+typeName(v)+" value")
}

// arithmetic is the slow path of an operator, for operands that are not both numbers. It converts
// strings or calls a metamethod.
func (r *Runtime) arithmetic(line int, op *operator, a, b value, nameA, nameB string) value {
	r.chargeNumber(a)
	r.chargeNumber(b)
	x, ok := toNumber(a)
	y, ok2 := toNumber(b)
	if ok && ok2 {
		return number(op.apply(x, y))
	}
	for _, v := range []value{a, b} {
		if handler := r.metafield(v, op.event); handler != nil {
			return valueAt(r.callMetamethod(line, handler, []value{a, b}), 0)
		}
	}
	if ok { // blame the operand that is not a number
		a, nameA = b, nameB
	}
	r.wrongType(line, "perform arithmetic on", a, nameA)
	return nil
}

// concat implements a chain of .. operators in one step. names describes the operands for error
// messages.
func (r *Runtime) concat(line int, list []value, names []string) value {
	size := 0
	var few [8]string
	parts := few[:0]
	for _, v := range list {
		r.chargeText(v)
		s, ok := toText(v)
		if !ok {
			return r.concatPairs(line, list, names)
		}
		size += len(s)
		parts = append(parts, s)
	}
	r.chargeRead(size)
	if size > smallString {
		r.allocate(size)
	}
	return strings.Join(parts, "")
}

// concatPairs is the slow path of concat, for an operand that is neither a string nor a number. It
// joins the operands pairwise from the right, using the metamethod __concat where needed.
func (r *Runtime) concatPairs(line int, list []value, names []string) value {
	result, name := list[len(list)-1], names[len(list)-1]
	for i := len(list) - 2; i >= 0; i-- {
		a, ok := toText(list[i])
		b, ok2 := toText(result)
		if ok && ok2 {
			r.chargeBytes(len(a) + len(b))
			result, name = a+b, ""
			continue
		}
		handler := r.metafield(list[i], "__concat")
		if handler == nil {
			handler = r.metafield(result, "__concat")
		}
		if handler == nil {
			if !ok {
				result, name = list[i], names[i]
			}
			r.wrongType(line, "concatenate", result, name)
		}
		result, name = valueAt(r.call(handler, list[i], result), 0), ""
	}
	return result
}

// chargeCompare counts the work of comparing or hashing a string of n bytes.
func (r *Runtime) chargeCompare(n int) {
	if n > bytesPerStep {
		r.charge(n / bytesPerStep)
	}
}

// equal reports whether a == b. Two different tables are equal only if both have the same __eq
// metamethod and it says so.
func (r *Runtime) equal(a, b value) bool {
	if s, ok := a.(string); ok {
		r.chargeCompare(len(s))
	}
	if a == b {
		return true
	}
	t, ok := a.(*table)
	u, ok2 := b.(*table)
	if !ok || !ok2 {
		return false
	}
	h := r.metafield(t, "__eq")
	return h != nil && h == r.metafield(u, "__eq") && isTruthy(valueAt(r.call(h, a, b), 0))
}

// less reports whether a < b.
func (r *Runtime) less(line int, a, b value) bool {
	switch x := a.(type) {
	case float64:
		if y, ok := b.(float64); ok {
			return x < y
		}
	case string:
		if y, ok := b.(string); ok {
			r.chargeCompare(min(len(x), len(y)))
			return x < y
		}
	}
	if h := r.orderMetamethod(a, b, "__lt"); h != nil {
		return isTruthy(valueAt(r.call(h, a, b), 0))
	}
	r.incomparable(line, a, b)
	return false
}

// lessEqual reports whether a <= b.
func (r *Runtime) lessEqual(line int, a, b value) bool {
	switch x := a.(type) {
	case float64:
		if y, ok := b.(float64); ok {
			return x <= y
		}
	case string:
		if y, ok := b.(string); ok {
			r.chargeCompare(min(len(x), len(y)))
			return x <= y
		}
	}
	if h := r.orderMetamethod(a, b, "__le"); h != nil {
		return isTruthy(valueAt(r.call(h, a, b), 0))
	}
	if h := r.orderMetamethod(b, a, "__lt"); h != nil {
		return !isTruthy(valueAt(r.call(h, b, a), 0))
	}
	r.incomparable(line, a, b)
	return false
}

// orderMetamethod returns the metamethod that compares two values. Both values must have the same
// metamethod.
func (r *Runtime) orderMetamethod(a, b value, event string) value {
	if h := r.metafield(a, event); h != nil && h == r.metafield(b, event) {
		return h
	}
	return nil
}

func (r *Runtime) incomparable(line int, a, b value) {
	if typeName(a) == typeName(b) {
		r.fail(line, "attempt to compare two "+typeName(a)+" values")
	}
	r.fail(line, "attempt to compare "+typeName(a)+" with "+typeName(b))
}

// maxMetaChain limits how many __index or __newindex metamethods one access may follow.
const maxMetaChain = 100

// index returns object[key]. name describes the object in error messages.
func (r *Runtime) index(line int, object, key value, name string) value {
	for range maxMetaChain {
		t, isTable := object.(*table)
		if isTable {
			if s, ok := key.(string); ok {
				r.chargeCompare(len(s))
			}
			if v := t.get(key); v != nil || t.meta == nil {
				return v
			}
		}
		handler := r.metafield(object, "__index")
		if handler == nil {
			if !isTable {
				r.wrongType(line, "index", object, name)
			}
			return nil
		}
		if fn, ok := handler.(*function); ok {
			return valueAt(r.callMetamethod(line, fn, []value{object, key}), 0)
		}
		r.charge(1)
		object, name = handler, ""
	}
	r.fail(line, "loop in gettable")
	return nil
}

// setIndex performs object[key] = v.
func (r *Runtime) setIndex(line int, object, key, v value, name string) {
	for range maxMetaChain {
		t, isTable := object.(*table)
		var handler value
		if isTable {
			if t.meta != nil {
				r.chargeKey(key)
			}
			if t.meta != nil && t.get(key) == nil {
				handler = t.meta.get("__newindex")
			}
			if handler == nil {
				r.rawSet(line, t, key, v)
				return
			}
		} else {
			handler = r.metafield(object, "__newindex")
			if handler == nil {
				r.wrongType(line, "index", object, name)
			}
		}
		if fn, ok := handler.(*function); ok {
			r.callMetamethod(line, fn, []value{object, key, v})
			return
		}
		r.charge(1)
		object, name = handler, ""
	}
	r.fail(line, "loop in settable")
}

// rawSet performs t[key] = v without metamethods, and charges for the growth of t.
func (r *Runtime) rawSet(line int, t *table, key, v value) {
	if r.checkReadOnly(t) {
		r.fail(line, "Attempt to modify a readonly table")
	}
	r.checkKey(line, key)
	if s, ok := key.(string); ok {
		r.chargeCompare(len(s))
	}
	items, listed := len(t.items), len(t.list)
	t.set(key, v)
	if len(t.items) > items {
		r.charge(itemSteps)
		r.allocate(itemBytes)
	}
	if len(t.list) > listed {
		r.allocate((len(t.list) - listed) * slotBytes)
	}
}

// itemSteps is the cost of adding a key to the hash part of a table.
const itemSteps = 10

func (r *Runtime) checkKey(line int, key value) {
	if key == nil {
		r.fail(line, "table index is nil")
	}
	if f, ok := key.(float64); ok && math.IsNaN(f) {
		r.fail(line, "table index is NaN")
	}
}
