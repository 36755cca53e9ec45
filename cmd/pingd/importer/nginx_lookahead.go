package importer

import (
	"regexp"
	"slices"
	"strings"
)

// lookahead matches an expression whose end is for everything except some texts, such as /\.(?!well-known).
var lookahead = regexp.MustCompile(`^(.*)\(\?!((?:[\w/|-]|\\[/.-])+)\)(?:\.\*\$?)?$`)

// withoutLookahead returns an expression for the same paths that RE2 knows; one that it cannot replace stays.
func withoutLookahead(expr string) string {
	m := lookahead.FindStringSubmatch(expr)
	if m == nil {
		return expr
	}
	texts := strings.Split(strings.ReplaceAll(m[2], `\`, ""), "|")
	if slices.Contains(texts, "") {
		return expr
	}
	return m[1] + otherThan(texts)
}

// otherThan returns an expression for the first letters of everything that begins with none of the texts.
func otherThan(texts []string) string {
	slices.Sort(texts)
	letters, behind := "", ""
	for len(texts) > 0 {
		first := texts[0][:1]
		var rest []string
		for len(texts) > 0 && texts[0][:1] == first {
			rest, texts = append(rest, texts[0][1:]), texts[1:]
		}
		letters += strings.ReplaceAll(first, "-", `\-`)
		if rest[0] != "" { // else all that follows is excluded
			behind += "|" + regexp.QuoteMeta(first) + otherThan(rest)
		}
	}
	return "(?:$|[^" + letters + "]" + behind + ")"
}
