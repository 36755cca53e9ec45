package importer

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// match is a condition in pingd's notation: a host, "" for any, and options of a route that must
// all hold.
type match struct {
	host    string
	options []string
}

// conditions parses those of a frontend.
type conditions struct {
	acls      map[string][]directive
	listeners []listener
	period    float64 // of its stick table, in seconds
	// list returns the lines of a file of values, nil if it is not here. It is nil for a backend.
	list func(name string) []string
}

// ports returns those of some listeners.
func (c *conditions) ports(some func(listener) bool) (ports []string) {
	for _, l := range c.listeners {
		if some(l) && l.port != "" && !slices.Contains(ports, l.port) {
			ports = append(ports, l.port)
		}
	}
	return ports
}

// maxMatches bounds the routes of one condition.
const maxMatches = 64

// list returns the lines of a file of values without comments, nil if it is not here.
func (h *haproxy) list(name string) (values []string) {
	for _, text := range h.with.Include(name) {
		for line := range strings.SplitSeq(text, "\n") {
			if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
				values = append(values, line)
			}
		}
	}
	return values
}

// mapped translates a use_backend whose name stands in a map, such as
// %[req.hdr(host),lower,map(hosts.map,rest)]: a rule for each line of it.
func (h *haproxy) mapped(d directive, c *conditions, rules []rule) []rule {
	what, rest, ok := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(d.arg(1), "%["), "]"), ",map")
	how, args, ok2 := strings.Cut(strings.TrimSuffix(rest, ")"), "(")
	file, standard, _ := strings.Cut(args, ",")
	lines := h.list(file)
	if !ok || !ok2 || len(d.words) > 2 || lines == nil {
		h.miss(d.place, d.text(), "a route for each host or path names its servers: shop.example.org/=10.0.0.5:8000; a map that is here is translated")
		return rules
	}
	what, _, _ = strings.Cut(what, ",") // lower, field and the like
	add := func(test []string, to string) {
		b := h.backends[to]
		matches, why := c.parse(test)
		if b == nil && why == "" {
			why = noBackend
		}
		if why != "" {
			h.miss(d.place, strings.Join(test, " ")+" "+to, why)
		} else if rest := h.serve(b); rest != "" {
			rules = h.addRules(rules, d, c, test, matches, why, rest)
		}
	}
	for _, line := range lines {
		if words := strings.Fields(line); len(words) > 1 {
			add([]string{"if", "{", what, "-m", cmp.Or(strings.Trim(how, "_"), "str"), words[0], "}"}, words[1])
		}
	}
	if standard != "" {
		add(nil, standard)
	}
	return rules
}

const tooMany = "it would need too many routes"

const noNegation = "conditions of a route cannot be negated: give the requests that are meant a route, and the others the one behind it"

// parse returns the matches, any of which fulfils a condition "if A B or C". why is empty if it
// can be translated.
func (c *conditions) parse(test []string) (any []match, why string) {
	if len(test) == 0 {
		return []match{{}}, ""
	}
	all := []match{{}}
	words := test[1:]
	for i := 0; i < len(words); i++ {
		w := words[i]
		if w == "or" || w == "||" {
			any, all = append(any, all...), []match{{}}
			continue
		}
		name, negated := strings.CutPrefix(w, "!")
		if name == "" && i+1 < len(words) { // "! name"
			i++
			name = words[i]
		}
		negated = negated != (test[0] == "unless")
		if test[0] == "unless" && len(words) > 1 && name != "{" {
			return nil, noNegation
		}
		var tests [][]string
		if name == "{" {
			end := slices.Index(words[i:], "}")
			if end < 2 {
				return nil, "the condition is not complete"
			}
			tests = [][]string{words[i+1 : i+end]}
			i += end
		} else {
			for _, acl := range c.acls[name] {
				tests = append(tests, acl.from(2))
			}
			if tests == nil {
				tests = [][]string{{name}}
			}
		}
		var alternatives []match
		for _, t := range tests {
			m, why := c.test(t, negated)
			if why != "" {
				return nil, why
			}
			alternatives = append(alternatives, m...)
		}
		if all, why = both(all, alternatives); why != "" {
			return nil, why
		}
	}
	return append(any, all...), ""
}

// both returns the matches that fulfil one of a and one of b.
func both(a, b []match) (all []match, why string) {
	if len(a)*len(b) > maxMatches {
		return nil, tooMany
	}
	for _, x := range a {
		for _, y := range b {
			host := x.host
			if covers(x.host, y.host) {
				host = y.host
			} else if x.host != y.host && !covers(y.host, x.host) {
				continue
			}
			for _, o := range y.options {
				key, _, _ := strings.Cut(o, "=")
				if key != "if-header" && slices.ContainsFunc(x.options, func(p string) bool { return strings.HasPrefix(p, key+"=") }) {
					return nil, "a route has one list for each kind of condition, of which one entry must hold"
				}
			}
			all = append(all, match{host, slices.Concat(x.options, y.options)})
		}
	}
	return all, ""
}

// methods are ACLs that HAProxy defines.
var methods = map[string]string{"METH_GET": "GET,HEAD", "METH_HEAD": "HEAD", "METH_POST": "POST", "METH_PUT": "PUT", "METH_DELETE": "DELETE", "METH_OPTIONS": "OPTIONS", "METH_TRACE": "TRACE", "METH_CONNECT": "CONNECT"}

// values returns how a test compares, and with what.
func (c *conditions) values(words []string) (how string, values []string, why string) {
	for i := 0; i < len(words); i++ {
		switch words[i] {
		case "-i", "--", "-n", "-u", "eq":
		case "-m":
			if i++; i < len(words) {
				how = words[i]
			}
		case "-f":
			var lines []string
			if i++; i < len(words) && c.list != nil {
				lines = c.list(words[i])
			}
			if lines == nil {
				return "", nil, "its file of values is not here"
			}
			values = append(values, lines...)
		case "-M":
			return "", nil, "a route has its values itself"
		default:
			values = append(values, words[i])
		}
	}
	return how, values, ""
}

// test translates one test: what is looked at, how, and the values.
func (c *conditions) test(t []string, negated bool) ([]match, string) {
	if len(t) == 0 {
		return nil, "the condition is not complete"
	}
	what := strings.TrimPrefix(strings.TrimPrefix(t[0], "req."), "f")
	how, values, why := c.values(t[1:])
	if why != "" {
		return nil, why
	}
	option := func(o string) ([]match, string) { return []match{{options: []string{o}}}, "" }
	if what == "ssl_c" || what == "ssl_fc" {
		ports := c.ports(func(l listener) bool { return l.tls != negated })
		if len(ports) == 0 {
			return nil, ""
		}
		return option("if-listener=" + strings.Join(ports, ","))
	}
	if negated {
		return nil, noNegation
	}
	switch {
	case what == "TRUE" || what == "always_true":
		return []match{{}}, ""
	case methods[what] != "":
		return option("if-method=" + methods[what])
	case what == "LOCALHOST":
		return option("if-client=127.0.0.0/8,::1")
	case len(values) == 0 && how != "found":
		return nil, "a route can be for some hosts, paths, methods, headers, networks and ports"
	case what == "ssl_sni" || what == "req_ssl_sni" || what == "ssl_c_sni":
		if all := hosts(how, values); all != nil {
			return all, ""
		}
		return nil, "names in TLS are shop.example.org or *.example.org"
	case what == "method":
		return option("if-method=" + strings.Join(values, ","))
	case what == "src":
		return option("if-client=" + strings.Join(values, ","))
	case what == "dst_port":
		return option("if-listener=" + strings.Join(values, ","))
	}
	return field(what, how, values, slices.Contains(t, "-i"))
}

// field translates a test of a path or a header.
func field(what, how string, values []string, anyCase bool) ([]match, string) {
	name, header := "", false
	for _, prefix := range []string{"hdr", "path", "url"} {
		rest, ok := strings.CutPrefix(what, prefix)
		if !ok {
			continue
		}
		if i := strings.IndexByte(rest, '('); i >= 0 {
			name, _, _ = strings.Cut(strings.TrimSuffix(rest[i+1:], ")"), ",")
			rest = rest[:i]
		}
		if rest != "" {
			how = strings.TrimPrefix(rest, "_")
		}
		header = prefix == "hdr"
		what = prefix
	}
	if !header && what != "path" && what != "url" || header && name == "" {
		return nil, "a route can be for some hosts, paths, methods, headers, networks and ports"
	}
	if header && strings.EqualFold(name, "host") {
		if all := hosts(how, values); all != nil {
			return all, ""
		}
	}
	if header && (anyCase || how == "reg") && how != "found" {
		return headerMatches(name, how, values, anyCase)
	}
	var patterns []string
	if how == "reg" && !header {
		expr := strings.Join(values, "|")
		if patterns = ofExpression(expr); patterns == nil {
			return nil, whyExpression
		}
		return []match{{options: []string{"if-path=" + strings.Join(patterns, ",")}}}, ""
	}
	for _, v := range values {
		p := wildcards(how, v)
		if p == nil {
			return nil, "in a condition * stands for any characters; there are no regular expressions"
		}
		patterns = append(patterns, p...)
	}
	if !header {
		return []match{{options: []string{"if-path=" + strings.Join(patterns, ",")}}}, ""
	}
	if how == "found" {
		return []match{{options: []string{"if-header=" + name}}}, ""
	}
	var all []match
	for _, p := range patterns {
		all = append(all, match{options: []string{"if-header=" + name + ":" + p}})
	}
	return all, ""
}

// headerMatches returns the match for a header whose value is tested by a regular expression, or in any case of letters.
func headerMatches(name, how string, values []string, anyCase bool) ([]match, string) {
	form := map[string]string{"": "^%s$", "str": "^%s$", "beg": "^%s", "end": "%s$", "sub": "%s", "reg": "%s"}[how]
	var all []string
	for _, v := range values {
		if how != "reg" {
			v = regexp.QuoteMeta(v)
		}
		all = append(all, strings.Replace(form, "%s", v, 1))
	}
	expr := strings.Join(all, "|")
	if anyCase {
		expr = "(?i)" + expr
	}
	if _, err := regexp.Compile(expr); err != nil || form == "" {
		return nil, whyExpression
	}
	return []match{{options: []string{"if-header=" + name + "~" + value(expr)}}}, ""
}

// hosts returns a match for each host name; nil if a route's pattern cannot say it.
func hosts(how string, values []string) (all []match) {
	for _, v := range values {
		v, _, _ = strings.Cut(strings.ToLower(v), ":")
		switch {
		case (how == "" || how == "str") && v != "":
			all = append(all, match{host: v})
		case how == "end" && strings.HasPrefix(v, ".") && strings.Count(v, ".") > 1:
			all = append(all, match{host: "*" + v})
		case (how == "dom" || how == "end") && strings.Count(v, ".") > 0 && v[0] != '.':
			all = append(all, match{host: v}, match{host: "*." + v})
		default:
			return nil
		}
	}
	return all
}

// wildcards returns patterns in which * stands for any characters; nil if there are none for
// the value.
func wildcards(how, v string) []string {
	plain := escapePattern.Replace(v)
	switch how {
	case "", "str":
		return []string{plain}
	case "beg":
		return []string{plain + "*"}
	case "end":
		return []string{"*" + plain}
	case "sub":
		return []string{"*" + plain + "*"}
	case "dir":
		dir := "/" + strings.Trim(plain, "/")
		return []string{"*" + dir, "*" + dir + "/*"}
	case "reg":
		return ofRegexp(v)
	}
	return nil
}
