package importer

import (
	"regexp"
	"slices"
	"strings"
)

// exception returns the requests that a condition with negations leaves out: those for "if !A !B"
// are the ones for A or B. ok is false for other conditions.
func (c *conditions) exception(test []string) (left []match, ok bool) {
	if len(test) < 2 {
		return nil, false
	}
	words := slices.Clone(test[1:])
	if test[0] == "if" {
		var positive []string
		for i := 0; i < len(words); i++ {
			name, negated := strings.CutPrefix(words[i], "!")
			if name == "" && i+1 < len(words) { // "! name"
				i++
				name = words[i]
			}
			if !negated {
				return nil, false
			}
			if positive != nil {
				positive = append(positive, "or")
			}
			positive = append(positive, name)
			for name == "{" && i+1 < len(words) && positive[len(positive)-1] != "}" {
				i++
				positive = append(positive, words[i])
			}
		}
		words = positive
	}
	left, why := c.parse(append([]string{"if"}, words...))
	return left, why == "" && len(left) > 0
}

// except puts the exceptions of rules into those that follow them: pingd's routes have no
// negations. A rule for all but A becomes the last one, and the others are for A.
func (h *haproxy) except(rules []rule) []rule {
	for i, r := range rules {
		if r.but == nil {
			continue
		}
		behind := h.except(rules[i+1:])
		all, why := amongExceptions(r.but, behind, func(r *rule) *match { return &r.match }, both)
		if why != "" {
			h.miss(r.place, r.text, why)
			return slices.Concat(rules[:i], behind)
		}
		r.but = nil
		return slices.Concat(rules[:i], all, []rule{r})
	}
	return rules
}

// amongExceptions returns the rules as they are for the requests that a rule before them leaves out. intersect returns
// the matches that fulfil one of a and one of b.
func amongExceptions[R any](but []match, rules []R, matchOf func(*R) *match, intersect func(a, b []match) ([]match, string)) (all []R, why string) {
	for _, r := range rules {
		some, why := intersect(but, []match{*matchOf(&r)})
		if len(all)+len(some) > maxMatches {
			why = tooMany
		}
		if why != "" {
			return nil, why
		}
		for _, m := range some {
			*matchOf(&r) = m
			all = append(all, r)
		}
	}
	return all, ""
}

// variable is one of the environment in a line: $PORT, ${PORT} or ${PORT-80}.
var variable = regexp.MustCompile(`\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(?::?-([^}]*))?\})`)

// variables replaces those of the environment, and leaves out the lines with unknown ones.
func (h *haproxy) variables(all []directive) (known []directive) {
	own := map[string]string{}
	for _, d := range all {
		if d.is("setenv") || d.is("presetenv") {
			own[d.arg(1)] = d.arg(2)
		}
		unknown, text := "", d.text()
		for i, word := range d.words {
			d.words[i] = variable.ReplaceAllStringFunc(word, func(v string) string {
				m := variable.FindStringSubmatch(v)
				name := m[1] + m[2]
				value, set := own[name]
				if !set {
					if value = h.with.Env(name); value == "" {
						value = m[3]
					}
				}
				if value == "" {
					unknown = name
				}
				return value
			})
		}
		if unknown != "" {
			h.miss(d.place, text, "the variable "+unknown+" is not set: "+unknown+"=... pingd import FILE")
			continue
		}
		known = append(known, d)
	}
	return known
}
