package importer

import (
	"strconv"
	"strings"
)

// values reads what YAML and TOML have on one line: texts in quotes, lists in brackets and tables in braces.
type values struct {
	place
	text    string // what is left
	between string // what stands between a name and its value in a table
	open    int    // brackets and braces
	cut     bool   // a value goes on behind the end of the text
}

// space skips white space and comments.
func (v *values) space() {
	for v.text != "" {
		switch c := v.text[0]; {
		case c == '\n':
			v.line++
		case c == '#':
			end := strings.IndexByte(v.text, '\n')
			if end < 0 {
				end = len(v.text)
			}
			v.text = v.text[end:]
			continue
		case c != ' ' && c != '\t' && c != '\r':
			return
		}
		v.text = v.text[1:]
	}
}

// value reads one value. Outside of brackets it ends with its line.
func (v *values) value() *entry {
	e := &entry{place: v.place}
	if v.text == "" {
		return e
	}
	switch c := v.text[0]; {
	case (c == '[' || c == '{') && v.open < maxDepth:
		v.text = v.text[1:]
		v.open++
		e.kids = v.members(map[byte]byte{'[': ']', '{': '}'}[c])
		v.open--
	case c == '"' || c == '\'':
		e.value = v.quoted()
	default:
		ends := "\n#"
		if v.open > 0 {
			ends = ",]}\n"
		}
		end := strings.IndexAny(v.text, ends)
		if end < 0 {
			end = len(v.text)
		}
		e.value, v.text = strings.TrimSpace(v.text[:end]), v.text[end:]
	}
	return e
}

// members reads those of a list or table until it ends.
func (v *values) members(end byte) (all []*entry) {
	for v.space(); v.text != "" && v.text[0] != end; v.space() {
		if v.text[0] == ',' || v.text[0] == ']' || v.text[0] == '}' {
			v.text = v.text[1:]
			continue
		}
		key, from := "", v.place
		if end == '}' {
			if key = v.name(); !strings.HasPrefix(v.text, v.between) {
				continue // it has no value
			}
			v.text = v.text[len(v.between):]
			v.space()
		}
		e := v.value()
		e.key, e.place = key, from
		all = append(all, e)
	}
	v.cut = v.cut || v.text == ""
	v.text = v.text[min(1, len(v.text)):]
	return all
}

// name reads one in a table.
func (v *values) name() (key string) {
	if v.text[0] == '"' || v.text[0] == '\'' {
		key = v.quoted()
	} else {
		end := strings.IndexAny(v.text, v.between+",}\n")
		if end < 0 {
			end = len(v.text)
		}
		key, v.text = strings.TrimSpace(v.text[:end]), v.text[end:]
	}
	v.space()
	return key
}

// quoted reads a text in quotes.
func (v *values) quoted() string {
	mark := v.text[:1]
	if long := strings.Repeat(mark, 3); strings.HasPrefix(v.text, long) {
		text, rest, _ := strings.Cut(v.text[3:], long)
		v.line += strings.Count(text, "\n")
		v.text = rest
		return strings.TrimPrefix(text, "\n")
	}
	var b strings.Builder
	i := 1
	for ; i < len(v.text) && v.text[i] != mark[0]; i++ {
		switch c := v.text[i]; {
		case c == '\\' && mark == `"` && i+1 < len(v.text):
			r, _, rest, err := strconv.UnquoteChar(v.text[i:], '"')
			if err != nil { // YAML has more of these than Go
				i++
				b.WriteByte(v.text[i])
				continue
			}
			b.WriteRune(r)
			i = len(v.text) - len(rest) - 1
		case c == '\n':
			v.line++
			b.WriteByte(' ')
			i += len(v.text[i+1:]) - len(strings.TrimLeft(v.text[i+1:], " \t"))
		default:
			b.WriteByte(c)
		}
	}
	v.cut = v.cut || i >= len(v.text)
	v.text = v.text[min(i+1, len(v.text)):]
	if mark == "'" && v.between == ":" && strings.HasPrefix(v.text, "'") { // a quote in YAML
		return b.String() + "'" + v.quoted()
	}
	return b.String()
}
