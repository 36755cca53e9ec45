package importer

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// rule is a route in the order of HAProxy, which takes the first whose condition holds.
type rule struct {
	match
	path string // of the pattern, with a slash at its end
	rest string // target and options

	but   []match // not nil: the rule is for all requests but these
	place place   // of such a rule
	text  string
}

// add adds a rule for each match or, if why is not empty, one for all requests but some.
func (h *haproxy) addRules(rules []rule, d directive, c *conditions, test []string, matches []match, why, rest string) []rule {
	if why == "" {
		for _, m := range matches {
			rules = append(rules, rule{match: m, path: "/", rest: rest})
		}
		return rules
	}
	if but, ok := c.exception(test); ok {
		return append(rules, rule{path: "/", rest: rest, but: but, place: d.place, text: d.text()})
	}
	h.miss(d.place, d.text(), why)
	return rules
}

// front translates the rules of a frontend for HTTP.
func (h *haproxy) front(s *section) {
	c := &conditions{acls: map[string][]directive{}, listeners: h.listeners(s), list: h.list}
	for _, d := range s.all("stick-table") {
		for _, w := range d.words {
			if _, period, ok := strings.Cut(w, "http_req_rate("); ok {
				period, _, _ = strings.Cut(period, ")")
				c.period = seconds(period)
			}
		}
	}
	for _, d := range s.all("acl") {
		c.acls[d.arg(1)] = append(c.acls[d.arg(1)], d)
	}
	rules := monitored(s)
	edits := h.forwardedFor(s, nil) // of headers, for all requests
	for _, d := range s.own {
		if d.is("http-request") || d.is("http-response") || d.is("redirect") || isOldEdit(d) {
			rules, edits = h.message(d, c, rules, edits)
		}
	}
	for _, d := range s.own {
		switch {
		case d.is("use_backend") && strings.HasPrefix(d.arg(1), "%["):
			rules = h.mapped(d, c, rules)
		case d.is("use_backend"):
			b := h.backends[d.arg(1)]
			matches, why := c.parse(d.from(2))
			if b == nil && why == "" {
				why = noBackend
			}
			if b == nil {
				h.miss(d.place, d.text(), why)
				continue
			}
			if rest := h.serve(b); rest != "" {
				rules = h.addRules(rules, d, c, d.from(2), matches, why, rest)
			}
		case d.is("bind"), d.is("acl"), d.is("default_backend"), d.is("server"), d.is("server-template"), d.is(fromRegistry), d.is("cookie"), d.is("monitor-uri"), d.is("stick-table") && h.has("rate-limit"), d.is("http-request"), d.is("http-response"), d.is("redirect"), isOldEdit(d):
		case !h.common(s, d):
			h.server(s, d)
		}
	}
	standard := s
	if d, ok := s.find("default_backend"); ok {
		if standard = h.backends[d.arg(1)]; standard == nil {
			h.miss(d.place, d.text(), noBackend)
		}
	}
	if standard != nil && (standard != s || s.hasServers()) {
		rules = h.standard(s, standard, rules)
	} else if standard == s && len(rules) > 0 {
		rules = append(rules, rule{path: "/", rest: " answer=503"}) // as HAProxy does
	}
	h.routes(h.except(rules), edits, c)
	slices.Reverse(h.some) // pingd prefers the first, HAProxy the last
	for _, route := range h.some {
		h.add("route", route)
	}
	h.some = nil
}

// monitored returns the rule for "monitor-uri", which comes before all others.
func monitored(s *section) []rule {
	d, ok := s.find("monitor-uri")
	if !ok {
		return nil
	}
	return []rule{{match: match{options: []string{"if-path=" + escapePattern.Replace(d.arg(1))}}, path: "/", rest: " answer=200:Service%20ready."}}
}

// serve returns target and options of the routes to a backend; empty if there need be none.
func (h *haproxy) serve(b *section) string {
	own := h.backend(b)
	if !b.hasServers() {
		if len(b.all("stats")) > 0 {
			return "" // HAProxy's own page, for which there is the monitor's
		}
		return " answer=503" // as HAProxy does
	}
	target, options := h.target(b)
	if target == "" {
		return ""
	}
	return "=" + target + options + own
}

// standard translates the backend for requests that no rule takes. With one frontend these are
// the servers without a route, each with its own options.
func (h *haproxy) standard(s, b *section, rules []rule) []rule {
	if len(h.fronts) > 1 || !b.hasServers() {
		if rest := h.serve(b); rest != "" {
			rules = append(rules, rule{path: "/", rest: rest})
		}
		return rules
	}
	own := ""
	if b != s {
		own = h.backend(b)
	}
	if own != "" || slices.ContainsFunc(rules, func(r rule) bool { return r.but != nil }) {
		rules = append(rules, rule{path: "/", rest: cmp.Or(own, "=default")})
	}
	if prefix := h.registry(b); prefix != "" {
		h.set("role", "proxy,store")
		h.set("prefix", prefix)
	}
	for _, v := range h.servers(b) {
		h.add("backend", strings.Join(append([]string{v.addr}, v.options...), " "))
	}
	for _, o := range h.balance(b) {
		key, v, _ := strings.Cut(o, "=")
		h.set(key, v)
	}
	return rules
}

// routes writes the rules of a frontend. pingd prefers routes for a host to those without, and
// HAProxy the first one: an earlier rule therefore has a route for each host of the later ones.
func (h *haproxy) routes(rules []rule, edits []string, c *conditions) {
	only := ""
	if len(h.fronts) > 1 {
		only = " if-listener=" + strings.Join(c.ports(func(listener) bool { return true }), ",")
		for i := range rules {
			rules[i].rest += joined(edits)
		}
	} else if len(edits) > 0 {
		h.add("route", "*"+joined(edits))
	}
	taken := map[string]bool{}
	for i, r := range rules {
		hosts := []string{r.host}
		for _, later := range rules[i+1:] {
			if covers(r.host, later.host) && !slices.Contains(hosts, later.host) {
				hosts = append(hosts, later.host)
			}
		}
		for _, host := range hosts {
			pattern := host + r.path
			if taken[pattern] || taken[pattern+joined(r.options)] {
				continue // never reached
			}
			taken[pattern+joined(r.options)] = true
			listeners := only
			if slices.ContainsFunc(r.options, func(o string) bool { return strings.HasPrefix(o, "if-listener=") }) {
				listeners = ""
			}
			h.add("route", pattern+r.rest+joined(r.options)+listeners)
		}
	}
}

func joined(options []string) string {
	if len(options) == 0 {
		return ""
	}
	return " " + strings.Join(options, " ")
}

// covers reports whether a rule for host a is for all requests to host b.
func covers(a, b string) bool {
	suffix, wild := strings.CutPrefix(a, "*")
	return a != b && (a == "" || wild && strings.HasSuffix(strings.TrimPrefix(b, "*"), suffix))
}

// backend returns the rules of a backend as options of its routes.
func (h *haproxy) backend(b *section) string {
	c := &conditions{acls: map[string][]directive{}}
	var rules []rule
	var edits []string
	for _, d := range b.own {
		switch {
		case d.is("server") || d.is("server-template") || d.is(fromRegistry) || d.is("cookie") || d.is("bind"):
		case d.is("http-request") || d.is("http-response") || d.is("redirect") || isOldEdit(d):
			before := len(rules)
			if rules, edits = h.message(d, c, rules, edits); len(rules) > before && !h.told[b] {
				h.miss(d.place, d.text(), "write it as a route of its own: /path answer=403")
			}
		case h.told[b]:
		case d.is("acl"):
		case !h.common(b, d):
			h.server(b, d)
		}
	}
	h.told[b] = true
	return joined(edits)
}

// server reports a line that nothing translates.
func (h *haproxy) server(_ *section, d directive) {
	why := "there is no such setting"
	switch {
	case d.is("stick-table") || d.is("stick"):
		why = "rate-limit = 100/s limits the requests of an address; sticky = COOKIE and balance = hash:client keep a visitor with a server"
	case d.is("errorloc") || d.is("errorloc302") || d.is("errorloc303"):
		why = "error-pages = DIRECTORY has pages for errors, such as 503.html"
	case d.is("tcp-request"):
		why = "rate-limit = 100/s limits the requests of an address; a route can be for some networks: if-client=10.0.0.0/8"
	case d.is("monitor"):
		why = "/healthz and /readyz answer at admin-addr"
	}
	h.miss(d.place, d.text(), why)
}

// isOldEdit reports whether a rule changes headers as before HAProxy 2.1.
func isOldEdit(d directive) bool {
	return slices.Contains([]string{"reqadd", "reqdel", "reqrep", "reqirep", "reqidel", "rspadd", "rspdel", "rsprep", "rspirep", "rspidel"}, d.arg(0))
}

// cutCondition divides the words of a rule before its "if" or "unless".
func cutCondition(words []string) (args, test []string) {
	for i, w := range words {
		if w == "if" || w == "unless" {
			return words[:i], words[i:]
		}
	}
	return words, nil
}

// message translates a rule for messages: into a route, or into an edit of headers.
func (h *haproxy) message(d directive, c *conditions, rules []rule, edits []string) ([]rule, []string) {
	what, args := d.arg(1), d.from(2)
	if d.is("redirect") {
		what, args = "redirect", d.from(1)
	}
	args, test := cutCondition(args)
	side := "request-header="
	if d.is("http-response") {
		side = "response-header="
	}
	miss := func(why string) ([]rule, []string) {
		h.miss(d.place, d.text(), why)
		return rules, edits
	}
	if isOldEdit(d) {
		today := modern(d)
		if today.words == nil {
			return miss("request-header=NAME:VALUE and response-header=NAME:VALUE of a route set headers, rewrite=^/old/(.*)$:/new/$1 replaces the path")
		}
		return h.message(today, c, rules, edits)
	}
	switch what {
	case "replace-value", "replace-header":
		if len(args) != 3 || !strings.EqualFold(args[0], "host") || !anything.MatchString(args[1]) || strings.Contains(args[2], `\`) {
			return miss("request-header=NAME:VALUE of a route replaces a whole header")
		}
		d.words = slices.Concat([]string{d.arg(0), "set-header", "Host", args[2]}, test)
		return h.message(d, c, rules, edits)
	case "set-header", "add-header", "del-header":
		return rules, h.header(d, c, side+what, args, test, edits)
	case "redirect":
		return h.redirect(d, c, args, test, rules), edits
	case "deny", "return", "tarpit", "reject":
		return h.refuse(d, c, args, test, rules), edits
	case "replace-path", "set-path":
		option, why := c.newPath(what, args, test)
		if why != "" {
			return miss(why)
		}
		return rules, append(edits, option)
	case "replace-uri", "set-uri":
		return miss("rewrite=^/old/(.*)$:/new/$1 of a route replaces the path")
	case "auth":
		return miss("auth=FILE of a route asks for passwords; htpasswd -B -c FILE NAME makes the file")
	case "track-sc0", "track-sc1", "track-sc2", "capture", "set-log-level", "set-nice", "silent-drop", "disable-l7-retry", "cache-use", "cache-store", "use-service", "wait-for-handshake":
		if what == "silent-drop" {
			return miss("a route can answer instead: answer=403")
		}
	case "set-src":
		return miss("proxy-trusted = 10.0.0.0/8 names the proxies in front, whose X-Forwarded-For counts")
	default:
		return miss("there is no such rule")
	}
	return rules, edits
}

// refuse translates a rule that answers itself.
func (h *haproxy) refuse(d directive, c *conditions, args, test []string, rules []rule) []rule {
	status := "403"
	for i, w := range args {
		if (w == "deny_status" || w == "status") && i+1 < len(args) {
			status = args[i+1]
		}
	}
	matches, why := c.parse(test)
	if rate, ok := c.rate(test); ok {
		h.set("rate-limit", rate)
		return rules
	}
	return h.addRules(rules, d, c, test, matches, why, " answer="+status)
}

// known are the variables of HAProxy's formats that pingd has.
var known = strings.NewReplacer(
	"%[src]", "{client}", "%ci", "{client}", "%[dst_port]", "{port}", "%fp", "{port}", "%[req.hdr(host)]", "{host}", "%[req.hdr(Host)]", "{host}",
	"%[hdr(host)]", "{host}", "%[hdr(Host)]", "{host}", "%[ssl_fc,iif(https,http)]", "{proto}", "%[unique-id]", "{id}", "%ID", "{id}", "%%", "%%",
	"%[srv_name]", "{server}", "%s", "{server}", "%[url]", "{uri}", "%[pathq]", "{uri}", "%HU", "{uri}", "%[capture.req.uri]", "{uri}", "%[hdr(host),field(1,:)]", "{host}",
)

// redirect translates "redirect" and "http-request redirect".
func (h *haproxy) redirect(d directive, c *conditions, args, test []string, rules []rule) []rule {
	how, to, code := "", "", "302"
	for i := 0; i < len(args); i++ {
		next := directive{words: args}.arg(i + 1)
		switch args[i] {
		case "scheme", "prefix", "location":
			how, to = args[i], known.Replace(next)
			i++
		case "code":
			code = next
			i++
		case "ignore-empty":
		default:
			h.miss(d.place, d.text(), "a redirect keeps path and query: redirect=301:https://www.example.org; location=302:/new has neither")
			return rules
		}
	}
	switch {
	case how == "" || formatVariable.MatchString(to):
		h.miss(d.place, d.text(), "location=302:https://{host}/new{uri} of a route has these variables and {proto}")
		return rules
	case how == "scheme" && to == "https" && h.tlsPort != "" && len(rules) == 0 && len(h.fronts) == 1 && c.onlyPlain(test):
		h.set("redirect-https", h.tlsPort)
		if code != "308" {
			h.note(status308)
		}
		return rules
	case how == "scheme" && to == "https" && h.tlsPort != "" && h.tlsPort != "443":
		how, to = "location", "https://{host}:"+h.tlsPort+"{uri}"
	case how == "scheme":
		how, to = "location", to+"://{host}{uri}"
	case how == "prefix" && strings.Contains(to, "{"):
		how, to = "location", to+"{uri}"
	}
	option := map[bool]string{true: " location=", false: " redirect="}[how == "location"]
	matches, why := c.parse(test)
	return h.addRules(rules, d, c, test, matches, why, option+code+":"+to)
}

// onlyPlain reports whether a condition holds for all requests without TLS.
func (c *conditions) onlyPlain(test []string) bool {
	matches, why := c.parse(test)
	return why == "" && len(matches) == 1 && matches[0].host == "" && (len(matches[0].options) == 0 ||
		len(matches[0].options) == 1 && strings.HasPrefix(matches[0].options[0], "if-listener="))
}

// status308 is how visitors are sent to https.
const status308 = "redirect-https answers with status 308, which keeps the method of a request; the old file had another one"

// rate returns the limit in a condition such as { sc_http_req_rate(0) gt 20 }, which counts over
// the period of the stick table.
func (c *conditions) rate(test []string) (string, bool) {
	words := test
	if len(test) == 2 && len(c.acls[test[1]]) == 1 {
		words = c.acls[test[1]][0].words
	}
	for i, w := range words {
		if strings.Contains(w, "http_req_rate") && i+2 < len(words) && words[i+1] == "gt" {
			n, err := strconv.Atoi(words[i+2])
			if err != nil || n < 1 || c.period == 0 {
				return "", false
			}
			return fmt.Sprintf("%d/m burst=%d", max(1, int(float64(n)*60/c.period)), n), true
		}
	}
	return "", false
}
