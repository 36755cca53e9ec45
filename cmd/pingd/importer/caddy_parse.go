package importer

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// errCaddy is returned for a file whose braces do not match.
var errCaddy = errors.New("a brace is missing, so that Caddy would not read this")

// caddyLines splits a Caddyfile into lines of words. A brace that opens or closes a block is the
// last or the only word of its line.
func caddyLines(file, text string) (all []directive) {
	var d directive
	end := func() {
		if d.words != nil {
			all = append(all, d)
		}
		d = directive{}
	}
	line := 1
	for text != "" {
		c := text[0]
		switch {
		case c == '\n':
			end()
			line++
			text = text[1:]
		case c == ' ' || c == '\t':
			text = text[1:]
		case strings.HasPrefix(text, "\\\n"): // the line goes on
			line++
			text = text[2:]
		case c == '#':
			text = text[max(0, strings.IndexByte(text+"\n", '\n')):]
		default:
			if d.words == nil {
				d.place = place{file, line}
			}
			var word string
			word, text = caddyWord(text)
			line += strings.Count(word, "\n")
			d.words = append(d.words, word)
		}
	}
	end()
	return all
}

// caddyWord returns the first word of a text, and what follows.
func caddyWord(text string) (word, rest string) {
	if quote := text[0]; quote == '"' || quote == '`' {
		var b strings.Builder
		for i := 1; i < len(text); i++ {
			switch {
			case text[i] == quote:
				return b.String(), text[i+1:]
			case quote == '"' && text[i] == '\\' && i+1 < len(text) && text[i+1] == '"':
				i++
			}
			b.WriteByte(text[i])
		}
		return b.String(), ""
	}
	if mark, after, ok := strings.Cut(text, "\n"); ok && strings.HasPrefix(mark, "<<") && len(mark) > 2 {
		if body, rest, ok := strings.Cut(after, strings.TrimSpace(mark[2:])); ok {
			return body, rest
		}
	}
	i := strings.IndexAny(text+"\n", " \t\n")
	return text[:i], text[i:]
}

// caddyBlocks puts lines into the blocks that they belong to.
func caddyBlocks(lines []directive) ([]directive, error) {
	all, rest, err := caddyBlock(lines, 0)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%s: %w", rest[0].place, errCaddy)
	}
	return all, err
}

func caddyBlock(lines []directive, depth int) (all, rest []directive, err error) {
	for len(lines) > 0 {
		d := lines[0]
		lines = lines[1:]
		for depth == 0 && len(lines) > 0 && strings.HasSuffix(d.words[len(d.words)-1], ",") { // more addresses of a site
			d.words = slices.Concat(d.words, lines[0].words)
			lines = lines[1:]
		}
		last := len(d.words) - 1
		switch {
		case d.words[0] == "}":
			if depth == 0 || last > 0 {
				return nil, nil, fmt.Errorf("%s: %w", d.place, errCaddy)
			}
			return all, lines, nil
		case d.words[last] == "{":
			if depth == maxDepth {
				return nil, nil, fmt.Errorf("%s: %w", d.place, errCaddy)
			}
			d.words = d.words[:last]
			d.block, lines, err = caddyBlock(lines, depth+1)
			if err != nil {
				return nil, nil, err
			}
			d.block = append([]directive{}, d.block...)
		case last > 0 && d.words[last] == "}" && slices.Contains(d.words, "{"): // { on one line }
			i := slices.Index(d.words, "{")
			inner := directive{place: d.place, words: d.words[i+1 : last]}
			if d.words, d.block = d.words[:i], []directive{}; len(inner.words) > 0 {
				d.block = append(d.block, inner)
			}
		}
		all = append(all, d)
	}
	if depth > 0 {
		return nil, nil, fmt.Errorf("the end: %w", errCaddy)
	}
	return all, nil, nil
}

// imports replaces "import" by the snippet or the files that it names, at most left in all.
func (c *caddy) imports(block []directive, depth int, left *int) (all []directive, err error) {
	for _, d := range block {
		if d.block != nil {
			if d.block, err = c.imports(d.block, depth, left); err != nil {
				return nil, err
			}
		}
		if !d.is("import") || *left <= 0 {
			all = append(all, d)
			continue
		}
		if *left--; depth == maxDepth {
			c.miss(d.place, d.text(), "it imports itself")
			return all, nil
		}
		part, ok := c.snippets[d.arg(1)]
		if !ok {
			files := c.with.Include(d.arg(1))
			for _, name := range slices.Sorted(maps.Keys(files)) {
				lines, err := caddyBlocks(c.read(name, files[name]))
				if err != nil {
					return nil, err
				}
				part = append(part, lines...)
			}
			if len(files) == 0 {
				c.miss(d.place, d.text(), "there is no such file or snippet here")
			}
		}
		part, err = c.imports(withArgs(part, d.from(2)), depth+1, left)
		if err != nil {
			return nil, err
		}
		all = append(all, part...)
	}
	return all, nil
}

// maxWord bounds what arguments of arguments grow to.
const maxWord = 4096

// withArgs returns a copy of a snippet with the arguments of its import.
func withArgs(block []directive, args []string) []directive {
	var pairs []string
	for i, a := range args {
		pairs = append(pairs, fmt.Sprintf("{args[%d]}", i), a, fmt.Sprintf("{args.%d}", i), a)
	}
	r := strings.NewReplacer(pairs...)
	all := slices.Clone(block)
	for i := range all {
		all[i].words = slices.Clone(all[i].words)
		if j := slices.Index(all[i].words, "{args[:]}"); j >= 0 {
			all[i].words = slices.Replace(all[i].words, j, j+1, args...)
		}
		for j := range all[i].words {
			if w := r.Replace(all[i].words[j]); len(w) <= maxWord {
				all[i].words[j] = w
			}
		}
		if all[i].block != nil {
			all[i].block = withArgs(all[i].block, args)
		}
	}
	return all
}
