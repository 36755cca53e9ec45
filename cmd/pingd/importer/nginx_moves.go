package importer

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// move is a rewrite as a route has it.
type move struct {
	expr, to string // a regular expression and the new path
	status   string // of a redirect; empty: the request goes on
	origin   string // scheme and host of a redirect; empty: those of the request
}

// option returns the option of a route.
func (m move) option() string { return " rewrite=" + m.expr + ":" + m.to }

const (
	whyExpression = "regular expressions have no lookaheads and no references back (RE2): write it without, as rewrite=^/old/(.*)$:/new/$1 of a route"
	whyVariables  = "rewrite=^/old/(.*)$:/new/$1 of a route has the groups of the expression, and no variables"
)

// sameAddress are beginnings of an address that mean the one of the request.
var sameAddress = regexp.MustCompile(`^\$scheme://(\$host|\$http_host|\$server_name)(:\$server_port)?/`)

// moveOf translates a rewrite; why is empty if it can be.
func moveOf(d directive) (m move, why string) {
	m.expr, m.to = strings.ReplaceAll(d.arg(1), " ", "%20"), d.arg(2)
	m.status = map[string]string{"permanent": "301", "redirect": "302"}[d.arg(3)]
	m.to = sameAddress.ReplaceAllString(m.to, "/")
	if scheme, rest, ok := strings.Cut(m.to, "://"); ok {
		host, path, _ := strings.Cut(rest, "/")
		m.origin, m.to = scheme+"://"+host, "/"+path
		if m.status == "" {
			m.status = "302"
		}
	}
	for _, own := range []string{"$is_args$args", "?$args", "?$query_string"} { // the visitor's query follows by itself
		if to, ok := strings.CutSuffix(strings.TrimSuffix(m.to, "?"), own); ok {
			m.to = to
		}
	}
	if strings.TrimSuffix(m.expr, "/") == "^" || m.expr == ".*" {
		m.expr = "^(.*)$"
		m.to = strings.NewReplacer("$request_uri", "$1", "$uri", "$1").Replace(m.to)
	}
	if strings.HasPrefix(m.to, "$1") { // the new path begins with a group, which must have the slash before it
		slash := strings.Replace(m.expr, "(/", "/(", 1)
		if open := strings.IndexByte(m.expr, '('); slash == m.expr || strings.IndexByte(slash, '(') != open+1 {
			slash = strings.Replace(m.expr, "(.", "/?(.", 1)
		}
		m.expr, m.to = slash, "/"+m.to
	}
	re, err := regexp.Compile(m.expr)
	if err != nil {
		return m, whyExpression
	}
	for i, name := range re.SubexpNames() {
		if name != "" {
			m.to = strings.ReplaceAll(m.to, "$"+name, "${"+strconv.Itoa(i)+"}")
		}
	}
	if !strings.HasPrefix(m.to, "/") || nginxVariable.MatchString(groupReference.ReplaceAllString(m.to, "")) || strings.Contains(m.origin, "$") {
		return m, whyVariables
	}
	return m, ""
}

// groupReference is what a group has matched.
var groupReference = regexp.MustCompile(`\$\d|\$\{\d+\}`)

// asLocations replaces the rewrites of a server, which come before its locations, by locations for the same paths.
func asLocations(server []directive) (all []directive) {
	var first []directive
	for _, d := range server {
		if d.is("rewrite") {
			first = append(first, directive{place: d.place, words: []string{"location", "~", d.arg(1)}, block: []directive{d}})
		} else {
			all = append(all, d)
		}
	}
	return append(first, all...)
}

// moves translates the rewrites of a location. Those that lead elsewhere have a route in front of its own, options are for
// the others.
func (n *nginx) moves(s *virtual, host, path string, l location, conditions string) (rest location, options string) {
	rest = l
	rest.block = slices.DeleteFunc(slices.Clone(l.block), func(d directive) bool { return d.is("rewrite") })
	for _, d := range l.block {
		if !d.is("rewrite") {
			continue
		}
		m, why := moveOf(d)
		if begins := beginningOf(m.expr); why == "" && !strings.HasPrefix(begins, path) && !strings.HasPrefix(path, begins) {
			continue // no request here has such a path
		}
		some := " if-path=~" + m.expr
		if l.arg(2) == d.arg(1) { // a location for these paths alone
			some = ""
		} else if strings.Contains(conditions, " if-path=") && why == "" && m.status == "" && d.arg(3) != "break" {
			why = "a route has one list for each kind of condition: if-path=~" + m.expr
		}
		to, found := n.leadsTo(s, m.to)
		switch {
		case why != "":
			n.miss(d.place, d.text(), why)
		case m.status != "":
			n.add("route", pattern(host, path)+m.option()+" redirect="+m.status+":"+cmp.Or(m.origin, "/")+n.responseHeaders(scope{l.block, s.block, s.outer})+strings.Replace(conditions, " if-path=~"+m.expr, "", 1))
		case d.arg(3) == "break" && l.arg(2) != d.arg(1), found && to.place == l.place && to.text() == l.text():
			options += m.option()
		case !found:
			n.miss(d.place, d.text(), "no location here is for "+m.to)
		default:
			if pass, err := url.Parse(last(to.block, "proxy_pass").arg(1)); err == nil && pass.Path != "" { // which replaces that of the location
				m.to = pass.Path + strings.TrimPrefix(m.to, to.path)
			}
			to.block = append([]directive{{place: d.place, words: []string{"rewrite", m.expr, m.to, "break"}}}, to.block...)
			n.route(s, host, path, to, some+conditions) // once: the condition for paths is taken then
		}
	}
	return rest, options
}

// pattern returns the host and path of a route.
func pattern(host, path string) string {
	if path = strings.Trim(path, "/"); path != "" {
		path += "/"
	}
	return host + "/" + path
}

// leadsTo returns the location for a path that a rewrite makes. What a group matches is not known: it counts as a name.
func (n *nginx) leadsTo(s *virtual, to string) (found location, ok bool) {
	to, _, _ = strings.Cut(to, "?")
	to = groupReference.ReplaceAllString(to, "x")
	all := n.locations(s)
	for _, l := range all.exact {
		if l.path == to {
			return l, true
		}
	}
	for _, l := range all.plain {
		if strings.HasPrefix(to, l.path) && len(l.path) > len(found.path) {
			found, ok = l, true
		}
	}
	if found.how == "^~" {
		return found, ok
	}
	for _, l := range all.patterns {
		if last(l.block, "rewrite").words == nil && runs(l.path, to) {
			return l, true
		}
	}
	if all.php != nil && runs(all.php.path, to) {
		return *all.php, true
	}
	if all.front != nil && runs(all.front.path, to) {
		return *all.front, true
	}
	return found.withScripts(all.front), ok
}
