package lua

import (
	"fmt"
	"strings"
)

// tokenKind is the kind of a token. A single-character token is represented by its character, and
// all others by the constants below.
type tokenKind int

const (
	kindEnd tokenKind = iota + 256 // the end of the source; the constants begin above all characters
	kindName
	kindString
	kindNumber
	kindWord // a reserved word, or an operator of several characters
)

var reserved = map[string]bool{
	"and": true, "break": true, "do": true, "else": true, "elseif": true, "end": true, "false": true, "for": true,
	"function": true, "if": true, "in": true, "local": true, "nil": true, "not": true, "or": true, "repeat": true,
	"return": true, "then": true, "true": true, "until": true, "while": true,
}

// token is a token of Lua 5.1.
type token struct {
	kind tokenKind
	text string // the source text or, for a string, its value
	raw  string // the token as error messages show it
	line int    // the line on which the token ends
}

// is reports whether the token is the given reserved word, operator or character.
func (t *token) is(text string) bool {
	return t.text == text && (t.kind == kindWord || t.kind < kindEnd)
}

// lexer splits a script into tokens. It reports errors by panicking with a syntaxError.
type lexer struct {
	source string
	chunk  string // the script's name in error messages
	pos    int
	line   int
}

func (l *lexer) fail(problem, near string) {
	text := fmt.Sprintf("%s:%d: %s", l.chunk, l.line, problem)
	if near != "" {
		near, _, _ = strings.Cut(near, "\x00")
		text += " near '" + near + "'"
	}
	panic(syntaxError(text))
}

// peek returns the character at an offset from the current position, or 0 beyond the end.
func (l *lexer) peek(offset int) byte {
	if l.pos+offset < len(l.source) {
		return l.source[l.pos+offset]
	}
	return 0
}

func (l *lexer) atEnd() bool { return l.pos >= len(l.source) }

// newline skips a line ending, which may have two characters.
func (l *lexer) newline() {
	c := l.source[l.pos]
	l.pos++
	if next := l.peek(0); !l.atEnd() && isNewline(next) && next != c {
		l.pos++
	}
	l.line++
}

func isNewline(c byte) bool { return c == '\n' || c == '\r' }
func isDigit(c byte) bool   { return '0' <= c && c <= '9' }

func isWordPart(c byte) bool {
	return isDigit(c) || c == '_' || ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
}

// next returns the next token.
func (l *lexer) next() token {
	t := l.read()
	t.line = l.line
	return t
}

func (l *lexer) read() token {
	l.skipSpace()
	if l.atEnd() {
		return token{kind: kindEnd, raw: "<eof>"}
	}
	start, c := l.pos, l.source[l.pos]
	switch {
	case isDigit(c), c == '.' && isDigit(l.peek(1)):
		return l.number()
	case isWordPart(c):
		for isWordPart(l.peek(0)) {
			l.pos++
		}
		text := l.source[start:l.pos]
		if reserved[text] {
			return token{kind: kindWord, text: text, raw: text}
		}
		return token{kind: kindName, text: text, raw: text}
	case c == '"', c == '\'':
		return l.quoted(c)
	case c == '[':
		if level := l.bracketLevel('['); level >= 0 {
			return l.longString(level, "string")
		} else if level < -1 { // "[" and equals signs without the second "["; -1 is a plain "["
			l.pos += -level
			l.fail("invalid long string delimiter", l.source[start:l.pos])
		}
	}
	for _, operator := range [...]string{"...", "..", "==", "~=", "<=", ">="} {
		if strings.HasPrefix(l.source[start:], operator) {
			l.pos += len(operator)
			return token{kind: kindWord, text: operator, raw: operator}
		}
	}
	l.pos++
	t := token{kind: tokenKind(c), text: l.source[start:l.pos], raw: l.source[start:l.pos]}
	if c < ' ' || c == 0x7f {
		t.raw = fmt.Sprintf("char(%d)", c)
	}
	return t
}

// skipSpace skips whitespace and comments.
func (l *lexer) skipSpace() {
	for !l.atEnd() {
		switch c := l.source[l.pos]; {
		case isNewline(c):
			l.newline()
		case c == ' ', c == '\t', c == '\v', c == '\f':
			l.pos++
		case c == '-' && l.peek(1) == '-':
			l.pos += 2
			if l.peek(0) == '[' {
				if level := l.bracketLevel('['); level >= 0 {
					l.longString(level, "comment")
					continue
				}
			}
			for !l.atEnd() && !isNewline(l.source[l.pos]) {
				l.pos++
			}
		default:
			return
		}
	}
}

// bracketLevel returns the number of equals signs in the long bracket at the current position, such
// as [==[. If there is no complete bracket, it returns -n, where n characters look like the start
// of one.
func (l *lexer) bracketLevel(c byte) int {
	n := 1
	for l.peek(n) == '=' {
		n++
	}
	if l.peek(n) == c {
		return n - 1
	}
	return -n
}

// longString reads a long string or comment. what names it in error messages.
func (l *lexer) longString(level int, what string) token {
	begin := l.source[l.pos : l.pos+level+2]
	l.pos += len(begin)
	if !l.atEnd() && isNewline(l.source[l.pos]) {
		l.newline()
	}
	var b strings.Builder
	for {
		if l.atEnd() {
			l.fail("unfinished long "+what, "<eof>")
		}
		switch c := l.source[l.pos]; {
		case c == ']' && l.bracketLevel(']') == level:
			l.pos += level + 2
			end := l.source[l.pos-len(begin) : l.pos]
			return token{kind: kindString, text: b.String(), raw: begin + b.String() + end}
		case isNewline(c):
			b.WriteByte('\n')
			l.newline()
		default:
			b.WriteByte(c)
			l.pos++
		}
	}
}

var escapes = map[byte]byte{'a': '\a', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

// quoted reads a quoted string. Error messages show it with its escape sequences replaced.
func (l *lexer) quoted(quote byte) token {
	l.pos++
	b := []byte{quote}
	for l.atEnd() || l.source[l.pos] != quote {
		if l.atEnd() {
			l.fail("unfinished string", "<eof>")
		}
		c := l.source[l.pos]
		switch {
		case isNewline(c):
			l.fail("unfinished string", string(b))
		case c == '\\':
			l.pos++
			b = l.escape(b)
		default:
			b = append(b, c)
			l.pos++
		}
	}
	l.pos++
	return token{kind: kindString, text: string(b[1:]), raw: string(append(b, quote))}
}

// escape reads the escape sequence after a backslash and appends its value to b.
func (l *lexer) escape(b []byte) []byte {
	if l.atEnd() {
		return b
	}
	c := l.source[l.pos]
	switch {
	case isNewline(c):
		l.newline()
		return append(b, '\n')
	case isDigit(c):
		n := 0
		for i := 0; i < 3 && isDigit(l.peek(0)); i++ {
			n = 10*n + int(l.source[l.pos]-'0')
			l.pos++
		}
		if n > 255 {
			l.fail("escape sequence too large", string(b))
		}
		return append(b, byte(n))
	}
	l.pos++
	if e, ok := escapes[c]; ok {
		c = e
	}
	return append(b, c)
}

// number reads a number. Like Lua's own lexer, it first takes all characters that may belong to a
// number and then validates them.
func (l *lexer) number() token {
	start := l.pos
	for isDigit(l.peek(0)) || l.peek(0) == '.' {
		l.pos++
	}
	if c := l.peek(0); c == 'e' || c == 'E' {
		l.pos++
		if c := l.peek(0); c == '+' || c == '-' {
			l.pos++
		}
	}
	for isWordPart(l.peek(0)) {
		l.pos++
	}
	text := l.source[start:l.pos]
	if _, ok := parseNumber(text); !ok {
		l.fail("malformed number", text)
	}
	return token{kind: kindNumber, text: text, raw: text}
}
