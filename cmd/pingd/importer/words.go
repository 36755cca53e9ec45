package importer

import (
	"strconv"
	"strings"
)

// place is a line of a file, from 1. The file is empty for the one that was named.
type place struct {
	file string
	line int
}

// String returns "line 3", or "conf.d/shop.conf:3".
func (p place) String() string {
	switch {
	case p == place{}:
		return "a setting that this would become"
	case p.file == "":
		return "line " + strconv.Itoa(p.line)
	}
	return p.file + ":" + strconv.Itoa(p.line)
}

// directive is a line of HAProxy, Redis or Sentinel, or a directive of nginx.
type directive struct {
	place
	words []string
	block []directive // of nginx
}

func (d directive) text() string { return strings.Join(d.words, " ") }

// arg returns a word, or "" if there are fewer.
func (d directive) arg(i int) string {
	if i >= 0 && i < len(d.words) {
		return d.words[i]
	}
	return ""
}

// from returns the words from the i-th on.
func (d directive) from(i int) []string { return d.words[min(i, len(d.words)):] }

// is reports whether the directive begins with these words.
func (d directive) is(words ...string) bool {
	for i, w := range words {
		if d.arg(i) != w {
			return false
		}
	}
	return true
}

// lines splits a text into the words of its lines, as HAProxy and Redis read them.
func lines(text string) []directive {
	var all []directive
	number := 0
	for line := range strings.SplitSeq(text, "\n") {
		number++
		if words := split(line); len(words) > 0 {
			all = append(all, directive{place: place{line: number}, words: words})
		}
	}
	return all
}

// split splits a line at white space that is neither quoted nor behind a backslash. A # begins
// a comment.
func split(line string) []string {
	var words []string
	var word strings.Builder
	quote, begun := byte(0), false
	for i := 0; i < len(line); i++ {
		c := line[i]
		switch {
		case c == '\\' && quote != '\'' && i+1 < len(line) && strings.IndexByte(` \#'"nrt`, line[i+1]) >= 0:
			i++
			word.WriteByte(escaped(line[i]))
			begun = true
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			word.WriteByte(c)
		case c == '"' || c == '\'':
			quote, begun = c, true
		case c == '#':
			i = len(line)
		case c == ' ' || c == '\t':
			if begun {
				words = append(words, word.String())
				word.Reset()
				begun = false
			}
		default:
			word.WriteByte(c)
			begun = true
		}
	}
	if begun {
		words = append(words, word.String())
	}
	return words
}

// escaped returns what a letter stands for behind a backslash.
func escaped(c byte) byte {
	switch c {
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	}
	return c
}
