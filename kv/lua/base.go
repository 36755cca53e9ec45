package lua

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// openGlobals builds the global environment that all scripts share. It is read-only, so that no
// script can leave state behind.
func (r *Runtime) openGlobals() {
	r.globals = &table{}
	register(r.globals, r.baseLibrary())
	r.globals.set("_VERSION", "Lua 5.1")
	libraries := map[string]library{
		"string": r.stringLibrary(), "table": r.tableLibrary(), "math": r.mathLibrary(), "coroutine": r.coroutineLibrary(),
		"bit": bitFunctions, "struct": structLibrary, "cjson": r.jsonLibrary(), "cmsgpack": r.msgpackLibrary(), "redis": r.redisLibrary(),
	}
	for _, name := range slices.Sorted(maps.Keys(libraries)) {
		t := &table{}
		register(t, libraries[name])
		for _, constant := range slices.Sorted(maps.Keys(libraryConstants[name])) {
			t.set(constant, libraryConstants[name][constant])
		}
		t.readOnly = true
		r.globals.set(name, t)
	}
	r.stringMeta = &table{readOnly: true}
	r.stringMeta.set("__index", r.globals.get("string"))
	r.globals.set("_G", r.globals)
	r.globals.meta = &table{readOnly: true}
	r.globals.meta.set("__index", &function{native: func(l *nativeCall) []value {
		l.fail("Script attempted to access nonexistent global variable '%s'", rawToString(l.arg(2)))
		return nil
	}})
	r.globals.readOnly = true
	r.scriptGlobals = r.globals
	r.openFunctionGlobals()
}

// libraryConstants holds the members of each library that are not functions.
var libraryConstants = map[string]map[string]value{
	"math":  {"pi": math.Pi, "huge": math.Inf(1)},
	"cjson": {"null": null, "_NAME": "cjson", "_VERSION": "2.1.0"},
	"redis": {
		"LOG_DEBUG": 0.0, "LOG_VERBOSE": 1.0, "LOG_NOTICE": 2.0, "LOG_WARNING": 3.0,
		"REPL_NONE": 0.0, "REPL_AOF": 1.0, "REPL_SLAVE": 2.0, "REPL_REPLICA": 2.0, "REPL_ALL": 3.0,
		"REDIS_VERSION": "7.0.15", "REDIS_VERSION_NUM": float64(0x07000f), // a byte for each part of the version
	},
}

// toNumber converts a value as arithmetic does.
func toNumber(v value) (float64, bool) {
	switch v := v.(type) {
	case float64:
		return v, true
	case string:
		return parseNumber(v)
	}
	return 0, false
}

const whitespace = " \t\n\v\f\r"

// maxNumberLength is the length of the longest string that may be converted to a number.
const maxNumberLength = 1000

// parseNumber parses a number as C's strtod does. Whitespace may surround it.
func parseNumber(s string) (float64, bool) {
	if len(s) > maxNumberLength {
		return 0, false
	}
	s = strings.ToLower(strings.Trim(cString(s), whitespace))
	digits := strings.TrimLeft(s, "+-")
	hasSeveralSigns := len(s)-len(digits) > 1
	if s == "" || hasSeveralSigns || strings.Contains(s, "_") { // Go would accept underscores
		return 0, false
	}
	if strings.HasPrefix(digits, "0x") && !strings.Contains(s, "p") {
		s += "p0" // Go requires an exponent in a hexadecimal float
	}
	f, err := strconv.ParseFloat(s, 64)
	overflowed := math.IsInf(f, 0) && digits != "" && digits[0] < 'a' // digits, not the word "inf"
	return f, err == nil || overflowed
}

// formatNumber formats a number as Lua does, with C's %.14g.
func formatNumber(f float64) string { return formatG(f, 14) }

// formatG formats a number as C's %g does with the given precision.
func formatG(f float64, digits int) string {
	switch {
	case math.IsNaN(f):
		return "-nan" // C prints 0/0 this way on x86
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	}
	i := int(f)
	isShortInteger := f > -1e14 && f < 1e14 && float64(i) == f
	isNegativeZero := i == 0 && math.Signbit(f)
	if isShortInteger && !isNegativeZero && digits >= 14 {
		return strconv.Itoa(i)
	}
	return strconv.FormatFloat(f, 'g', digits, 64)
}

// toText converts a string or a number to a string. It returns false for other values.
func toText(v value) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case float64:
		return formatNumber(v), true
	}
	return "", false
}

// rawToString is Lua's tostring without metamethods. It prints every address as zero, because real
// addresses differ between replicas.
func rawToString(v value) string {
	if s, ok := toText(v); ok {
		return s
	}
	switch v := v.(type) {
	case nil:
		return "nil"
	case bool:
		return strconv.FormatBool(v)
	}
	return typeName(v) + ": 0x000000000000"
}

// baseLibrary returns the global functions. collectgarbage and gcinfo always return 0, because real
// memory use differs between replicas.
func (r *Runtime) baseLibrary() library {
	zero := func(*nativeCall) []value { return valueList(0.0) }
	next := &function{native: next}
	ipairsNext := &function{native: func(l *nativeCall) []value {
		i := l.checkInt(2) + 1
		if v := l.checkTable(1).at(i); v != nil {
			return valueList(number(float64(i)), v)
		}
		return nil
	}}
	return library{
		"assert":         assert,
		"collectgarbage": zero,
		"error":          r.raise,
		"gcinfo":         zero,
		"getmetatable":   getMetatable,
		"ipairs":         func(l *nativeCall) []value { return valueList(ipairsNext, l.checkTable(1), 0.0) },
		"load":           load,
		"loadstring":     func(l *nativeCall) []value { return loadText(l, l.checkString(1)) },
		"next":           next.native,
		"pairs":          func(l *nativeCall) []value { return valueList(next, l.checkTable(1), nil) },
		"pcall":          protectedCall,
		"rawequal":       func(l *nativeCall) []value { return valueList(l.checkAny(1) == l.checkAny(2)) },
		"rawget":         func(l *nativeCall) []value { return valueList(l.checkTable(1).get(l.checkAny(2))) },
		"rawset": func(l *nativeCall) []value {
			l.runtime.rawSet(noLine, l.checkTable(1), l.checkAny(2), l.checkAny(3))
			return valueList(l.arg(1))
		},
		"select":       selectValues,
		"setmetatable": setMetatable,
		"tonumber":     convertNumber,
		"tostring":     func(l *nativeCall) []value { return l.returnOne(l.runtime.toString(l.checkAny(1))) },
		"type":         func(l *nativeCall) []value { return l.returnOne(typeName(l.checkAny(1))) },
		"unpack":       unpack,
		"xpcall":       protectedCallWithHandler,
	}
}

// next implements next(table [, key]). It charges for the slots of the table that it had to examine
// (passed).
func next(l *nativeCall) []value {
	key, v, passed, ok := l.checkTable(1).next(l.arg(2))
	if !ok {
		l.runtime.fail(noLine, "invalid key to 'next'")
	}
	l.charge(passed / 8)
	if key == nil {
		return valueList(nil)
	}
	return valueList(key, v)
}

func assert(l *nativeCall) []value {
	if !isTruthy(l.checkAny(1)) {
		if l.arg(2) == nil {
			l.fail("assertion failed!")
		}
		l.fail("%s", cString(l.checkString(2)))
	}
	return l.args
}

// raise implements error(value [, level]). It prefixes a string with a position in the script:
// level 1 is the call of error, level 2 is the call of the function that called error, and so on.
func (r *Runtime) raise(l *nativeCall) []value {
	v, level := l.arg(1), int(int32(l.optInteger(2, 1)))
	if s, ok := toText(v); ok && level > 0 {
		v = r.where(l.at, level) + s
	}
	panic(&luaError{v: v, line: r.top.currentLine()})
}

// where returns the position prefix of an error message, like luaL_where. at is the call site of
// the running library function, and level is as for raise. The prefix is empty if that level is a
// library function.
func (r *Runtime) where(at *callSite, level int) string {
	f := r.top
	for ; f != nil && level > 1; level-- {
		if at == nil { // the caller is a library function, which this frame called
			at = &callSite{line: f.line}
			continue
		}
		f, at = f.caller, f.site
	}
	if f == nil || at == nil || at.line == 0 {
		return ""
	}
	return fmt.Sprintf("%s:%d: ", r.chunk, at.line)
}

// protectedCall implements pcall. As in Redis, it returns the error of a command as a string.
func protectedCall(l *nativeCall) []value {
	fn := l.checkAny(1)
	list, failure := l.runtime.catch(func() []value { return l.runtime.call(fn, l.args[1:]...) })
	if failure == nil {
		return append([]value{true}, list...)
	}
	if t, ok := failure.v.(*table); ok {
		err := l.runtime.index(noLine, t, "err", "")
		if _, ok := toText(err); ok {
			return valueList(false, err)
		}
		return valueList(false, t, err)
	}
	return valueList(false, failure.v)
}

// maxHandlerErrors is how often the handler of xpcall is called again with an error that it raised
// itself.
const maxHandlerErrors = 200

// protectedCallWithHandler implements xpcall(function, handler).
func protectedCallWithHandler(l *nativeCall) []value {
	fn, handler := l.checkAny(1), l.checkAny(2)
	list, failure := l.runtime.catch(func() []value { return l.runtime.call(fn) })
	if failure == nil {
		return append([]value{true}, list...)
	}
	for range maxHandlerErrors {
		if _, ok := handler.(*function); !ok {
			break
		}
		list, failure = l.runtime.catch(func() []value { return l.runtime.call(handler, failure.v) })
		if failure == nil {
			return valueList(false, valueAt(list, 0))
		}
	}
	return valueList(false, "error in error handling")
}

func getMetatable(l *nativeCall) []value {
	v := l.checkAny(1)
	if m := l.runtime.metafield(v, "__metatable"); m != nil {
		return valueList(m)
	}
	switch v := v.(type) {
	case *table:
		if v.meta != nil {
			return valueList(v.meta)
		}
	case string:
		return valueList(l.runtime.stringMeta)
	}
	return valueList(nil)
}

func setMetatable(l *nativeCall) []value {
	t := l.checkTable(1)
	meta, ok := l.arg(2).(*table)
	if !ok && (l.arg(2) != nil || l.argCount() < 2) { // an explicit nil removes the metatable, but a missing argument is an error
		l.argError(2, "nil or table expected")
	}
	if l.runtime.metafield(t, "__metatable") != nil {
		l.fail("cannot change a protected metatable")
	}
	if l.runtime.checkReadOnly(t) {
		l.runtime.fail(noLine, "Attempt to modify a readonly table")
	}
	t.meta = meta
	return valueList(t)
}

func selectValues(l *nativeCall) []value {
	if s, ok := l.arg(1).(string); ok && strings.HasPrefix(s, "#") {
		return valueList(number(float64(l.argCount() - 1)))
	}
	n := l.checkInt(1)
	if n < 0 {
		n += l.argCount()
	}
	if n < 1 {
		l.argError(1, "index out of range")
	}
	return l.args[min(n, l.argCount()):]
}

// convertNumber implements tonumber(v [, base]).
func convertNumber(l *nativeCall) []value {
	base := int(int32(l.optInteger(2, 10)))
	if base == 10 {
		v := l.checkAny(1)
		if _, ok := v.(float64); ok {
			return l.returnOne(v)
		}
		l.runtime.chargeNumber(v)
		if f, ok := toNumber(v); ok {
			return l.returnOne(f)
		}
		return l.returnOne(nil)
	}
	l.runtime.chargeExtra(len(l.checkString(1)) / 2)
	s := strings.ToLower(strings.Trim(cString(l.checkString(1)), whitespace))
	if base < 2 || base > 36 {
		l.argError(2, "base out of range")
	}
	digits, minus := strings.CutPrefix(s, "-")
	if !minus {
		digits = strings.TrimPrefix(s, "+")
	}
	if base == 16 {
		digits = strings.TrimPrefix(digits, "0x")
	}
	n, err := strconv.ParseUint(digits, base, 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return valueList(nil)
	}
	if minus && err == nil {
		n = -n // wraps around, like C's strtoul
	}
	return valueList(float64(n))
}

// toString implements tostring, including the __tostring metamethod.
func (r *Runtime) toString(v value) value {
	if h := r.metafield(v, "__tostring"); h != nil {
		return valueAt(r.call(h, v), 0)
	}
	return rawToString(v)
}

// maxValues is the most values that unpack and similar functions return.
const maxValues = 7999

func unpack(l *nativeCall) []value {
	t := l.checkTable(1)
	from, to := l.optInteger(2, 1), l.optInteger(3, len(t.list))
	if from > to {
		return nil
	}
	n := to - from + 1
	if n <= 0 || n > maxValues {
		l.fail("too many results to unpack")
	}
	l.charge(n)
	list := make([]value, n)
	for i := range list {
		list[i] = t.at(from + i)
	}
	return list
}

// load implements load(func). The function returns the source in pieces.
func load(l *nativeCall) []value {
	fn := l.checkFunction(1)
	var b strings.Builder
	for {
		s, ok := toText(valueAt(l.runtime.call(fn), 0))
		if !ok || s == "" {
			return loadText(l, b.String())
		}
		l.chargeBytes(len(s))
		b.WriteString(s)
	}
}

// loadText compiles source for load and loadstring. It returns the function, or nil and the error
// message. l.runtime.old selects how source compiles in log entries below format version 4.
func loadText(l *nativeCall, source string) []value {
	cost := CompileCost(len(source))
	l.charge(1000 + cost.Steps)
	l.runtime.allocate(1000 + cost.Bytes)
	p, err := compile([]byte(source), l.runtime.chunk, l.runtime.old)
	if err != nil {
		return valueList(nil, err.Error())
	}
	return valueList(&function{proto: p})
}
