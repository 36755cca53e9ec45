package importer

import (
	"regexp"
	"slices"
	"strings"
)

// caddyGroup is what a group of a matcher has matched.
var caddyGroup = regexp.MustCompile(`\{(?:http\.regexp|re)\.(?:\w+\.)?(\d)\}`)

// rewritten returns the option for a rewrite; empty if there is none, which is told.
func (c *caddy) rewritten(s *site, full, d directive, block []directive) string {
	if d.is("rewrite") {
		option, why := c.newPath(s, full, d, block)
		if why != "" {
			c.miss(full.place, full.text(), why)
			return ""
		}
		return option
	}
	m, why := moveOf(d)
	if why != "" {
		c.miss(full.place, "rewrite "+strings.Join(d.from(1), " "), why)
		return ""
	}
	return strings.TrimSpace(m.option())
}

// withExpression returns a redirect with the expression of its matcher as its block, if the new address has groups of that.
func (s *site) withExpression(full, d directive) directive {
	if d.is("redir") && caddyGroup.MatchString(d.arg(1)) {
		if expr := s.expression(full.arg(1)); expr != "" {
			d.block = []directive{{place: d.place, words: []string{"path_regexp", strings.ReplaceAll(expr, `\/`, "/")}}}
		}
	}
	return d
}

// expression returns that for the paths of a matcher; empty if it has none.
func (s *site) expression(name string) (expr string) {
	for _, t := range append(slices.Clip(s.matchers[name].block), directive{words: s.matchers[name].from(1)}) {
		if t.is("path_regexp") {
			expr = t.arg(len(t.words) - 1)
		}
	}
	return expr
}

// newPath returns the option for a rewrite of all paths that it is for; why is empty if there is one. full is the line
// with its matcher.
func (c *caddy) newPath(s *site, full, d directive, block []directive) (option, why string) {
	for _, other := range block {
		if slices.Contains(caddyOrder, other.arg(0)) && strings.ContainsAny(other.arg(1)+" ", "/@") && !other.is("redir") && !strings.HasPrefix(other.arg(1), "unix/") && !strings.Contains(other.arg(1), "://") {
			return "", "other lines here are for some paths, of which the new one may be: write it into a handle for these requests"
		}
	}
	expr, to := "^/(.*)$", "/"+strings.TrimPrefix(d.arg(1), "/")
	if caddyGroup.MatchString(to) {
		expr = orDefault(s.expression(full.arg(1)), expr)
	}
	path, query, asks := strings.Cut(to, "?")
	if asks {
		rest := strings.TrimSuffix(strings.TrimSuffix(query, "{query}"), "&")
		if to = path + "?" + rest; rest == "" {
			to = path
		} else if rest == query { // that of the request is left out
			to += "?"
		}
	}
	if strings.HasPrefix(expr, "^/(") {
		to = strings.NewReplacer("/{path}", "/$1", "{path}", "/$1", "/{uri}", "/$1", "{uri}", "/$1", "{http.request.uri.path}", "/$1").Replace(to)
	}
	to = caddyGroup.ReplaceAllString(to, "$$$1")
	m, why := moveOf(directive{words: []string{"rewrite", expr, to, "break"}})
	if strings.Contains(to, "{") {
		why = whyVariables
	}
	return strings.TrimPrefix(m.option(), " "), why
}
