package importer

import (
	"regexp"
	"slices"
	"strings"
)

// condition returns the options of routes that together are for the requests that an "if" of nginx is for or, if negated,
// for all others; ok is false if there are none, or if the block does more than answer and change headers.
func (n *nginx) condition(s *virtual, d directive) (some []string, negated, ok bool) {
	for _, inner := range d.block {
		if !slices.Contains([]string{"return", "rewrite", "add_header", "expires", "access_log", "proxy_pass", "grpc_pass"}, inner.words[0]) {
			return nil, false, false
		}
	}
	test := testOf(d)
	constant := len(test) > 0 && !strings.Contains(test[0], "$")
	switch {
	case len(test) == 1 && constant:
		return nil, test[0] != "" && test[0] != "0", true
	case len(test) == 1 && strings.HasPrefix(test[0], "$http_"):
		return []string{" if-header=" + headerOf(test[0])}, false, true
	case len(test) != 3:
		return nil, false, false
	case constant && (test[1] == "=" || test[1] == "!="):
		return nil, (test[0] == test[2]) == (test[1] == "="), true
	}
	how, not := strings.CutPrefix(test[1], "!")
	some, negated, ok = n.test(s, test[0], how, test[2])
	return some, negated != not, ok
}

// test translates a comparison of a variable as condition does.
func (n *nginx) test(s *virtual, what, how, v string) (some []string, negated, ok bool) {
	header := strings.HasPrefix(what, "$http_") || what == "$host"
	var values []string
	switch how {
	case "=":
		values = []string{escapePattern.Replace(v)}
	case "~", "~*":
		if values = ofRegexp(v); header && (len(values) != 1 || how == "~*") {
			if what == "$host" { // has neither capitals nor a port
				return headerExpression("host", true, strings.TrimSuffix(v, "$")+map[bool]string{true: `(:\d+)?$`}[strings.HasSuffix(v, "$")])
			}
			return headerExpression(headerOf(what), how == "~*", v)
		}
	}
	switch {
	case values == nil || strings.Contains(v, "$") && how == "=":
	case header && v == "":
		return []string{" if-header=" + headerOf(what)}, true, true
	case v == "":
	case what == "$request_method":
		for i := range values {
			values[i] = strings.Trim(values[i], "*")
		}
		return []string{" if-method=" + strings.Join(values, ",")}, false, true
	case what == "$request_uri" || what == "$uri" || what == "$document_uri":
		return []string{" if-path=" + strings.Join(values, ",")}, false, true
	case what == "$scheme":
		ports := map[string][]string{"http": s.plain, "https": s.tls}[v]
		return []string{" if-listener=" + strings.Join(ports, ",")}, false, len(ports) > 0
	case what == "$remote_addr" && how == "=":
		return []string{" if-client=" + v}, false, true
	case header:
		for _, p := range values {
			some = append(some, " if-header="+headerOf(what)+":"+p)
		}
		return some, false, true
	}
	return nil, false, false
}

// headerExpression returns the condition for a header that matches a regular expression; ok is false if RE2 does not know it.
func headerExpression(name string, anyCase bool, expr string) (some []string, negated, ok bool) {
	if anyCase {
		expr = "(?i)" + expr
	}
	_, err := regexp.Compile(expr)
	return []string{" if-header=" + name + "~" + value(expr)}, false, err == nil
}

// headerOf returns the name of the header that a variable such as $http_user_agent holds.
func headerOf(variable string) string {
	return strings.ReplaceAll(strings.TrimPrefix(strings.TrimPrefix(variable, "$"), "http_"), "_", "-")
}

// answersFirst takes the conditions from a server with which it answers before it looks for a location.
func (n *nginx) answersFirst(s *virtual) (first, rest *virtual) {
	answers := func(d directive) bool {
		_, negated, ok := n.condition(s, d)
		return last(d.block, "return").words != nil && (ok && !negated || len(n.mapsIn(d)) > 0)
	}
	i := slices.IndexFunc(s.ifs, func(d directive) bool { return !answers(d) })
	if i < 0 {
		i = len(s.ifs)
	}
	before, after := *s, *s
	before.ifs, after.ifs = s.ifs[:i], s.ifs[i:]
	return &before, &after
}

// decided reports whether a location answers by an "if" that always holds.
func (n *nginx) decided(s *virtual, l location) bool {
	for _, d := range slices.Concat(s.ifs, l.block) {
		if !d.is("if") {
			continue
		}
		if some, negated, ok := n.condition(s, d); !ok || len(some) > 0 || negated {
			return ok && len(some) == 0
		}
	}
	return false
}

// branches writes a route for each "if" of a server and of its location, in front of that of the location.
// It returns the location without them; ok is false if no request is left for it.
func (n *nginx) branches(s *virtual, host, path string, l location, conditions string) (left location, ok bool) {
	var rest []directive
	all := slices.Concat(s.ifs, l.block)
	plain := &virtual{directive: s.directive, outer: s.outer, plain: s.plain, tls: s.tls}
	for i, d := range all {
		from := l
		if i < len(s.ifs) && last(d.block, "return").words != nil { // before a location is looked for
			from.block = nil
		}
		var some []string
		negated, ok := false, false
		if d.is("if") {
			some, negated, ok = n.condition(s, d)
		}
		moves := !slices.ContainsFunc(d.block, func(inner directive) bool { return !inner.is("rewrite") }) // the others go on
		for j, o := range some {
			both, possible, merged := alsoFor(conditions, o)
			if ok = ok && merged; possible {
				some[j] = both
			} else {
				some[j] = ""
			}
		}
		if !ok || negated && moves {
			rest = append(rest, d)
			continue
		}
		some = slices.DeleteFunc(some, func(o string) bool { return o == "" })
		if negated { // what the "if" is not for comes first
			others := l
			others.block = slices.Concat(rest, all[i+1:])
			for _, o := range some {
				n.route(plain, host, path, others, o)
			}
			n.route(plain, host, path, from.branch(d), conditions)
			return l, false
		}
		for _, o := range some {
			if moves {
				n.moves(s, host, path, location{directive: directive{place: d.place, block: d.block}, path: path}, o)
			} else {
				n.route(plain, host, path, from.branch(d), o)
			}
		}
	}
	l.block = rest
	return l, true
}

// branch returns the location as it is for the requests of an "if" in it.
func (l location) branch(d directive) location {
	branch := l
	branch.first = false
	branch.block = slices.Clone(d.block)
	for _, outer := range l.block { // its headers replace those around it
		passes := outer.is("proxy_pass") || outer.is("grpc_pass")
		if passes && isProxied(d.block) {
			continue
		}
		if !outer.is("if") && !outer.is("return") && (!outer.is("add_header") || last(d.block, "add_header").words == nil) {
			branch.block = append(branch.block, outer)
		}
	}
	return branch
}
