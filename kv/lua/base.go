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

// open makes the environment of all scripts. None can change it, so that none leaves anything
// behind.
func (r *Runtime) open() {
	r.globals = &table{}
	register(r.globals, r.base())
	r.globals.set("_VERSION", "Lua 5.1")
	libraries := map[string]library{
		"string": r.strings(), "table": r.tables(), "math": r.maths(), "coroutine": r.coroutines(),
		"bit": bitFunctions, "struct": structs, "cjson": r.json(), "cmsgpack": r.msgpack(), "redis": r.redis(),
	}
	for _, name := range slices.Sorted(maps.Keys(libraries)) {
		t := &table{}
		register(t, libraries[name])
		for _, constant := range slices.Sorted(maps.Keys(constants[name])) {
			t.set(constant, constants[name][constant])
		}
		t.readOnly = true
		r.globals.set(name, t)
	}
	r.stringMeta = &table{readOnly: true}
	r.stringMeta.set("__index", r.globals.get("string"))
	r.globals.set("_G", r.globals)
	r.globals.meta = &table{readOnly: true}
	r.globals.meta.set("__index", &function{native: func(l *call) []value {
		l.fail("Script attempted to access nonexistent global variable '%s'", plain(l.get(2)))
		return nil
	}})
	r.globals.readOnly = true
	r.scriptGlobals = r.globals
	r.openFunctions()
}

// constants are what libraries have beside functions.
var constants = map[string]map[string]value{
	"math":  {"pi": math.Pi, "huge": math.Inf(1)},
	"cjson": {"null": null, "_NAME": "cjson", "_VERSION": "2.1.0"},
	"redis": {
		"LOG_DEBUG": 0.0, "LOG_VERBOSE": 1.0, "LOG_NOTICE": 2.0, "LOG_WARNING": 3.0,
		"REPL_NONE": 0.0, "REPL_AOF": 1.0, "REPL_SLAVE": 2.0, "REPL_REPLICA": 2.0, "REPL_ALL": 3.0,
		"REDIS_VERSION": "7.0.15", "REDIS_VERSION_NUM": float64(0x07000f),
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

const blanks = " \t\n\v\f\r"

// maxNumber is the length of the longest text that is tried as a number.
const maxNumber = 1000

// parseNumber reads a number as C's strtod, blanks around it allowed.
func parseNumber(s string) (float64, bool) {
	if len(s) > maxNumber {
		return 0, false
	}
	s = strings.ToLower(strings.Trim(cString(s), blanks))
	digits := strings.TrimLeft(s, "+-")
	if s == "" || len(s)-len(digits) > 1 || strings.Contains(s, "_") {
		return 0, false
	}
	if strings.HasPrefix(digits, "0x") && !strings.Contains(s, "p") {
		s += "p0"
	}
	f, err := strconv.ParseFloat(s, 64)
	return f, err == nil || math.IsInf(f, 0) && digits != "" && digits[0] < 'a'
}

// formatNumber writes a number as Lua does: C's %.14g.
func formatNumber(f float64) string { return formatG(f, 14) }

func formatG(f float64, digits int) string {
	switch {
	case math.IsNaN(f):
		return "-nan" // as C has it for 0/0 on the processors that most use
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	}
	if i := int(f); f > -1e14 && f < 1e14 && digits >= 14 && float64(i) == f && (i != 0 || !math.Signbit(f)) {
		return strconv.Itoa(i)
	}
	return strconv.FormatFloat(f, 'g', digits, 64)
}

// text returns a string or a number as a string.
func text(v value) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case float64:
		return formatNumber(v), true
	}
	return "", false
}

// plain returns what tostring does without metatables. Addresses are left out: they differ
// between replicas.
func plain(v value) string {
	if s, ok := text(v); ok {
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

func (r *Runtime) base() library {
	zero := func(*call) []value { return push(0.0) }
	next := &function{native: next}
	step := &function{native: func(l *call) []value {
		i := l.int(2) + 1
		if v := l.table(1).at(i); v != nil {
			return push(number(float64(i)), v)
		}
		return nil
	}}
	return library{
		"assert":         assert,
		"collectgarbage": zero,
		"error":          r.raise,
		"gcinfo":         zero,
		"getmetatable":   getMetatable,
		"ipairs":         func(l *call) []value { return push(step, l.table(1), 0.0) },
		"load":           load,
		"loadstring":     func(l *call) []value { return loadText(l, l.text(1)) },
		"next":           next.native,
		"pairs":          func(l *call) []value { return push(next, l.table(1), nil) },
		"pcall":          protectedCall,
		"rawequal":       func(l *call) []value { return push(l.any(1) == l.any(2)) },
		"rawget":         func(l *call) []value { return push(l.table(1).get(l.any(2))) },
		"rawset": func(l *call) []value {
			l.r.rawSet(0, l.table(1), l.any(2), l.any(3))
			return push(l.get(1))
		},
		"select":       selectValues,
		"setmetatable": setMetatable,
		"tonumber":     convertNumber,
		"tostring":     func(l *call) []value { return l.one(l.r.toString(l.any(1))) },
		"type":         func(l *call) []value { return l.one(typeName(l.any(1))) },
		"unpack":       unpack,
		"xpcall":       handledCall,
	}
}

func next(l *call) []value {
	key, v, passed, ok := l.table(1).next(l.get(2))
	if !ok {
		l.r.fail(0, "invalid key to 'next'")
	}
	l.charge(passed / 8)
	if key == nil {
		return push(nil)
	}
	return push(key, v)
}

func assert(l *call) []value {
	if !truth(l.any(1)) {
		if l.get(2) == nil {
			l.fail("assertion failed!")
		}
		l.fail("%s", cString(l.text(2)))
	}
	return l.args
}

// raise is error(value [, level]). The place in the script stands before a text: level 1 is
// where this function was called, level 2 where its caller was.
func (r *Runtime) raise(l *call) []value {
	v, level := l.get(1), int(int32(l.optional(2, 1)))
	if s, ok := text(v); ok && level > 0 {
		v = r.where(l.at, level) + s
	}
	panic(&luaError{v, r.top.at()})
}

// where returns the place, as it stands before messages, that a level means to a library function
// that was called at a site. It is "" within other library functions.
func (r *Runtime) where(at *site, level int) string {
	f := r.top
	for ; f != nil && level > 1; level-- {
		if at == nil { // another library function has called it, and that one was called here
			at = &site{line: f.line}
			continue
		}
		f, at = f.outer, f.called
	}
	if f == nil || at == nil || at.line == 0 {
		return ""
	}
	return fmt.Sprintf("%s:%d: ", r.chunk, at.line)
}

// protectedCall is pcall. As in Redis, the error of a command comes as a text.
func protectedCall(l *call) []value {
	fn := l.any(1)
	list, failure := l.r.catch(func() []value { return l.r.call(fn, l.args[1:]...) })
	if failure == nil {
		return append([]value{true}, list...)
	}
	if t, ok := failure.v.(*table); ok {
		err := l.r.index(0, t, "err", "")
		if _, ok := text(err); ok {
			return push(false, err)
		}
		return push(false, t, err)
	}
	return push(false, failure.v)
}

// maxHandled is how many errors of its own the handler of xpcall gets.
const maxHandled = 200

// handledCall is xpcall(function, handler).
func handledCall(l *call) []value {
	fn, handler := l.any(1), l.any(2)
	list, failure := l.r.catch(func() []value { return l.r.call(fn) })
	if failure == nil {
		return append([]value{true}, list...)
	}
	for range maxHandled {
		if _, ok := handler.(*function); !ok {
			break
		}
		if list, failure = l.r.catch(func() []value { return l.r.call(handler, failure.v) }); failure == nil {
			return push(false, pick(list, 0))
		}
	}
	return push(false, "error in error handling")
}

func getMetatable(l *call) []value {
	v := l.any(1)
	if m := l.r.metafield(v, "__metatable"); m != nil {
		return push(m)
	}
	switch v := v.(type) {
	case *table:
		if v.meta != nil {
			return push(v.meta)
		}
	case string:
		return push(l.r.stringMeta)
	}
	return push(nil)
}

func setMetatable(l *call) []value {
	t := l.table(1)
	meta, ok := l.get(2).(*table)
	if !ok && (l.get(2) != nil || l.top() < 2) {
		l.argError(2, "nil or table expected")
	}
	if l.r.metafield(t, "__metatable") != nil {
		l.fail("cannot change a protected metatable")
	}
	if l.r.locked(t) {
		l.r.fail(0, "Attempt to modify a readonly table")
	}
	t.meta = meta
	return push(t)
}

func selectValues(l *call) []value {
	if s, ok := l.get(1).(string); ok && strings.HasPrefix(s, "#") {
		return push(number(float64(l.top() - 1)))
	}
	n := l.int(1)
	if n < 0 {
		n += l.top()
	}
	if n < 1 {
		l.argError(1, "index out of range")
	}
	return l.args[min(n, l.top()):]
}

// convertNumber is tonumber(v [, base]).
func convertNumber(l *call) []value {
	base := int(int32(l.optional(2, 10)))
	if base == 10 {
		v := l.any(1)
		if _, ok := v.(float64); ok {
			return l.one(v)
		}
		l.r.chargeNumber(v)
		if f, ok := toNumber(v); ok {
			return l.one(f)
		}
		return l.one(nil)
	}
	l.r.chargeExtra(len(l.text(1)) / 2)
	s := strings.ToLower(strings.Trim(cString(l.text(1)), blanks))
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
		return push(nil)
	}
	if minus && err == nil {
		n = -n // as C's strtoul
	}
	return push(float64(n))
}

// toString is what tostring returns.
func (r *Runtime) toString(v value) value {
	if h := r.metafield(v, "__tostring"); h != nil {
		return pick(r.call(h, v), 0)
	}
	return plain(v)
}

// maxValues is how many values unpack returns at most.
const maxValues = 7999

func unpack(l *call) []value {
	t := l.table(1)
	from, to := l.optional(2, 1), l.optional(3, len(t.list))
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

// load is load(func): the function returns the text in pieces.
func load(l *call) []value {
	fn := l.function(1)
	var b strings.Builder
	for {
		s, ok := text(pick(l.r.call(fn), 0))
		if !ok || s == "" {
			return loadText(l, b.String())
		}
		l.chargeBytes(len(s))
		b.WriteString(s)
	}
}

func loadText(l *call, source string) []value {
	cost := CompileCost(len(source))
	l.charge(1000 + cost.Steps)
	l.r.allocate(1000 + cost.Bytes)
	p, err := compile([]byte(source), l.r.chunk, l.r.old)
	if err != nil {
		return push(nil, err.Error())
	}
	return push(&function{proto: p})
}
