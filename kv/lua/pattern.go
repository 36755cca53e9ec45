package lua

import (
	"strings"
)

// maxCaptures is how many captures a pattern may have, and maxDepth how deep a match may
// nest.
const (
	maxCaptures = 32
	maxDepth    = 200
)

// What a capture's length says while it is open, and for a position.
const (
	open     = -1
	position = -2
)

type capture struct{ start, length int }

// matcher matches a pattern of Lua against a string. Each comparison of a character counts as
// a part of a step.
type matcher struct {
	l        *call
	s, p     string
	captures []capture
	depth    int
	work     int
}

// step counts work; the time of a pattern such as .-.-.- is unbounded otherwise.
func (m *matcher) step() {
	if m.work++; m.work == 16 {
		m.l.charge(4)
		m.work = 0
	}
}

func (m *matcher) fail(text string) { m.l.fail("%s", text) }

// match matches the pattern from p on at position s, and returns where the match ends, -1
// without one.
func (m *matcher) match(s, p int) int {
	if m.depth++; m.depth > maxDepth {
		m.fail("pattern too complex")
	}
	defer func() { m.depth-- }()
	for {
		m.step()
		switch {
		case p == len(m.p):
			return s
		case m.p[p] == '(':
			if strings.HasPrefix(m.p[p:], "()") {
				return m.begin(s, p+2, position)
			}
			return m.begin(s, p+1, open)
		case m.p[p] == ')':
			return m.end(s, p+1)
		case m.p[p:] == "$":
			if s == len(m.s) {
				return s
			}
			return -1
		}
		if next, q, ok := m.special(s, p); ok {
			if s, p = next, q; s < 0 {
				return -1
			}
			continue
		}
		next := m.classEnd(p)
		suffix := byte(0)
		if next < len(m.p) {
			suffix = m.p[next]
		}
		switch suffix {
		case '?':
			if m.single(s, p, next) {
				if end := m.match(s+1, next+1); end >= 0 {
					return end
				}
			}
			p = next + 1
		case '+':
			if !m.single(s, p, next) {
				return -1
			}
			return m.most(s+1, p, next)
		case '*':
			return m.most(s, p, next)
		case '-':
			return m.least(s, p, next)
		default:
			if !m.single(s, p, next) {
				return -1
			}
			s, p = s+1, next
		}
	}
}

// special matches %b, %f and %1, and returns where string and pattern go on; the former is -1
// without a match. It is not ok for anything else.
func (m *matcher) special(s, p int) (next, q int, ok bool) {
	if m.p[p] != '%' || p+1 == len(m.p) {
		return 0, 0, false
	}
	switch c := m.p[p+1]; {
	case c == 'b':
		return m.balance(s, p+2), p + 4, true
	case c == 'f':
		q, found := m.frontier(s, p+2)
		if !found {
			s = -1
		}
		return s, q, true
	case '0' <= c && c <= '9':
		return m.back(s, c), p + 2, true
	}
	return 0, 0, false
}

// classEnd returns where the class that begins at p ends.
func (m *matcher) classEnd(p int) int {
	c, start := m.p[p], p
	p++
	switch c {
	case '%':
		if p == len(m.p) {
			m.fail("malformed pattern (ends with '%')")
		}
		return p + 1
	case '[':
		if p < len(m.p) && m.p[p] == '^' {
			p++
		}
		for first := true; first || p >= len(m.p) || m.p[p] != ']'; first = false {
			if p >= len(m.p) {
				m.fail("malformed pattern (missing ']')")
			}
			if m.p[p] == '%' {
				p++
			}
			p++
		}
		m.scanned(p - start)
		return p + 1
	}
	return p
}

// scanned counts reading a set of n characters in the pattern.
func (m *matcher) scanned(n int) {
	if n > 16 {
		m.l.r.chargeExtra(n / 16)
	}
}

// single reports whether the character at s is of the class from p to end.
func (m *matcher) single(s, p, end int) bool {
	m.step()
	if s >= len(m.s) {
		return false
	}
	c := m.s[s]
	switch m.p[p] {
	case '.':
		return true
	case '%':
		return inClass(c, m.p[p+1])
	case '[':
		return m.inSet(c, p, end-1)
	}
	return m.p[p] == c
}

// inSet reports whether a character is in the set between the brackets at p and end.
func (m *matcher) inSet(c byte, p, end int) bool {
	m.scanned(end - p)
	p++
	want := true
	if m.p[p] == '^' {
		want = false
		p++
	}
	for ; p < end; p++ {
		switch {
		case m.p[p] == '%' && p+1 < end:
			p++
			if inClass(c, m.p[p]) {
				return want
			}
		case p+2 < end && m.p[p+1] == '-':
			if m.p[p] <= c && c <= m.p[p+2] {
				return want
			}
			p += 2
		case m.p[p] == c:
			return want
		}
	}
	return !want
}

// inClass reports whether a character is of a class such as %a, or the character itself.
func inClass(c, class byte) bool {
	letter := func(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' }
	digit := func(c byte) bool { return '0' <= c && c <= '9' }
	var in bool
	switch class | 0x20 {
	case 'a':
		in = letter(c)
	case 'd':
		in = digit(c)
	case 'l':
		in = 'a' <= c && c <= 'z'
	case 's':
		in = c == ' ' || '\t' <= c && c <= '\r'
	case 'u':
		in = 'A' <= c && c <= 'Z'
	case 'w':
		in = letter(c) || digit(c)
	case 'x':
		in = digit(c) || 'a' <= c|0x20 && c|0x20 <= 'f'
	case 'p':
		in = ' ' < c && c < 0x7f && !letter(c) && !digit(c)
	case 'c':
		in = c < ' ' || c == 0x7f
	case 'z':
		in = c == 0
	default:
		return class == c
	}
	if !letter(class) {
		return class == c
	}
	return in == (class >= 'a')
}

// most matches as many characters of a class as the rest of the pattern lets it.
func (m *matcher) most(s, p, end int) int {
	n := 0
	for m.single(s+n, p, end) {
		n++
	}
	for ; n >= 0; n-- {
		if at := m.match(s+n, end+1); at >= 0 {
			return at
		}
	}
	return -1
}

// least matches as few characters as the rest of the pattern needs.
func (m *matcher) least(s, p, end int) int {
	for {
		if at := m.match(s, end+1); at >= 0 {
			return at
		}
		if !m.single(s, p, end) {
			return -1
		}
		s++
	}
}

func (m *matcher) begin(s, p, length int) int {
	if len(m.captures) == maxCaptures {
		m.fail("too many captures")
	}
	n := len(m.captures)
	m.captures = append(m.captures, capture{s, length})
	end := m.match(s, p)
	if end < 0 {
		m.captures = m.captures[:n]
	}
	return end
}

func (m *matcher) end(s, p int) int {
	for i := len(m.captures) - 1; i >= 0; i-- {
		if c := &m.captures[i]; c.length == open {
			c.length = s - c.start
			at := m.match(s, p)
			if at < 0 {
				m.captures[i].length = open
			}
			return at
		}
	}
	m.fail("invalid pattern capture")
	return -1
}

// balance matches %bxy: from x to the y that belongs to it.
func (m *matcher) balance(s, p int) int {
	if p+1 >= len(m.p) {
		m.fail("unbalanced pattern")
	}
	if s >= len(m.s) || m.s[s] != m.p[p] {
		return -1
	}
	depth := 1
	for i := s + 1; i < len(m.s); i++ {
		m.step()
		switch m.s[i] {
		case m.p[p+1]:
			if depth--; depth == 0 {
				return i + 1
			}
		case m.p[p]:
			depth++
		}
	}
	return -1
}

// frontier matches %f[set]: between a character that is not in the set and one that is.
func (m *matcher) frontier(s, p int) (next int, ok bool) {
	if p >= len(m.p) || m.p[p] != '[' {
		m.fail("missing '[' after '%f' in pattern")
	}
	next = m.classEnd(p)
	at := func(i int) byte {
		if i < 0 || i >= len(m.s) {
			return 0
		}
		return m.s[i]
	}
	return next, !m.inSet(at(s-1), p, next-1) && m.inSet(at(s), p, next-1)
}

// back matches %1: what a capture has matched.
func (m *matcher) back(s int, digit byte) int {
	i := int(digit - '1')
	if digit == '0' || i >= len(m.captures) || m.captures[i].length == open {
		m.fail("invalid capture index")
	}
	c := m.captures[i]
	if c.length < 0 {
		return -1
	}
	text := m.s[c.start : c.start+c.length]
	m.l.chargeRead(len(text))
	if len(m.s)-s < len(text) || m.s[s:s+len(text)] != text {
		return -1
	}
	return s + len(text)
}

// capture returns the i-th capture, or the whole match from start to end without any.
func (m *matcher) capture(i, start, end int) value {
	if i >= len(m.captures) {
		if i > 0 {
			m.fail("invalid capture index")
		}
		return string(m.s[start:end])
	}
	c := m.captures[i]
	switch c.length {
	case position:
		return float64(c.start + 1)
	case open:
		m.fail("unfinished capture")
	}
	return string(m.s[c.start : c.start+c.length])
}

// all returns the first n captures.
func (m *matcher) all(n, start, end int) []value {
	list := make([]value, n)
	for i := range list {
		list[i] = m.capture(i, start, end)
	}
	return list
}

// search finds the first match from init on, and returns where it begins and ends, -1
// without one.
func (m *matcher) search(init int) (start, end int) {
	p := 0
	anchored := m.p != "" && m.p[0] == '^'
	if anchored {
		p = 1
	}
	for s := init; s <= len(m.s); s++ {
		m.captures = m.captures[:0]
		if end := m.match(s, p); end >= 0 {
			return s, end
		}
		if anchored {
			break
		}
	}
	return -1, -1
}
