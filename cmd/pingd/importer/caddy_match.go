package importer

import (
	"regexp"
	"slices"
	"strings"
)

// withMatcher are directives whose first argument may say for which requests they are, if that
// many arguments follow it.
var withMatcher = map[string]int{
	"handle": 0, "handle_path": 0, "route": 0, "reverse_proxy": 0, "file_server": 0, "php_fastcgi": 0, "header": 0, "request_header": 0, "request_body": 0,
	"respond": 0, "abort": 0, "error": 0, "redir": 1, "root": 1, "encode": 0, "basic_auth": 0, "basicauth": 0, "forward_auth": 0, "rate_limit": 0, "uri": 2, "rewrite": 1, "try_files": 1,
}

// requests are those that a directive is for: some without others.
type requests struct{ some, but []match }

// matcher takes the matcher off a directive, and returns the requests that it is for.
func (c *caddy) matcher(s *site, d directive) (rest directive, q requests, why string) {
	first := d.arg(1)
	after, ok := withMatcher[d.arg(0)]
	if !ok || first == "" || !strings.ContainsRune("/*@", rune(first[0])) || len(d.words)-2 < after || d.is("redir") && len(d.words) == 3 && isStatus(d.arg(2)) {
		return d, requests{some: []match{{}}}, ""
	}
	rest = d
	rest.words = slices.Concat(d.words[:1], d.words[2:])
	if first == "*" || first == "/*" {
		return rest, requests{some: []match{{}}}, ""
	}
	if first[0] == '/' {
		return rest, requests{some: []match{{options: []string{"if-path=" + escapePath(first)}}}}, ""
	}
	named, ok := s.matchers[first]
	if !ok {
		return rest, q, "there is no matcher " + first
	}
	tests := named.block
	if tests == nil {
		tests = []directive{{place: named.place, words: named.from(1)}}
	}
	q.some = []match{{}}
	for _, t := range merged(tests) {
		var alternatives []match
		if t.is("not") {
			if alternatives, why = allTests(slices.Concat([]directive{{place: t.place, words: t.from(1)}}, t.block)); why == "" {
				q.but = append(q.but, alternatives...)
			}
		} else if alternatives, why = caddyTest(t); why == "" {
			q.some, why = both(q.some, alternatives)
		}
		if why != "" {
			return rest, q, why
		}
	}
	return rest, q, ""
}

// merged joins the lists of lines for the same: one entry of any of them must hold.
func merged(tests []directive) (all []directive) {
	for _, t := range tests {
		i := slices.IndexFunc(all, func(d directive) bool { return d.arg(0) == t.arg(0) })
		if i >= 0 && slices.Contains([]string{"path", "host", "method", "remote_ip", "client_ip"}, t.arg(0)) {
			all[i].words = slices.Concat(all[i].words, t.from(1))
		} else {
			all = append(all, t)
		}
	}
	return all
}

// allTests returns the requests that pass all tests.
func allTests(tests []directive) (some []match, why string) {
	some = []match{{}}
	for _, t := range merged(tests) {
		if len(t.words) == 0 {
			continue
		}
		alternatives, why := caddyTest(t)
		if why == "" {
			some, why = both(some, alternatives)
		}
		if why != "" {
			return nil, why
		}
	}
	return some, ""
}

func isStatus(s string) bool {
	return len(s) == 3 && s[0] >= '1' && s[0] <= '5' || s == "permanent" || s == "temporary"
}

// escapePath escapes a path of Caddy, in which * has the meaning of pingd's.
func escapePath(path string) string {
	return strings.ReplaceAll(escapePattern.Replace(path), "%2A", "*")
}

// caddyTest translates a line of a named matcher.
func caddyTest(t directive) (alternatives []match, why string) {
	option := func(o string) ([]match, string) { return []match{{options: []string{o}}}, "" }
	list := strings.Join(t.from(1), ",")
	switch t.arg(0) {
	case "path":
		var paths []string
		for _, p := range t.from(1) {
			paths = append(paths, escapePath(p))
		}
		return option("if-path=" + strings.Join(paths, ","))
	case "path_regexp":
		if paths := ofExpression(t.arg(len(t.words) - 1)); paths != nil {
			return option("if-path=" + strings.Join(paths, ","))
		}
		return nil, whyExpression
	case "method":
		return option("if-method=" + strings.ToUpper(list))
	case "host":
		for _, h := range t.from(1) {
			alternatives = append(alternatives, match{host: strings.ToLower(h)})
		}
		return alternatives, ""
	case "remote_ip", "client_ip":
		return option("if-client=" + strings.ReplaceAll(list, "private_ranges", "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,127.0.0.0/8,fd00::/8,::1"))
	case "header":
		name, text := t.arg(1), t.arg(2)
		if strings.HasPrefix(name, "!") {
			return nil, noNegation
		}
		if text == "" || text == "*" {
			return option("if-header=" + name)
		}
		return option("if-header=" + name + ":" + value(text))
	case "header_regexp":
		if len(t.words) > 2 { // the name of the expression comes first, and may be left out
			return headerMatching(t.arg(len(t.words)-2), t.arg(len(t.words)-1))
		}
	case "not":
		return nil, noNegation
	}
	return nil, "a route can be for some hosts, paths, methods, headers, networks and ports"
}

// inside returns the requests of a block's line: inner ones among the outer.
func inside(outer, inner []match) (all []match, why string) {
	for _, o := range outer {
		for _, i := range inner {
			i.options = slices.DeleteFunc(slices.Clone(i.options), func(s string) bool { return slices.Contains(o.options, s) })
			path, narrower := pathsOf(o), pathsOf(i)
			if path == "" || narrower == "" {
				some, why := both([]match{o}, []match{i})
				if why != "" {
					return nil, why
				}
				all = append(all, some...)
				continue
			}
			paths, ok := commonPaths(path, narrower)
			if !ok {
				return nil, "a route has one list of paths: write those of both conditions into one"
			}
			if paths == nil {
				continue
			}
			i.options = slices.Clone(i.options)
			for at, option := range i.options {
				if strings.HasPrefix(option, "if-path=") {
					i.options[at] = "if-path=" + strings.Join(paths, ",")
				}
			}
			rest := match{o.host, slices.DeleteFunc(slices.Clone(o.options), func(s string) bool { return strings.HasPrefix(s, "if-path=") })}
			some, why := both([]match{rest}, []match{i})
			if why != "" {
				return nil, why
			}
			all = append(all, some...)
		}
	}
	if len(all) > maxMatches {
		return nil, tooMany
	}
	return all, ""
}

// pathsOf returns the list of paths that a match is for; empty for all.
func pathsOf(m match) string {
	for _, o := range m.options {
		if list, ok := strings.CutPrefix(o, "if-path="); ok {
			return list
		}
	}
	return ""
}

// onlyPath returns the path of a match for a single one, without a * at its end.
func onlyPath(some []match) string {
	if len(some) != 1 || strings.Contains(pathsOf(some[0]), ",") || strings.HasPrefix(pathsOf(some[0]), expression) {
		return ""
	}
	return strings.TrimSuffix(pathsOf(some[0]), "*")
}

// below returns matches whose paths are what is left behind a directory.
func below(dir string, some []match) (all []match) {
	for _, m := range some {
		m.options = slices.Clone(m.options)
		for i, o := range m.options {
			if list, ok := strings.CutPrefix(o, "if-path="); ok {
				dir = strings.TrimSuffix(dir, "/")
				if expr, ok := strings.CutPrefix(list, expression+"^"); ok {
					m.options[i] = "if-path=" + expression + "^" + regexp.QuoteMeta(dir) + expr
					continue
				}
				list = strings.ReplaceAll(","+list, ",/", ","+dir+"/")
				m.options[i] = "if-path=" + list[1:]
			}
		}
		all = append(all, m)
	}
	return all
}
