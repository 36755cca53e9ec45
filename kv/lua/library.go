package lua

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// library has functions by name.
type library map[string]func(l *call) []value

// call is a call of a library function.
type call struct {
	r    *Runtime
	args []value
	at   *site // nil: by another library function
}

// library calls a function of a library, which must not keep the call.
func (r *Runtime) library(fn *function, args []value, at *site) []value {
	if r.budgeted {
		r.chargeArguments(fn, args)
	}
	l := r.spare
	if r.spare = nil; l == nil {
		l = new(call)
	}
	*l = call{r: r, args: args, at: at}
	list := fn.native(l)
	l.args = nil
	r.spare = l
	return list
}

// register adds functions to a table, in the order of their names: replicas must have the same.
func register(t *table, lib library) {
	for _, name := range slices.Sorted(maps.Keys(lib)) {
		t.set(name, &function{native: lib[name], unscanned: unscanned[name]})
	}
}

func (l *call) top() int { return len(l.args) }

// get returns an argument, counted from 1, nil without one.
func (l *call) get(i int) value { return pick(l.args, i-1) }

func (l *call) charge(n int)      { l.r.charge(n) }
func (l *call) chargeRead(n int)  { l.r.chargeRead(n) }
func (l *call) chargeBytes(n int) { l.r.chargeBytes(n) }

// fail raises an error. The place of the call stands before the text.
func (l *call) fail(format string, args ...any) {
	line := 0
	if l.at != nil {
		line = l.at.line
	}
	l.r.fail(line, fmt.Sprintf(format, args...))
}

// argError raises the error that an argument is wrong.
func (l *call) argError(i int, problem string) {
	name := "?"
	if l.at != nil && l.at.name != "" { // such as: local 'f'
		kind, quoted, _ := strings.Cut(l.at.name, " ")
		name = strings.Trim(quoted, "'")
		if kind == "method" { // self does not count
			if i--; i == 0 {
				l.fail("calling '%s' on bad self (%s)", name, problem)
			}
		}
	}
	l.fail("bad argument #%d to '%s' (%s)", i, name, problem)
}

func (l *call) typeError(i int, expected string) {
	got := "no value"
	if i <= len(l.args) {
		got = typeName(l.args[i-1])
	}
	l.argError(i, expected+" expected, got "+got)
}

// any returns an argument that must be there.
func (l *call) any(i int) value {
	if i > len(l.args) {
		l.argError(i, "value expected")
	}
	return l.args[i-1]
}

func (l *call) table(i int) *table {
	t, ok := l.get(i).(*table)
	if !ok {
		l.typeError(i, "table")
	}
	return t
}

func (l *call) function(i int) *function {
	fn, ok := l.get(i).(*function)
	if !ok {
		l.typeError(i, "function")
	}
	return fn
}

// text returns an argument as a string; numbers are written as Lua writes them.
func (l *call) text(i int) string {
	s, ok := text(l.get(i))
	if !ok {
		l.typeError(i, "string")
	}
	return s
}

// float returns an argument as a number.
func (l *call) float(i int) float64 {
	l.r.chargeNumber(l.get(i))
	f, ok := toNumber(l.get(i))
	if !ok {
		l.typeError(i, "number")
	}
	return f
}

// integer returns an argument as an integer.
func (l *call) integer(i int) int { return toInt(l.float(i)) }

// int is integer for functions of Lua that take an int of C: 32 bits are left.
func (l *call) int(i int) int { return int(int32(l.integer(i))) }

// optional returns an argument as an integer, or a default where there is none.
func (l *call) optional(i, otherwise int) int {
	if l.get(i) == nil {
		return otherwise
	}
	return l.integer(i)
}

// toInt cuts a number to an integer as the conversion of C does on the processors that most
// use, also where no integer is like it.
func toInt(f float64) int {
	if math.IsNaN(f) || f >= 1<<63 || f < -1<<63 {
		return math.MinInt64
	}
	return int(f)
}

// one returns a single value, in the place of the first argument if there is one.
func (l *call) one(v value) []value {
	if len(l.args) == 0 {
		return push(v)
	}
	l.args[0] = v
	return l.args[:1]
}

// push returns the values of a library function.
func push(list ...value) []value { return list }
