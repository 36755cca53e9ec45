package lua

import (
	"fmt"
	"strings"
)

// tokenKind is the kind of a token. A single-character token is represented by its character, and
// all others by the constants below.
type tokenKind int

const (
	kindEnd tokenKind = iota + 256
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
	chunk  string // see compile
	at     int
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
	if l.at+offset < len(l.source) {
		return l.source[l.at+offset]
	}
	return 0
}

func (l *lexer) ended() bool { return l.at >= len(l.source) }

// newline skips a line ending, which may have two characters.
func (l *lexer) newline() {
	c := l.source[l.at]
	l.at++
	if next := l.peek(0); !l.ended() && isNewline(next) && next != c {
		l.at++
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
	l.skip()
	if l.ended() {
		return token{kind: kindEnd, raw: "<eof>"}
	}
	start, c := l.at, l.source[l.at]
	switch {
	case isDigit(c), c == '.' && isDigit(l.peek(1)):
		return l.number()
	case isWordPart(c):
		for isWordPart(l.peek(0)) {
			l.at++
		}
		text := l.source[start:l.at]
		if reserved[text] {
			return token{kind: kindWord, text: text, raw: text}
		}
		return token{kind: kindName, text: text, raw: text}
	case c == '"', c == '\'':
		return l.quoted(c)
	case c == '[':
		if level := l.bracketLevel('['); level >= 0 {
			return l.longString(level, "string")
		} else if level < -1 {
			l.at += -level
			l.fail("invalid long string delimiter", l.source[start:l.at])
		}
	}
	for _, operator := range [...]string{"...", "..", "==", "~=", "<=", ">="} {
		if strings.HasPrefix(l.source[start:], operator) {
			l.at += len(operator)
			return token{kind: kindWord, text: operator, raw: operator}
		}
	}
	l.at++
	t := token{kind: tokenKind(c), text: l.source[start:l.at], raw: l.source[start:l.at]}
	if c < ' ' || c == 0x7f {
		t.raw = fmt.Sprintf("char(%d)", c)
	}
	return t
}

// skip skips spaces and comments.
func (l *lexer) skip() {
	for !l.ended() {
		switch c := l.source[l.at]; {
		case isNewline(c):
			l.newline()
		case c == ' ', c == '\t', c == '\v', c == '\f':
			l.at++
		case c == '-' && l.peek(1) == '-':
			l.at += 2
			if l.peek(0) == '[' {
				if level := l.bracketLevel('['); level >= 0 {
					l.longString(level, "comment")
					continue
				}
			}
			for !l.ended() && !isNewline(l.source[l.at]) {
				l.at++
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
	begin := l.source[l.at : l.at+level+2]
	l.at += len(begin)
	if !l.ended() && isNewline(l.source[l.at]) {
		l.newline()
	}
	var b strings.Builder
	for {
		if l.ended() {
			l.fail("unfinished long "+what, "<eof>")
		}
		switch c := l.source[l.at]; {
		case c == ']' && l.bracketLevel(']') == level:
			l.at += level + 2
			end := l.source[l.at-len(begin) : l.at]
			return token{kind: kindString, text: b.String(), raw: begin + b.String() + end}
		case isNewline(c):
			b.WriteByte('\n')
			l.newline()
		default:
			b.WriteByte(c)
			l.at++
		}
	}
}

var escapes = map[byte]byte{'a': '\a', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

// quoted reads a quoted string. Error messages show it with its escape sequences replaced.
func (l *lexer) quoted(quote byte) token {
	l.at++
	b := []byte{quote}
	for l.ended() || l.source[l.at] != quote {
		if l.ended() {
			l.fail("unfinished string", "<eof>")
		}
		c := l.source[l.at]
		switch {
		case isNewline(c):
			l.fail("unfinished string", string(b))
		case c == '\\':
			l.at++
			b = l.escape(b)
		default:
			b = append(b, c)
			l.at++
		}
	}
	l.at++
	return token{kind: kindString, text: string(b[1:]), raw: string(append(b, quote))}
}

// escape reads the escape sequence after a backslash and appends its value to b.
func (l *lexer) escape(b []byte) []byte {
	if l.ended() {
		return b
	}
	c := l.source[l.at]
	switch {
	case isNewline(c):
		l.newline()
		return append(b, '\n')
	case isDigit(c):
		n := 0
		for i := 0; i < 3 && isDigit(l.peek(0)); i++ {
			n = 10*n + int(l.source[l.at]-'0')
			l.at++
		}
		if n > 255 {
			l.fail("escape sequence too large", string(b))
		}
		return append(b, byte(n))
	}
	l.at++
	if e, ok := escapes[c]; ok {
		c = e
	}
	return append(b, c)
}

// number reads a number. Like Lua's own lexer, it first takes all characters that may belong to a
// number and then validates them.
func (l *lexer) number() token {
	start := l.at
	for isDigit(l.peek(0)) || l.peek(0) == '.' {
		l.at++
	}
	if c := l.peek(0); c == 'e' || c == 'E' {
		l.at++
		if c := l.peek(0); c == '+' || c == '-' {
			l.at++
		}
	}
	for isWordPart(l.peek(0)) {
		l.at++
	}
	text := l.source[start:l.at]
	if _, ok := parseNumber(text); !ok {
		l.fail("malformed number", text)
	}
	return token{kind: kindNumber, text: text, raw: text}
}
