package lua

import (
	"strings"
)

// maxCaptures limits the captures of a pattern, and maxDepth limits the recursion of a match.
const (
	maxCaptures = 32
	maxDepth    = 200
)

// These special values of capture.length mark a capture that is not closed yet, and a position
// capture "()".
const (
	captureOpen     = -1
	capturePosition = -2
)

// capture is a part of the subject that parentheses in the pattern have matched.
type capture struct{ start, length int }

// matcher matches a Lua pattern against a subject string. In its methods, the parameter s is an
// offset into the subject and p is an offset into the pattern. A result of -1 means that there is
// no match.
type matcher struct {
	call             *nativeCall
	subject, pattern string
	captures         []capture
	depth            int
	work             int // comparisons that are not charged yet
}

// step counts one comparison. Without this, a pattern such as .-.-.- could run for an unbounded
// time.
func (m *matcher) step() {
	m.work++
	if m.work == 16 {
		m.call.charge(4)
		m.work = 0
	}
}

func (m *matcher) fail(text string) { m.call.fail("%s", text) }

// match matches the pattern from offset p at offset s of the string, and returns the end of the
// match.
func (m *matcher) match(s, p int) int {
	m.depth++
	if m.depth > maxDepth {
		m.fail("pattern too complex")
	}
	defer func() { m.depth-- }()
	for {
		m.step()
		switch {
		case p == len(m.pattern):
			return s
		case m.pattern[p] == '(':
			if strings.HasPrefix(m.pattern[p:], "()") {
				return m.openCapture(s, p+2, capturePosition)
			}
			return m.openCapture(s, p+1, captureOpen)
		case m.pattern[p] == ')':
			return m.closeCapture(s, p+1)
		case m.pattern[p:] == "$":
			if s == len(m.subject) {
				return s
			}
			return -1
		}
		if next, q, ok := m.matchEscape(s, p); ok {
			s, p = next, q
			if s < 0 {
				return -1
			}
			continue
		}
		next := m.classEnd(p)
		suffix := byte(0)
		if next < len(m.pattern) {
			suffix = m.pattern[next]
		}
		switch suffix {
		case '?':
			if m.matchesClass(s, p, next) {
				if end := m.match(s+1, next+1); end >= 0 {
					return end
				}
			}
			p = next + 1
		case '+':
			if !m.matchesClass(s, p, next) {
				return -1
			}
			return m.matchGreedy(s+1, p, next)
		case '*':
			return m.matchGreedy(s, p, next)
		case '-':
			return m.matchLazy(s, p, next)
		default:
			if !m.matchesClass(s, p, next) {
				return -1
			}
			s, p = s+1, next
		}
	}
}

// matchEscape matches %b, %f or a back reference such as %1. It returns the next offsets in the
// string (or -1) and in the pattern. ok is false if the pattern has something else at p.
func (m *matcher) matchEscape(s, p int) (next, q int, ok bool) {
	if m.pattern[p] != '%' || p+1 == len(m.pattern) {
		return 0, 0, false
	}
	switch c := m.pattern[p+1]; {
	case c == 'b':
		return m.matchBalanced(s, p+2), p + 4, true
	case c == 'f':
		q, found := m.matchFrontier(s, p+2)
		if !found {
			s = -1
		}
		return s, q, true
	case '0' <= c && c <= '9':
		return m.matchBackReference(s, c), p + 2, true
	}
	return 0, 0, false
}

// classEnd returns where the class that begins at p ends.
func (m *matcher) classEnd(p int) int {
	c, start := m.pattern[p], p
	p++
	switch c {
	case '%':
		if p == len(m.pattern) {
			m.fail("malformed pattern (ends with '%')")
		}
		return p + 1
	case '[':
		if p < len(m.pattern) && m.pattern[p] == '^' {
			p++
		}
		// Find the closing bracket. The first character of a set never closes it.
		for first := true; first || p >= len(m.pattern) || m.pattern[p] != ']'; first = false {
			if p >= len(m.pattern) {
				m.fail("malformed pattern (missing ']')")
			}
			if m.pattern[p] == '%' {
				p++
			}
			p++
		}
		m.chargeSet(p - start)
		return p + 1
	}
	return p
}

// chargeSet counts the work of reading a set of n characters in the pattern.
func (m *matcher) chargeSet(n int) {
	if n > 16 {
		m.call.runtime.chargeExtra(n / 16)
	}
}

// matchesClass reports whether the character at s belongs to the class that spans the pattern from
// p to end.
func (m *matcher) matchesClass(s, p, end int) bool {
	m.step()
	if s >= len(m.subject) {
		return false
	}
	c := m.subject[s]
	switch m.pattern[p] {
	case '.':
		return true
	case '%':
		return inClass(c, m.pattern[p+1])
	case '[':
		return m.inSet(c, p, end-1)
	}
	return m.pattern[p] == c
}

// inSet reports whether a character is in the set between the brackets at p and end.
func (m *matcher) inSet(c byte, p, end int) bool {
	m.chargeSet(end - p)
	p++
	want := true
	if m.pattern[p] == '^' {
		want = false
		p++
	}
	for ; p < end; p++ {
		switch {
		case m.pattern[p] == '%' && p+1 < end:
			p++
			if inClass(c, m.pattern[p]) {
				return want
			}
		case p+2 < end && m.pattern[p+1] == '-':
			if m.pattern[p] <= c && c <= m.pattern[p+2] {
				return want
			}
			p += 2
		case m.pattern[p] == c:
			return want
		}
	}
	return !want
}

// inClass reports whether c belongs to a class such as %a. If class is not the letter of a class,
// it matches only itself.
func inClass(c, class byte) bool {
	letter := func(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' } // |0x20 converts a letter to lower case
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
		in = c == ' ' || ('\t' <= c && c <= '\r')
	case 'u':
		in = 'A' <= c && c <= 'Z'
	case 'w':
		in = letter(c) || digit(c)
	case 'x':
		in = digit(c) || ('a' <= c|0x20 && c|0x20 <= 'f')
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
	return in == (class >= 'a') // an upper-case letter negates the class
}

// matchGreedy matches as many characters of a class as the rest of the pattern allows.
func (m *matcher) matchGreedy(s, p, end int) int {
	n := 0
	for m.matchesClass(s+n, p, end) {
		n++
	}
	for ; n >= 0; n-- {
		if at := m.match(s+n, end+1); at >= 0 {
			return at
		}
	}
	return -1
}

// matchLazy matches as few characters of a class as the rest of the pattern allows.
func (m *matcher) matchLazy(s, p, end int) int {
	for {
		if at := m.match(s, end+1); at >= 0 {
			return at
		}
		if !m.matchesClass(s, p, end) {
			return -1
		}
		s++
	}
}

func (m *matcher) openCapture(s, p, length int) int {
	if len(m.captures) == maxCaptures {
		m.fail("too many captures")
	}
	n := len(m.captures)
	m.captures = append(m.captures, capture{start: s, length: length})
	end := m.match(s, p)
	if end < 0 {
		m.captures = m.captures[:n]
	}
	return end
}

func (m *matcher) closeCapture(s, p int) int {
	for i := len(m.captures) - 1; i >= 0; i-- {
		if c := &m.captures[i]; c.length == captureOpen {
			c.length = s - c.start
			at := m.match(s, p)
			if at < 0 {
				m.captures[i].length = captureOpen
			}
			return at
		}
	}
	m.fail("invalid pattern capture")
	return -1
}

// matchBalanced matches %bxy: an x and the text up to the y that balances it.
func (m *matcher) matchBalanced(s, p int) int {
	if p+1 >= len(m.pattern) {
		m.fail("unbalanced pattern")
	}
	if s >= len(m.subject) || m.subject[s] != m.pattern[p] {
		return -1
	}
	depth := 1
	for i := s + 1; i < len(m.subject); i++ {
		m.step()
		switch m.subject[i] {
		case m.pattern[p+1]:
			depth--
			if depth == 0 {
				return i + 1
			}
		case m.pattern[p]:
			depth++
		}
	}
	return -1
}

// matchFrontier matches %f[set]: the position between a character that is not in the set and a
// character that is.
func (m *matcher) matchFrontier(s, p int) (next int, ok bool) {
	if p >= len(m.pattern) || m.pattern[p] != '[' {
		m.fail("missing '[' after '%f' in pattern")
	}
	next = m.classEnd(p)
	at := func(i int) byte {
		if i < 0 || i >= len(m.subject) {
			return 0
		}
		return m.subject[i]
	}
	return next, !m.inSet(at(s-1), p, next-1) && m.inSet(at(s), p, next-1)
}

// matchBackReference matches %1 to %9: the text of an earlier capture.
func (m *matcher) matchBackReference(s int, digit byte) int {
	i := int(digit - '1')
	if digit == '0' || i >= len(m.captures) || m.captures[i].length == captureOpen {
		m.fail("invalid capture index")
	}
	c := m.captures[i]
	if c.length < 0 {
		return -1
	}
	text := m.subject[c.start : c.start+c.length]
	m.call.chargeRead(len(text))
	if len(m.subject)-s < len(text) || m.subject[s:s+len(text)] != text {
		return -1
	}
	return s + len(text)
}

// capture returns capture i. If the pattern has no captures, capture 0 is the entire match, from
// start to end.
func (m *matcher) capture(i, start, end int) value {
	if i >= len(m.captures) {
		if i > 0 {
			m.fail("invalid capture index")
		}
		return m.subject[start:end]
	}
	c := m.captures[i]
	switch c.length {
	case capturePosition:
		return float64(c.start + 1)
	case captureOpen:
		m.fail("unfinished capture")
	}
	return m.subject[c.start : c.start+c.length]
}

// captureValues returns the first n captures.
func (m *matcher) captureValues(n, start, end int) []value {
	list := make([]value, n)
	for i := range list {
		list[i] = m.capture(i, start, end)
	}
	return list
}

// search returns the start and end of the first match at or after init, or -1 and -1.
func (m *matcher) search(init int) (start, end int) {
	p := 0
	anchored := m.pattern != "" && m.pattern[0] == '^'
	if anchored {
		p = 1
	}
	for s := init; s <= len(m.subject); s++ {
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
