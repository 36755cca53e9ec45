package importer

import (
	"cmp"
	"regexp"
	"strings"
)

// toHTTPS makes p a redirect to the same address with TLS.
func (p *passage) toHTTPS(m *entry, port string) {
	status := map[bool]string{true: "308", false: "307"}[m.text("permanent") == "true"]
	to := "https://{host}" + strings.TrimSuffix(":"+port, ":443") + "{uri}"
	p.early = append(p.early, p.rules(p.some, " location="+status+":"+to, responses(p.extras))...)
	for i := range p.early {
		p.early[i].secure = true
	}
	p.done = true
}

// responses returns the options that an answer of the proxy can have, too.
func responses(extras []string) (all []string) {
	for _, e := range extras {
		if !strings.HasPrefix(e, "request-header=") && !isNewPath(e) {
			all = append(all, e)
		}
	}
	return all
}

// scheme translates redirectScheme.
func (t *traefik) scheme(m *entry, p *passage) {
	to := strings.ToLower(m.text("scheme"))
	switch {
	case to == "https" && !p.tls:
		p.toHTTPS(m, cmp.Or(m.text("port"), "443"))
	case to == "http" && p.tls:
		port := strings.TrimSuffix(":"+cmp.Or(m.text("port"), "80"), ":80")
		p.early = append(p.early, p.rules(p.some, " location=307:http://{host}"+port+"{uri}", responses(p.extras))...)
		p.done = true
	}
}

// Marks stand for the parts of an address while an expression is tried with it.
const anyHost, anyPath = "\ue002", "/\ue003"

// redirect translates redirectRegex by trying it with addresses of the router.
func (t *traefik) redirect(m *entry, text string, p *passage) {
	expr := m.text("regex")
	re, err := regexp.Compile(expr)
	if err != nil {
		t.miss(m.place, text+": "+expr, whyExpression)
		return
	}
	status := map[bool]string{true: "308", false: "307"}[m.text("permanent") == "true"]
	scheme := map[bool]string{true: "https://", false: "http://"}[p.tls]
	other := map[bool]string{true: "^http://", false: "^https://"}[p.tls]
	found := strings.HasPrefix(expr, other)
	var left []match
	for _, one := range p.some {
		host := orDefault(strings.TrimPrefix(one.host, "*."), anyHost)
		made := func(path string) (to string, ok bool) {
			from := scheme + host + path
			to = re.ReplaceAllString(from, m.text("replacement"))
			return strings.ReplaceAll(to, anyHost, "{host}"), re.MatchString(from) && to != from
		}
		to, all := made(anyPath)
		root, isAll := made("/")
		if prefix, rest := strings.CutSuffix(to, anyPath); all && isAll && rest && root == prefix+"/" {
			moved := p.rules([]match{one}, " location="+status+":"+value(prefix)+"{uri}", responses(p.extras))
			for i := range moved {
				moved[i].secure = prefix == "https://{host}" || prefix == "https://"+one.host
			}
			p.early, found = append(p.early, moved...), true
			continue
		}
		if other, ok := made("/a" + anyPath + ".b/?c"); all && isAll && ok && to == root && to == other { // all requests get the same address
			p.early, found = append(p.early, p.rules([]match{one}, " location="+status+":"+value(to), responses(p.extras))...), true
			continue
		}
		left = append(left, one)
		for _, path := range pathsIn(expr) {
			path = strings.TrimSuffix(path, "*") // what follows is seldom meant
			if to, ok := made(path); ok && !strings.Contains(path, "*") {
				found = true
				if some, why := inside([]match{one}, []match{{options: []string{"if-path=" + path}}}); why == "" {
					p.early = append(p.early, p.rules(some, " location="+status+":"+value(to), responses(p.extras))...)
				}
			}
		}
	}
	p.some, p.done = left, left == nil
	if !found {
		t.miss(m.place, text+": "+expr, "location=301:https://{host}/new{uri} of a route has these variables and {proto}")
	}
}

// bareDot is a dot that stands for itself in an address, although an expression takes it for any character.
var bareDot = regexp.MustCompile(`([^\\])\.([^*+?{])`)

// pathsIn returns the patterns of the paths in an expression for whole addresses.
func pathsIn(expr string) []string {
	_, rest, _ := strings.Cut(expr, "://")
	depth := 0
	for i, c := range rest {
		switch {
		case c == '[' || c == '(':
			depth++
		case c == ']' || c == ')':
			depth--
		case c == '/' && depth <= 0:
			return ofRegexp("^" + bareDot.ReplaceAllString(rest[i:], `$1\.$2`))
		}
	}
	return nil
}
