package lua

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// library maps names to the Go functions that implement them.
type library map[string]func(l *nativeCall) []value

// nativeCall is a call of a library function, which is implemented in Go. Its methods correspond to
// the luaL_check functions of Lua's C API: they count arguments from 1, and raise a Lua error if an
// argument has the wrong type.
type nativeCall struct {
	runtime *Runtime
	args    []value
	at      *callSite // nil if the caller is another library function
}

// callNative calls a library function. The function must not retain its nativeCall, which is
// reused.
func (r *Runtime) callNative(fn *function, args []value, at *callSite) []value {
	if r.budgeted {
		r.chargeArguments(fn, args)
	}
	l := r.spareCall
	r.spareCall = nil
	if l == nil {
		l = new(nativeCall)
	}
	*l = nativeCall{runtime: r, args: args, at: at}
	list := fn.native(l)
	l.args = nil
	r.spareCall = l
	return list
}

// register adds the functions of a library to a table. It adds them in name order, so that the
// table iterates alike on every replica.
// unscanned lists the string arguments for which chargeArguments does not charge by length.
func register(t *table, lib library) {
	for _, name := range slices.Sorted(maps.Keys(lib)) {
		t.set(name, &function{native: lib[name], unscanned: unscanned[name]})
	}
}

func (l *nativeCall) argCount() int { return len(l.args) }

// arg returns argument i, or nil if it is missing.
func (l *nativeCall) arg(i int) value { return valueAt(l.args, i-1) }

func (l *nativeCall) charge(n int)      { l.runtime.charge(n) }
func (l *nativeCall) chargeRead(n int)  { l.runtime.chargeRead(n) }
func (l *nativeCall) chargeBytes(n int) { l.runtime.chargeBytes(n) }

// fail raises an error, prefixed with the position of the call.
func (l *nativeCall) fail(format string, args ...any) {
	line := 0
	if l.at != nil {
		line = l.at.line
	}
	l.runtime.fail(line, fmt.Sprintf(format, args...))
}

// argError raises the error for a bad argument i.
func (l *nativeCall) argError(i int, problem string) {
	name := "?"
	if l.at != nil && l.at.name != "" { // such as: local 'f'
		kind, quoted, _ := strings.Cut(l.at.name, " ")
		name = strings.Trim(quoted, "'")
		if kind == "method" { // self does not count
			i--
			if i == 0 {
				l.fail("calling '%s' on bad self (%s)", name, problem)
			}
		}
	}
	l.fail("bad argument #%d to '%s' (%s)", i, name, problem)
}

func (l *nativeCall) typeError(i int, expected string) {
	got := "no value"
	if i <= len(l.args) {
		got = typeName(l.args[i-1])
	}
	l.argError(i, expected+" expected, got "+got)
}

// checkAny returns argument i, which must be present.
func (l *nativeCall) checkAny(i int) value {
	if i > len(l.args) {
		l.argError(i, "value expected")
	}
	return l.args[i-1]
}

func (l *nativeCall) checkTable(i int) *table {
	t, ok := l.arg(i).(*table)
	if !ok {
		l.typeError(i, "table")
	}
	return t
}

func (l *nativeCall) checkFunction(i int) *function {
	fn, ok := l.arg(i).(*function)
	if !ok {
		l.typeError(i, "function")
	}
	return fn
}

// checkString returns argument i as a string. It converts a number.
func (l *nativeCall) checkString(i int) string {
	s, ok := toText(l.arg(i))
	if !ok {
		l.typeError(i, "string")
	}
	return s
}

// checkNumber returns argument i as a number. It converts a string.
func (l *nativeCall) checkNumber(i int) float64 {
	l.runtime.chargeNumber(l.arg(i))
	f, ok := toNumber(l.arg(i))
	if !ok {
		l.typeError(i, "number")
	}
	return f
}

// checkInteger returns argument i, truncated to an integer.
func (l *nativeCall) checkInteger(i int) int { return toInt(l.checkNumber(i)) }

// checkInt is like checkInteger, but keeps only 32 bits, for functions that take a C int in Lua.
func (l *nativeCall) checkInt(i int) int { return int(int32(l.checkInteger(i))) }

// optInteger is like checkInteger, but returns fallback if the argument is nil or missing.
func (l *nativeCall) optInteger(i, fallback int) int {
	if l.arg(i) == nil {
		return fallback
	}
	return l.checkInteger(i)
}

// toInt truncates a number to an integer as C does on x86, where NaN and numbers out of range
// become math.MinInt64.
func toInt(f float64) int {
	if math.IsNaN(f) || f >= 1<<63 || f < -1<<63 {
		return math.MinInt64
	}
	return int(f)
}

// returnOne returns v as the only result. It reuses the argument slice to avoid an allocation.
func (l *nativeCall) returnOne(v value) []value {
	if len(l.args) == 0 {
		return valueList(v)
	}
	l.args[0] = v
	return l.args[:1]
}

// valueList returns its arguments as the results of a library function.
func valueList(list ...value) []value { return list }
