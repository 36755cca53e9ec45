package lua

import (
	"strings"
)

// stringLibrary returns the library string.
func (r *Runtime) stringLibrary() library {
	return library{
		"byte":    byteValues,
		"char":    char,
		"dump":    dump,
		"find":    func(l *nativeCall) []value { return find(l, true /* positions */) },
		"format":  format,
		"gfind":   gmatch,
		"gmatch":  gmatch,
		"gsub":    gsub,
		"len":     func(l *nativeCall) []value { return valueList(float64(len(l.checkString(1)))) },
		"lower":   transformBytes(lowerBytes),
		"match":   func(l *nativeCall) []value { return find(l, false /* positions */) },
		"rep":     rep,
		"reverse": transformBytes(reverseBytes),
		"sub":     substring,
		"upper":   transformBytes(upperBytes),
	}
}

// Only ASCII letters have a case, as in the C locale.

func lowerBytes(b []byte) {
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
}

func upperBytes(b []byte) {
	for i, c := range b {
		if 'a' <= c && c <= 'z' {
			b[i] = c - 'a' + 'A'
		}
	}
}

func reverseBytes(b []byte) {
	for i, j := 0, len(b)-1; i < j; i, j = i+1, j-1 {
		b[i], b[j] = b[j], b[i]
	}
}

// transformBytes returns a library function that applies change to a copy of its string argument.
func transformBytes(change func([]byte)) func(l *nativeCall) []value {
	return func(l *nativeCall) []value {
		s := l.checkString(1)
		l.chargeBytes(len(s))
		b := []byte(s)
		change(b)
		return valueList(string(b))
	}
}

// byteRange converts Lua's inclusive, 1-based positions in a string of n bytes to a Go slice range.
// Negative positions count from the end.
func byteRange(from, to, n int) (int, int) {
	if from < 0 {
		from = max(from+n+1, 1)
	}
	if to < 0 {
		to += n + 1
	}
	from, to = max(from, 1), min(to, n)
	if from > to {
		return 0, 0
	}
	return from - 1, to
}

// substring implements string.sub(s, i [, j]).
func substring(l *nativeCall) []value {
	s := l.checkString(1)
	from, to := byteRange(l.checkInteger(2), l.optInteger(3, -1), len(s))
	return valueList(s[from:to])
}

// byteValues implements string.byte(s [, i [, j]]).
func byteValues(l *nativeCall) []value {
	s := l.checkString(1)
	from := l.optInteger(2, 1)
	from, to := byteRange(from, l.optInteger(3, from), len(s))
	if to-from > maxValues {
		l.fail("string slice too long")
	}
	l.charge(to - from)
	list := make([]value, to-from)
	for i := range list {
		list[i] = number(float64(s[from+i]))
	}
	return list
}

func char(l *nativeCall) []value {
	l.runtime.allocate(l.argCount())
	b := make([]byte, l.argCount())
	for i := range b {
		n := l.checkInt(i + 1)
		if n < 0 || n > 255 {
			l.argError(i+1, "invalid value")
		}
		b[i] = byte(n)
	}
	return valueList(string(b))
}

func rep(l *nativeCall) []value {
	s, n := l.checkString(1), l.checkInt(2)
	if n <= 0 || s == "" {
		return valueList("")
	}
	// A result that the step limit cannot cover aborts the script here, before n*len(s) can
	// overflow.
	if n > l.runtime.stepLimit*bytesPerStep/len(s) {
		l.charge(l.runtime.stepLimit)
	}
	l.chargeBytes(n * len(s))
	return valueList(strings.Repeat(s, n))
}

// longNeedle is the length above which strings.Index falls back to a slower search.
const longNeedle = 32

// find implements string.find or, if positions is false, string.match.
func find(l *nativeCall, positions bool) []value {
	s, p := l.checkString(1), l.checkString(2)
	init := l.optInteger(3, 1)
	if init < 0 {
		init = max(init+len(s)+1, 1)
	}
	init = max(init, 1) - 1
	if init > len(s) {
		init = len(s)
	}
	// string.find searches for plain text if its fourth argument says so, or if the pattern has no
	// special character.
	if positions && (isTruthy(l.arg(4)) || !strings.ContainsAny(cString(p), "^$*+?.([%-")) {
		l.chargeRead(len(s) - init)
		if len(p) > longNeedle {
			l.runtime.chargeExtra((len(s) - init) / 8)
		}
		i := strings.Index(s[init:], p)
		if i < 0 {
			return valueList(nil)
		}
		return valueList(float64(init+i+1), float64(init+i+len(p)))
	}
	// A pattern ends at its first zero byte (cString), as in C.
	m := matcher{call: l, subject: s, pattern: cString(p)}
	start, end := m.search(init)
	if start < 0 {
		return valueList(nil)
	}
	if positions {
		return append(valueList(float64(start+1), float64(end)), m.captureValues(len(m.captures), start, end)...)
	}
	return m.captureValues(max(len(m.captures), 1), start, end)
}

// gmatch implements string.gmatch(s, pattern). It returns an iterator over the matches.
func gmatch(l *nativeCall) []value {
	s, p := l.checkString(1), l.checkString(2)
	at, p := 0, cString(p)
	l.runtime.allocate(closureBytes + 2*cellBytes)
	return valueList(&function{native: func(l *nativeCall) []value {
		m := matcher{call: l, subject: s, pattern: p}
		for ; at <= len(s); at++ {
			m.captures = m.captures[:0]
			end := m.match(at, 0)
			if end < 0 {
				continue
			}
			start := at
			at = end
			if end == start {
				at++
			}
			return m.captureValues(max(len(m.captures), 1), start, end)
		}
		return valueList(nil)
	}})
}

// gsub implements string.gsub(s, pattern, replacement [, limit]).
func gsub(l *nativeCall) []value {
	s, p, replacement := l.checkString(1), l.checkString(2), l.arg(3)
	if n, ok := replacement.(float64); ok {
		replacement = formatNumber(n)
	}
	switch replacement.(type) {
	case string, *table, *function:
	default:
		l.argError(3, "string/function/table expected")
	}
	limit := int(int32(l.optInteger(4, len(s)+1)))
	l.runtime.allocate(len(s)) // for the parts that are not replaced
	var b strings.Builder
	m := matcher{call: l, subject: s, pattern: cString(p)}
	patternStart := 0
	if strings.HasPrefix(p, "^") {
		patternStart = 1 // an anchored pattern is tried only at the start
	}
	at, n := 0, 0
	for n < limit {
		m.captures = m.captures[:0]
		end := m.match(at, patternStart)
		if end >= 0 {
			n++
			writeReplacement(&m, &b, replacement, at, end)
		}
		switch {
		case end > at:
			at = end
		case at < len(s): // no match, or an empty one: keep a character
			b.WriteByte(s[at])
			at++
		default:
			at = len(s) + 1
		}
		if at > len(s) || patternStart == 1 {
			break
		}
	}
	if at < len(s) {
		b.WriteString(s[at:])
	}
	l.chargeRead(b.Len())
	return valueList(b.String(), float64(n))
}

// writeReplacement writes the replacement for one match of gsub.
func writeReplacement(m *matcher, b *strings.Builder, replacement value, start, end int) {
	l, matched := m.call, m.subject[start:end]
	var v value
	switch with := replacement.(type) {
	case string:
		expandReplacement(m, b, with, start, end)
		return
	case *table:
		v = l.runtime.index(noLine, with, m.capture(0, start, end), "")
	case *function:
		v = valueAt(l.runtime.call(with, m.captureValues(max(len(m.captures), 1), start, end)...), 0)
	}
	if !isTruthy(v) {
		b.WriteString(matched)
		return
	}
	s, ok := toText(v)
	if !ok {
		l.fail("invalid replacement value (a %s)", typeName(v))
	}
	l.chargeBytes(len(s))
	b.WriteString(s)
}

// expandReplacement writes a replacement string, in which %1 to %9 stand for captures and %0 for
// the match.
func expandReplacement(m *matcher, b *strings.Builder, replacement string, start, end int) {
	for i := 0; i < len(replacement); i++ {
		if replacement[i] != '%' || i+1 == len(replacement) {
			b.WriteByte(replacement[i])
			continue
		}
		i++
		switch c := replacement[i]; {
		case c == '0':
			b.WriteString(m.subject[start:end])
		case '1' <= c && c <= '9':
			s, _ := toText(m.capture(int(c-'1'), start, end))
			b.WriteString(s)
		default:
			b.WriteByte(c)
		}
		m.call.chargeBytes(end - start)
	}
	m.call.chargeBytes(len(replacement))
}

// dump implements string.dump. It returns only a header, because, as in Redis, a script cannot load
// bytecode anyway. It fails for a library function, and always in log entries below format version
// 4 (runtime.old).
func dump(l *nativeCall) []value {
	if l.checkFunction(1).proto == nil || l.runtime.old {
		l.fail("unable to dump given function")
	}
	return valueList("\x1bLuaQ")
}
