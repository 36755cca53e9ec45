package importer

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// errNginx is returned for a file whose braces, quotes or semicolons do not match.
var errNginx = errors.New("nginx would not read this: a brace, a quote or a semicolon is missing")

// maxDepth bounds nested blocks.
const maxDepth = 20

// parseNginx returns the directives of a file.
func parseNginx(file, text string) ([]directive, error) {
	t := &tokens{file: file, text: text, line: 1}
	all := t.block(0)
	if t.broken {
		return nil, fmt.Errorf("%s: %w", place{t.file, t.line}, errNginx)
	}
	return all, nil
}

// tokens splits a file of nginx.
type tokens struct {
	file   string
	text   string
	line   int
	broken bool
}

// block reads directives until the closing brace or, at depth 0, the end of the file.
func (t *tokens) block(depth int) (all []directive) {
	var d directive
	for !t.broken {
		switch word, kind := t.next(); kind {
		case aWord:
			if d.words == nil {
				d.place = place{t.file, t.line}
			}
			d.words = append(d.words, word)
		case '{':
			if t.broken = depth == maxDepth || d.words == nil; t.broken {
				return nil
			}
			d.block = append([]directive{}, t.block(depth+1)...)
			all, d = append(all, d), directive{}
		case ';':
			if d.words != nil {
				all, d = append(all, d), directive{}
			}
		default: // } or the end
			t.broken = t.broken || (kind == atEnd) != (depth == 0) || d.words != nil
			return all
		}
	}
	return nil
}

// Kinds of tokens besides { } and ;.
const (
	aWord = 'w'
	atEnd = 0
)

// next returns the next token.
func (t *tokens) next() (word string, kind byte) {
	for t.text != "" {
		switch c := t.text[0]; c {
		case '\n':
			t.line++
			t.text = t.text[1:]
		case ' ', '\t':
			t.text = t.text[1:]
		case '#':
			_, t.text, _ = strings.Cut(t.text, "\n")
			t.line++
		case '{', '}', ';':
			t.text = t.text[1:]
			return "", c
		case '"', '\'':
			return t.quoted(c), aWord
		default:
			return t.plain(), aWord
		}
	}
	return "", atEnd
}

func (t *tokens) quoted(quote byte) string {
	var b strings.Builder
	for i := 1; i < len(t.text); i++ {
		switch c := t.text[i]; {
		case c == quote:
			t.text = t.text[i+1:]
			return b.String()
		case c == '\\' && i+1 < len(t.text) && (t.text[i+1] == quote || strings.IndexByte(`\nrt`, t.text[i+1]) >= 0):
			i++
			b.WriteByte(escaped(t.text[i]))
		default:
			if c == '\n' {
				t.line++
			}
			b.WriteByte(c)
		}
	}
	t.text, t.broken = "", true
	return ""
}

func (t *tokens) plain() string {
	i := 0
	for i < len(t.text) {
		c := t.text[i]
		if strings.HasPrefix(t.text[i:], "${") {
			if end := strings.IndexByte(t.text[i:], '}'); end > 0 {
				i += end + 1
				continue
			}
		}
		if c == '\\' && i+1 < len(t.text) && t.text[i+1] != '\n' {
			i += 2
			continue
		}
		if strings.IndexByte(" \t\n{};", c) >= 0 {
			break
		}
		i++
	}
	word := t.text[:i]
	t.text = t.text[i:]
	return word
}

// maxIncludes bounds the files that are read, since one may include itself.
const maxIncludes = 1000

// includes replaces the includes in a block by what is in these files, at most left in all.
// Those that cannot be read stay.
func includes(block []directive, include func(string) map[string]string, left *int) (all []directive, err error) {
	for _, d := range block {
		if d.block != nil {
			if d.block, err = includes(d.block, include, left); err != nil {
				return nil, err
			}
		}
		if !d.is("include") || isStandard(d.arg(1)) || *left <= 0 {
			all = append(all, d)
			continue
		}
		files := include(d.arg(1))
		if len(files) == 0 {
			all = append(all, d)
		}
		for _, name := range slices.Sorted(maps.Keys(files)) {
			*left--
			parsed, err := parseNginx(name, files[name])
			if err == nil {
				parsed, err = includes(parsed, include, left)
			}
			if err != nil {
				return nil, err
			}
			all = append(all, parsed...)
		}
	}
	return all, nil
}

// isStandard reports whether a file comes with nginx and says nothing about servers.
func isStandard(file string) bool {
	return strings.HasSuffix(file, "mime.types") || strings.Contains(file, "modules") || strings.Contains(file, "_params") || strings.HasSuffix(file, "fastcgi.conf") || strings.HasSuffix(file, "fastcgi-php.conf") || strings.Contains(file, "letsencrypt")
}
