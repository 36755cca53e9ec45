package importer

import "strings"

// yamlEntries reads the values in a YAML file, whose blocks yamlBlocks finds.
type yamlEntries struct {
	file    string
	lines   []string
	anchors map[string]*entry
	left    int // entries that aliases may add
}

// maxLines bounds those of one value in brackets or quotes.
const maxLines = 1000

func readYAML(file, text string) *entry {
	lines := strings.Split(text, "\n")
	y := &yamlEntries{file: file, lines: lines, anchors: map[string]*entry{}, left: maxEntries}
	return &entry{kids: y.kids(yamlBlocks(lines).kids)}
}

// kids returns the entries of a block.
func (y *yamlEntries) kids(nodes []*node) (all []*entry) {
	for i := 0; i < len(nodes); i++ {
		n := nodes[i]
		line := withoutComment(y.lines[n.from])
		rest, isItem := strings.CutPrefix(line+" ", "- ")
		key, value, isKey := yamlKey(strings.TrimSpace(rest))
		if !isItem && !isKey {
			continue
		}
		e := &entry{place: place{y.file, n.from + 1}}
		if !isItem || !isKey {
			e.key = key
			y.value(e, value, n, n.kids)
			all = append(all, e)
			continue
		}
		// A table whose first name stands behind the dash.
		column := n.indent + len(line) - len(strings.TrimSpace(rest))
		first := &entry{place: e.place, key: key}
		own := 0
		for own < len(n.kids) && (n.kids[own].indent > column || n.kids[own].indent == column && n.kids[own].key == "") {
			own++
		}
		y.value(first, value, n, n.kids[:own])
		e.kids = y.merged(append([]*entry{first}, y.kids(n.kids[own:])...))
		all = append(all, e)
	}
	return y.merged(all)
}

// yamlKey splits "name: value"; isKey is false if text is a value.
func yamlKey(text string) (key, value string, isKey bool) {
	if text == "" || strings.ContainsRune("[{|>&*!", rune(text[0])) {
		return "", text, false
	}
	if text[0] == '"' || text[0] == '\'' {
		v := &values{text: text, between: ":"}
		key := v.quoted()
		if value, ok := strings.CutPrefix(strings.TrimLeft(v.text, " "), ":"); ok {
			return key, strings.TrimSpace(value), true
		}
		return "", text, false
	}
	key, value, isKey = strings.Cut(text+" ", ": ")
	if !isKey {
		return "", text, false
	}
	return strings.TrimSpace(key), strings.TrimSpace(value), true
}

// value gives e what text, the rest of its first line, and the block below say.
func (y *yamlEntries) value(e *entry, text string, n *node, block []*node) {
	anchor := ""
	for text != "" && (text[0] == '&' || text[0] == '!') {
		word, rest, _ := strings.Cut(text, " ")
		if word[0] == '&' {
			anchor = word[1:]
		}
		text = strings.TrimSpace(rest)
	}
	switch {
	case text == "":
		if e.kids = y.kids(block); e.kids == nil {
			e.value = y.folded("", n, block)
		}
	case text[0] == '*':
		if known := y.anchors[text[1:]]; known != nil {
			if c := known.copied(&y.left); c != nil {
				e.value, e.kids = c.value, c.kids
			}
		}
	case text[0] == '|' || text[0] == '>':
		e.value = y.folded(map[bool]string{true: "\n", false: " "}[text[0] == '|'], n, block)
	case strings.ContainsRune(`[{"'`, rune(text[0])):
		v := &values{place: e.place, text: text, between: ":"}
		read := v.value()
		if v.cut { // it goes on in the next lines
			text += "\n" + strings.Join(y.lines[n.from+1:min(len(y.lines), n.from+maxLines)], "\n")
			v = &values{place: e.place, text: text, between: ":"}
			read = v.value()
		}
		e.value, e.kids = read.value, read.kids
	default:
		e.value = strings.TrimSpace(text + " " + y.folded(" ", n, block))
	}
	if anchor != "" {
		y.anchors[anchor] = e
	}
}

// folded returns the lines below the first one as a text.
func (y *yamlEntries) folded(between string, n *node, block []*node) string {
	if len(block) == 0 {
		return ""
	}
	var all []string
	for _, line := range y.lines[n.from+1 : block[len(block)-1].to] {
		if text := strings.TrimSpace(line); text != "" && len(line)-len(strings.TrimLeft(line, " ")) > n.indent {
			all = append(all, text)
		}
	}
	return strings.Join(all, orDefault(between, " "))
}

// merged puts what "<<" names into a table, unless it has that itself.
func (y *yamlEntries) merged(all []*entry) []*entry {
	var own []*entry
	for _, e := range all {
		if e.key != "<<" {
			own = append(own, e)
		}
	}
	table := &entry{kids: own}
	for _, e := range all {
		if e.key != "<<" {
			continue
		}
		for _, k := range e.kids {
			if table.at(k.key) == nil || k.key == "" {
				table.kids = append(table.kids, k)
			}
		}
	}
	return table.kids
}
