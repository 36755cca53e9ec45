package importer

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

// escapePattern keeps characters that mean something in a pattern of paths.
var escapePattern = strings.NewReplacer("%", "%25", " ", "%20", ",", "%2C", "*", "%2A")

// Marks of the beginning and the end while a regular expression is taken apart.
const beginning, ending = "\x01", "\x02"

// ofRegexp returns patterns, in which * stands for any characters, that together are for the same
// paths as a regular expression; nil if there are none.
func ofRegexp(expr string) []string {
	re, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		return nil
	}
	var all []string
	for _, p := range expand(re) {
		p, begins := strings.CutPrefix(p, beginning)
		p, ends := strings.CutSuffix(p, ending)
		if strings.ContainsAny(p, beginning+ending) {
			return nil
		}
		if !begins {
			p = "*" + p
		}
		if !ends {
			p += "*"
		}
		for strings.Contains(p, "**") {
			p = strings.ReplaceAll(p, "**", "*")
		}
		all = append(all, p)
	}
	return slices.DeleteFunc(slices.Clone(all), func(p string) bool {
		return slices.ContainsFunc(all, func(q string) bool {
			beginning, open := strings.CutSuffix(q, "*")
			return p != q && open && !strings.Contains(beginning, "*") && strings.HasPrefix(p, beginning)
		})
	})
}

// expression begins the only pattern of a list that is a regular expression.
const expression = "~"

// ofExpression returns patterns for the paths of a regular expression, or the expression; nil if RE2 does not know it.
func ofExpression(expr string) []string {
	if all := ofRegexp(strings.TrimPrefix(expr, "(?i)")); all != nil {
		return all
	}
	if _, err := regexp.Compile(expr); err != nil {
		return nil
	}
	return []string{expression + strings.ReplaceAll(expr, " ", "%20")}
}

// beginningOf returns what all paths of a regular expression begin with.
func beginningOf(expr string) string {
	re, err := regexp.Compile(strings.TrimPrefix(expr, "^"))
	if err != nil || !strings.HasPrefix(expr, "^") {
		return ""
	}
	text, _ := re.LiteralPrefix()
	return text
}

// expand returns the patterns of a part of a regular expression; nil if it has none.
func expand(re *syntax.Regexp) []string {
	switch re.Op {
	case syntax.OpEmptyMatch:
		return []string{""}
	case syntax.OpLiteral:
		return []string{escapePattern.Replace(string(re.Rune))}
	case syntax.OpCharClass:
		var all []string
		for i := 0; i+1 < len(re.Rune); i += 2 {
			for r := re.Rune[i]; r <= re.Rune[i+1]; r++ {
				if all = append(all, escapePattern.Replace(string(r))); len(all) > maxMatches {
					return nil
				}
			}
		}
		return all
	case syntax.OpBeginText, syntax.OpBeginLine:
		return []string{beginning}
	case syntax.OpEndText, syntax.OpEndLine:
		return []string{ending}
	case syntax.OpStar, syntax.OpPlus:
		// One character or none makes no difference beside others.
		if op := re.Sub[0].Op; op == syntax.OpAnyChar || op == syntax.OpAnyCharNotNL {
			return []string{"*"}
		}
	case syntax.OpCapture:
		return expand(re.Sub[0])
	case syntax.OpQuest:
		if sub := expand(re.Sub[0]); sub != nil {
			return append([]string{""}, sub...)
		}
	case syntax.OpAlternate:
		var all []string
		for _, sub := range re.Sub {
			some := expand(sub)
			if some == nil || len(all)+len(some) > maxMatches {
				return nil
			}
			all = append(all, some...)
		}
		return all
	case syntax.OpConcat:
		return inTurn(re.Sub)
	}
	return nil
}

// inTurn returns the patterns of parts that follow each other.
func inTurn(parts []*syntax.Regexp) []string {
	all := []string{""}
	for _, sub := range parts {
		some := expand(sub)
		if len(all)*len(some) > maxMatches {
			return nil
		}
		var longer []string
		for _, a := range all {
			for _, b := range some {
				longer = append(longer, a+b)
			}
		}
		if all = longer; all == nil {
			return nil
		}
	}
	return all
}
