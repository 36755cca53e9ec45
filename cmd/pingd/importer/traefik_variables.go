package importer

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// templateVariable is one of the environment in a file that Traefik reads.
var templateVariable = regexp.MustCompile("\\{\\{-?\\s*env\\s+[\"`](\\w+)[\"`]\\s*-?\\}\\}")

// composeText is what stands for a variable in a text of a compose file, and its value.
type composeText struct{ text, name, value string }

// mark returns the mark for a variable while the settings are translated; see unsetMark.
func (t *traefik) mark(v composeText) string {
	for i, known := range t.marks {
		if known == v {
			return fmt.Sprintf("\ue000%d\ue001", i)
		}
	}
	t.marks = append(t.marks, v)
	return fmt.Sprintf("\ue000%d\ue001", len(t.marks)-1)
}

// replaced returns a text with something else for each mark.
func (t *traefik) replaced(text string, with func(composeText) string) string {
	return unsetMark.ReplaceAllStringFunc(text, func(mark string) string {
		i, err := strconv.Atoi(unsetMark.FindStringSubmatch(mark)[1])
		if err != nil || i >= len(t.marks) {
			return ""
		}
		return with(t.marks[i])
	})
}

// known returns a text with the values of its variables, or their names.
func (t *traefik) known(text string) string {
	return t.replaced(text, func(v composeText) string { return cmp.Or(v.value, v.name) })
}

// unknown returns the name of a variable in a text that has no value; empty if there is none.
func (t *traefik) unknown(text string) (name string) {
	t.replaced(text, func(v composeText) string {
		if v.value == "" {
			name = v.name
		}
		return ""
	})
	return name
}

// filled returns a file with the variables of its templates put in.
func (t *traefik) filled(text string) string {
	return templateVariable.ReplaceAllStringFunc(text, func(found string) string {
		name := templateVariable.FindStringSubmatch(found)[1]
		if value := t.with.Env(name); value != "" {
			return value
		}
		return t.mark(composeText{"${" + name + "}", name, ""})
	})
}

// marked returns a text of a compose file with marks in place of its variables.
func (t *traefik) marked(text string, value func(name string) string) string {
	var b strings.Builder
	for text != "" {
		before, rest, ok := strings.Cut(text, "$")
		b.WriteString(before)
		if !ok {
			break
		}
		end := 0
		switch {
		case strings.HasPrefix(rest, "$"):
			b.WriteByte('$')
			text = rest[1:]
			continue
		case strings.HasPrefix(rest, "{"):
			end = closing(rest)
		default:
			for end < len(rest) && (rest[end] == '_' || rest[end] >= '0' && rest[end] <= '9' || rest[end]|0x20 >= 'a' && rest[end]|0x20 <= 'z') {
				end++
			}
		}
		if end == 0 {
			b.WriteByte('$')
			text = rest
			continue
		}
		whole := "$" + rest[:end]
		name := strings.Trim(rest[:end], "{}")
		standard := ""
		if i := strings.IndexAny(name, ":-?+"); i >= 0 {
			if after := strings.TrimPrefix(name[i:], ":"); strings.HasPrefix(after, "-") {
				standard = after[1:]
			}
			name = name[:i]
		}
		if strings.Contains(standard, "$") {
			standard = ""
		}
		b.WriteString(t.mark(composeText{whole, name, cmp.Or(value(name), standard)}))
		text = rest[end:]
	}
	return b.String()
}

// closing returns the end of what a brace at the beginning of a text opens; 0 if it has none.
func closing(text string) int {
	open := 0
	for i, c := range text {
		switch c {
		case '{':
			open++
		case '}':
			if open--; open == 0 {
				return i + 1
			}
		}
	}
	return 0
}
