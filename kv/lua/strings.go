package lua

import (
	"strings"
)

func (r *Runtime) strings() library {
	return library{
		"byte":    byteValues,
		"char":    char,
		"dump":    dump,
		"find":    func(l *call) []value { return find(l, true) },
		"format":  format,
		"gfind":   gmatch,
		"gmatch":  gmatch,
		"gsub":    gsub,
		"len":     func(l *call) []value { return push(float64(len(l.text(1)))) },
		"lower":   mapped(lower),
		"match":   func(l *call) []value { return find(l, false) },
		"rep":     rep,
		"reverse": mapped(reversed),
		"sub":     substring,
		"upper":   mapped(upper),
	}
}

// Only letters of ASCII have cases, as in C's locale.

func lower(b []byte) {
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
}

func upper(b []byte) {
	for i, c := range b {
		if 'a' <= c && c <= 'z' {
			b[i] = c - 'a' + 'A'
		}
	}
}

func reversed(b []byte) {
	for i, j := 0, len(b)-1; i < j; i, j = i+1, j-1 {
		b[i], b[j] = b[j], b[i]
	}
}

func mapped(change func([]byte)) func(l *call) []value {
	return func(l *call) []value {
		s := l.text(1)
		l.chargeBytes(len(s))
		b := []byte(s)
		change(b)
		return push(string(b))
	}
}

// slice returns the range of a string of n bytes that two positions mean, which may count
// from the end.
func slice(from, to, n int) (int, int) {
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

func substring(l *call) []value {
	s := l.text(1)
	from, to := slice(l.integer(2), l.optional(3, -1), len(s))
	return push(string(s[from:to]))
}

func byteValues(l *call) []value {
	s := l.text(1)
	from := l.optional(2, 1)
	from, to := slice(from, l.optional(3, from), len(s))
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

func char(l *call) []value {
	l.r.allocate(l.top())
	b := make([]byte, l.top())
	for i := range b {
		n := l.int(i + 1)
		if n < 0 || n > 255 {
			l.argError(i+1, "invalid value")
		}
		b[i] = byte(n)
	}
	return push(string(b))
}

func rep(l *call) []value {
	s, n := l.text(1), l.int(2)
	if n <= 0 || s == "" {
		return push(string(""))
	}
	if n > l.r.limit*bytesPerStep/len(s) {
		l.charge(l.r.limit)
	}
	l.chargeBytes(n * len(s))
	return push(strings.Repeat(s, n))
}

// longNeedle is the length above which Go searches for a text byte by byte.
const longNeedle = 32

// find is string.find, or string.match if it does not reply with places.
func find(l *call, places bool) []value {
	s, p := l.text(1), l.text(2)
	init := l.optional(3, 1)
	if init < 0 {
		init = max(init+len(s)+1, 1)
	}
	if init = max(init, 1) - 1; init > len(s) {
		init = len(s)
	}
	if places && (truth(l.get(4)) || !strings.ContainsAny(cString(p), "^$*+?.([%-")) {
		l.chargeRead(len(s) - init)
		if len(p) > longNeedle {
			l.r.chargeExtra((len(s) - init) / 8)
		}
		i := strings.Index(s[init:], p)
		if i < 0 {
			return push(nil)
		}
		return push(float64(init+i+1), float64(init+i+len(p)))
	}
	m := matcher{l: l, s: s, p: cString(p)}
	start, end := m.search(init)
	if start < 0 {
		return push(nil)
	}
	if places {
		return append(push(float64(start+1), float64(end)), m.all(len(m.captures), start, end)...)
	}
	return m.all(max(len(m.captures), 1), start, end)
}

func gmatch(l *call) []value {
	s, p := l.text(1), l.text(2)
	at, p := 0, cString(p)
	l.r.allocate(closureBytes + 2*cellBytes)
	return push(&function{native: func(l *call) []value {
		m := matcher{l: l, s: s, p: p}
		for ; at <= len(s); at++ {
			m.captures = m.captures[:0]
			end := m.match(at, 0)
			if end < 0 {
				continue
			}
			start := at
			if at = end; end == start {
				at++
			}
			return m.all(max(len(m.captures), 1), start, end)
		}
		return push(nil)
	}})
}

func gsub(l *call) []value {
	s, p, with := l.text(1), l.text(2), l.get(3)
	if n, ok := with.(float64); ok {
		with = string(formatNumber(float64(n)))
	}
	switch with.(type) {
	case string, *table, *function:
	default:
		l.argError(3, "string/function/table expected")
	}
	limit := int(int32(l.optional(4, len(s)+1)))
	l.r.allocate(len(s)) // for the parts that are not replaced
	var b strings.Builder
	m := matcher{l: l, s: s, p: cString(p)}
	from := 0
	if strings.HasPrefix(p, "^") {
		from = 1
	}
	at, n := 0, 0
	for n < limit {
		m.captures = m.captures[:0]
		end := m.match(at, from)
		if end >= 0 {
			n++
			replace(&m, &b, with, at, end)
		}
		switch {
		case end > at:
			at = end
		case at < len(s):
			b.WriteByte(s[at])
			at++
		default:
			at = len(s) + 1
		}
		if at > len(s) || from == 1 {
			break
		}
	}
	if at < len(s) {
		b.WriteString(s[at:])
	}
	l.chargeRead(b.Len())
	return push(b.String(), float64(n))
}

// replace writes what stands for a match of gsub.
func replace(m *matcher, b *strings.Builder, with value, start, end int) {
	l, whole := m.l, m.s[start:end]
	var v value
	switch with := with.(type) {
	case string:
		expand(m, b, string(with), start, end)
		return
	case *table:
		v = l.r.index(0, with, m.capture(0, start, end), "")
	case *function:
		v = pick(l.r.call(with, m.all(max(len(m.captures), 1), start, end)...), 0)
	}
	if !truth(v) {
		b.WriteString(whole)
		return
	}
	s, ok := text(v)
	if !ok {
		l.fail("invalid replacement value (a %s)", typeName(v))
	}
	l.chargeBytes(len(s))
	b.WriteString(s)
}

// expand writes a replacement text, in which %1 stands for a capture.
func expand(m *matcher, b *strings.Builder, with string, start, end int) {
	for i := 0; i < len(with); i++ {
		if with[i] != '%' || i+1 == len(with) {
			b.WriteByte(with[i])
			continue
		}
		i++
		switch c := with[i]; {
		case c == '0':
			b.WriteString(m.s[start:end])
		case '1' <= c && c <= '9':
			s, _ := text(m.capture(int(c-'1'), start, end))
			b.WriteString(s)
		default:
			b.WriteByte(c)
		}
		m.l.chargeBytes(end - start)
	}
	m.l.chargeBytes(len(with))
}

// dump is string.dump. As in Redis nothing can load what it returns.
func dump(l *call) []value {
	if l.function(1).proto == nil || l.r.old {
		l.fail("unable to dump given function")
	}
	return push("\x1bLuaQ")
}
