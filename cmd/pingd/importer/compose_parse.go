package importer

import (
	"strings"
)

// node is a key or an item of a YAML file in blocks, with the lines that it has there.
type node struct {
	key, value string // an item has no key
	indent     int
	from, to   int // lines, from 0
	kids       []*node
}

// yamlBlocks reads what compose files are made of: blocks by their indentation, lists and texts.
func yamlBlocks(lines []string) *node {
	root := &node{indent: -1, to: len(lines)}
	open := []*node{root}
	for i, line := range lines {
		text := strings.TrimLeft(line, " ")
		if text = withoutComment(text); text == "" || strings.HasPrefix(text, "---") {
			continue
		}
		n := &node{indent: len(line) - len(strings.TrimLeft(line, " ")), from: i}
		item, isItem := strings.CutPrefix(text, "- ")
		if isItem {
			n.value = unquote(item)
		} else if key, value, ok := strings.Cut(text+" ", ": "); ok {
			n.key, n.value = unquote(key), strings.TrimSpace(value)
			if inner, ok := strings.CutPrefix(n.value, "{"); ok {
				for pair := range strings.SplitSeq(strings.TrimSuffix(inner, "}"), ",") {
					key, value, _ := strings.Cut(pair, ":")
					n.kids = append(n.kids, &node{key: unquote(key), value: strings.TrimSpace(value), indent: n.indent + 1, from: i, to: i + 1})
				}
			}
		} else {
			n.value = text // a text goes on
		}
		for len(open) > 1 {
			last := open[len(open)-1]
			// The items of a list may be as far in as its key.
			if last.indent < n.indent || isItem && last.indent == n.indent && last.key != "" {
				break
			}
			last.to = i
			open = open[:len(open)-1]
		}
		if len(open) == maxDepth {
			continue
		}
		parent := open[len(open)-1]
		parent.kids = append(parent.kids, n)
		open = append(open, n)
	}
	for _, n := range open {
		n.to = len(lines)
	}
	return root
}

// withoutComment removes a comment and the space at the end.
func withoutComment(text string) string {
	quote := byte(0)
	for i := range len(text) {
		switch c := text[i]; {
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'':
			quote = c
		case c == '#' && (i == 0 || text[i-1] == ' ' || text[i-1] == '\t'):
			text = text[:i]
			return strings.TrimSpace(text)
		}
	}
	return strings.TrimSpace(text)
}

func unquote(s string) string {
	s = strings.TrimSpace(s)
	if len(s) > 1 && (s[0] == '"' || s[0] == '\'') && s[len(s)-1] == s[0] {
		return s[1 : len(s)-1]
	}
	return s
}

// child returns the value for a key; an empty one if there is none.
func (n *node) child(keys ...string) *node {
	for _, key := range keys {
		found := &node{}
		for _, k := range n.kids {
			if k.key == key {
				found = k
			}
		}
		n = found
	}
	return n
}

// list returns the items of a list in either notation, or the words of a text.
func (n *node) list() (all []string) {
	if inner, ok := strings.CutPrefix(n.value, "["); ok {
		for w := range strings.SplitSeq(strings.TrimSuffix(inner, "]"), ",") {
			if w = unquote(w); w != "" {
				all = append(all, w)
			}
		}
		return all
	}
	if v := unquote(n.value); v != "" && v != ">" && v != "|" && v != ">-" && v != "|-" {
		all = split(v)
	}
	for _, k := range n.kids {
		if k.key == "" {
			all = append(all, k.value)
		}
	}
	return all
}
