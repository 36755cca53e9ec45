package importer

import (
	"regexp"
	"slices"
	"strings"
)

// condition is the rule of a router: one test, or two conditions and what joins them.
type condition struct {
	op          byte // '&', '|' or '!'; 0 for a test
	left, right *condition
	name        string
	args        []string
}

const whyRule = "it is no rule such as Host(`shop.example.org`) && PathPrefix(`/api`)"

// ruleText is what is left of a rule.
type ruleText struct {
	text   string
	depth  int
	broken bool
}

func parseRule(text string) *condition {
	r := &ruleText{text: text}
	c := r.any()
	if r.next(""); r.broken || r.text != "" {
		return nil
	}
	return c
}

// next skips white space, and then what, if that follows.
func (r *ruleText) next(what string) bool {
	r.text = strings.TrimSpace(r.text)
	rest, ok := strings.CutPrefix(r.text, what)
	if ok {
		r.text = rest
	}
	return ok
}

func (r *ruleText) any() *condition {
	c := r.both()
	for !r.broken && r.next("||") {
		c = &condition{op: '|', left: c, right: r.both()}
	}
	return c
}

func (r *ruleText) both() *condition {
	c := r.one()
	for !r.broken && r.next("&&") {
		c = &condition{op: '&', left: c, right: r.one()}
	}
	return c
}

func (r *ruleText) one() *condition {
	if r.depth++; r.depth > maxDepth {
		r.broken = true
	}
	defer func() { r.depth-- }()
	switch {
	case r.broken:
		return nil
	case r.next("!"):
		return &condition{op: '!', left: r.one()}
	case r.next("("):
		c := r.any()
		r.broken = r.broken || !r.next(")")
		return c
	}
	name, rest, ok := strings.Cut(r.text, "(")
	c := &condition{name: strings.ToLower(strings.TrimSpace(name))}
	r.text = rest
	for r.broken = !ok; !r.broken && !r.next(")"); r.next(",") {
		if r.text == "" || !strings.ContainsRune("`\"'", rune(r.text[0])) {
			r.broken = true
			break
		}
		quote := r.text[:1]
		arg, rest, ok := strings.Cut(r.text[1:], quote)
		if quote == `"` {
			v := &values{text: r.text}
			arg, rest, ok = v.quoted(), v.text, !v.cut
		}
		r.broken = !ok
		c.args, r.text = append(c.args, strings.TrimSpace(arg)), rest
	}
	return c
}

// requests returns those that a condition holds for; any of them.
func (c *condition) requests(negated bool) (all []requests, why string) {
	switch {
	case c.op == '!':
		return c.left.requests(!negated)
	case c.op == 0:
		some, why := c.test()
		if negated {
			return []requests{{some: []match{{}}, but: some}}, why
		}
		return []requests{{some: some}}, why
	}
	left, why := c.left.requests(negated)
	if why != "" {
		return nil, why
	}
	right, why := c.right.requests(negated)
	if why != "" {
		return nil, why
	}
	if (c.op == '|') != negated {
		return alternatives(append(left, right...)), ""
	}
	for _, l := range left {
		for _, r := range right {
			some, why := inside(l.some, r.some)
			if why != "" || len(all) > maxMatches {
				return nil, orDefault(why, tooMany)
			}
			if some != nil {
				all = append(all, requests{some, withLists(slices.Concat(l.but, r.but))})
			}
		}
	}
	return all, ""
}

// alternatives joins those without exceptions.
func alternatives(all []requests) (joined []requests) {
	var plain []match
	for _, q := range all {
		if q.but != nil {
			joined = append(joined, q)
		} else {
			plain = append(plain, q.some...)
		}
	}
	if plain != nil {
		joined = append(joined, requests{some: withLists(plain)})
	}
	return joined
}

// withLists joins matches that differ in their paths alone.
func withLists(all []match) (joined []match) {
	for _, m := range all {
		i := slices.IndexFunc(joined, func(p match) bool { return joinPaths(p, m) != nil })
		if i < 0 {
			joined = append(joined, m)
		} else {
			joined[i] = *joinPaths(joined[i], m)
		}
	}
	return joined
}

// joinPaths returns one match for both, if they differ in their paths alone.
func joinPaths(a, b match) *match {
	x, y := pathsOf(a), pathsOf(b)
	if a.host != b.host || x == "" || y == "" || strings.HasPrefix(x, expression) || strings.HasPrefix(y, expression) {
		return nil
	}
	isPath := func(o string) bool { return strings.HasPrefix(o, "if-path=") }
	rest := slices.DeleteFunc(slices.Clone(a.options), isPath)
	if !slices.Equal(rest, slices.DeleteFunc(slices.Clone(b.options), isPath)) {
		return nil
	}
	if x != y {
		x += "," + y
	}
	return &match{a.host, append([]string{"if-path=" + x}, rest...)}
}

// test translates one test, any of whose values may hold.
func (c *condition) test() ([]match, string) {
	option := func(o string) ([]match, string) { return []match{{options: []string{o}}}, "" }
	if len(c.args) == 0 {
		return nil, whyRule
	}
	list := strings.Join(c.args, ",")
	switch c.name {
	case "host", "hostheader":
		return namedHosts(c.args), ""
	case "hostregexp":
		return matchingHosts(c.args)
	case "path", "pathprefix", "pathregexp":
		return c.paths()
	case "method":
		return option("if-method=" + strings.ToUpper(list))
	case "clientip":
		return option("if-client=" + list)
	case "header", "headers", "headerregexp", "headersregexp":
		if len(c.args) != 2 {
			return nil, whyRule
		}
		if strings.HasSuffix(c.name, "regexp") {
			return headerMatching(c.args[0], c.args[1])
		}
		return option("if-header=" + c.args[0] + ":" + escapePattern.Replace(c.args[1]))
	}
	return nil, "a route can be for some hosts, paths, methods, headers, networks and ports"
}

// anyCase finds an expression that ignores the case of letters, which patterns do not.
var anyCase = regexp.MustCompile(`\(\?\w*i`)

// headerMatching returns matches for a header whose value matches a regular expression.
func headerMatching(name, expr string) (all []match, why string) {
	values := ofRegexp(expr)
	if values == nil || anyCase.MatchString(expr) {
		if _, err := regexp.Compile(expr); err != nil {
			return nil, whyExpression
		}
		return []match{{options: []string{"if-header=" + name + "~" + value(expr)}}}, ""
	}
	for _, v := range values {
		all = append(all, match{options: []string{"if-header=" + name + ":" + v}})
	}
	return all, ""
}

func namedHosts(names []string) (all []match) {
	for _, name := range names {
		if name = strings.ToLower(strings.TrimSuffix(name, ".")); name == "*" {
			name = ""
		}
		all = append(all, match{host: name})
	}
	return all
}

// group is a part such as {name:[a-z]+} in a rule of Traefik 2, in which the rest is plain text.
var group = regexp.MustCompile(`\{[A-Za-z_]\w*(?::((?:[^{}]|\{[^{}]*\})*))?\}`)

// oldExpression returns a regular expression for such a text; ok is false if it has no group.
func oldExpression(text, any string) (expr string, ok bool) {
	end := 0
	for _, m := range group.FindAllStringSubmatchIndex(text, -1) {
		part := any
		if m[2] >= 0 {
			part = text[m[2]:m[3]]
		}
		expr += regexp.QuoteMeta(text[end:m[0]]) + "(?:" + part + ")"
		end = m[1]
	}
	return expr + regexp.QuoteMeta(text[end:]), end > 0
}

// letters are classes of characters that stand for any part of a name.
var letters = regexp.MustCompile(`(\[[^\]]*\]|\\w)(\+|\*|\{[\d,]+\})`)

// matchingHosts returns matches for names by regular expressions.
func matchingHosts(exprs []string) (all []match, why string) {
	for _, e := range exprs {
		if expr, ok := oldExpression(e, `[^.]+`); ok || !strings.ContainsAny(e, `\^$*+(|`) {
			e = "^" + expr + "$"
		}
		patterns := ofRegexp(letters.ReplaceAllString(e, ".+"))
		if patterns == nil {
			return nil, "names are example.org, *.example.org, or with if-header=Host:app.* any that fit"
		}
		for _, p := range patterns {
			suffix, wild := strings.CutPrefix(p, "*.")
			switch {
			case p == "*":
				all = append(all, match{})
			case !strings.Contains(p, "*"), wild && !strings.Contains(suffix, "*") && strings.Contains(suffix, "."):
				all = append(all, match{host: strings.ToLower(p)})
			default:
				all = append(all, match{options: []string{"if-header=Host:" + strings.ToLower(p)}})
			}
		}
	}
	return all, ""
}

// paths translates the tests of a path.
func (c *condition) paths() ([]match, string) {
	var patterns []string
	for _, p := range c.args {
		old, isOld := oldExpression(p, `[^/]+`)
		switch {
		case c.name == "pathregexp" || isOld:
			if isOld && c.name != "pathregexp" {
				p = "^" + old + map[bool]string{true: "$", false: ""}[c.name == "path"]
			}
			some := ofExpression(p)
			if some == nil || strings.HasPrefix(some[0], expression) && len(c.args) > 1 {
				return nil, whyExpression
			}
			patterns = append(patterns, some...)
		case !strings.HasPrefix(p, "/"):
			return nil, whyRule
		case c.name == "pathprefix" && p == "/":
			return []match{{}}, ""
		case c.name == "pathprefix":
			patterns = append(patterns, escapePattern.Replace(p)+"*")
		default:
			patterns = append(patterns, escapePattern.Replace(p))
		}
	}
	return []match{{options: []string{"if-path=" + strings.Join(patterns, ",")}}}, ""
}
