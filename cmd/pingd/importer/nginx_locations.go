package importer

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// location is a location block, or what a server does without one.
type location struct {
	directive
	how   string // = for one path, ^~ before regular expressions, or empty
	path  string
	paths []string // of a regular expression, with * for any characters
	in    string   // path of the location around it; empty: none
	first bool     // no location, but what a server answers before it looks for one
}

// locations are those of a server, as nginx looks for them: for one path, for all below one, and by regular expressions.
type locations struct {
	exact, plain, patterns []location
	// php is that for all scripts, front the one with the front controller (nil: none).
	php, front *location
}

// locations sorts those of a server.
func (n *nginx) locations(s *virtual) (all locations) {
	all.php, all.front = scripts(s.block)
	passed := false // php, before which other expressions count
	for _, l := range withInner(s.block) {
		d := l.directive
		switch l.how = d.arg(1); {
		case all.php != nil && d.place == all.php.place:
			passed = true
		case strings.HasPrefix(l.how, "~") && l.hides(s):
		case strings.HasPrefix(l.path, "@"): // where it is used
		case len(d.words) == 2:
			l.how = ""
			all.plain = append(all.plain, l)
		case l.how == "=":
			all.exact = append(all.exact, l)
		case l.how == "^~":
			all.plain = append(all.plain, l)
		default:
			if l.in != "" && !strings.HasPrefix(l.path, "^") {
				l.path = "^" + regexp.QuoteMeta(l.in) + ".*" + l.path
			}
			if l.paths = l.wildcards(); l.paths == nil {
				n.miss(d.place, d.text(), whyExpression)
				continue
			}
			if passed {
				l.paths = slices.DeleteFunc(l.paths, func(p string) bool { return strings.HasSuffix(p, ".php") || strings.HasSuffix(p, ".php/*") })
			}
			if len(l.paths) > 0 {
				all.patterns = append(all.patterns, l)
			}
		}
	}
	plain := slices.Clone(all.plain)
	all.plain = slices.DeleteFunc(all.plain, func(l location) bool { // beside /x/, /x is for that path alone
		whole := l.path != "/" && slices.ContainsFunc(plain, func(o location) bool { return o.path == l.path+"/" })
		if whole {
			l.how = "="
			all.exact = append(all.exact, l)
		}
		return whole
	})
	if !slices.ContainsFunc(all.plain, func(l location) bool { return l.path == "/" }) {
		l := location{directive: directive{place: s.place, words: []string{"location", "/"}}, path: "/"}
		if d := last(s.block, "try_files"); d.words != nil {
			l.block = []directive{d}
		}
		all.plain = append(all.plain, l)
	}
	return all
}

// withInner returns the locations of a server, those within others in front of them.
func withInner(block []directive) (all []location) {
	for _, d := range block {
		if !d.is("location") {
			continue
		}
		l := location{directive: d, path: d.arg(len(d.words) - 1)}
		if strings.HasPrefix(d.arg(1), "~") {
			l.path = withoutLookahead(l.path)
		}
		l.block = []directive{}
		for _, inner := range d.block {
			if !inner.is("location") || isApplication(inner.block) || isNeedless(inner.block) || strings.HasPrefix(d.arg(1), "~") && !narrower(inner, l.path) {
				l.block = append(l.block, inner)
				continue
			}
			if len(inner.words) == 2 && d.arg(1) == "^~" { // it keeps other expressions away from those within, too
				inner.words = []string{"location", "^~", inner.arg(1)}
			}
			inner.block = slices.Concat(inherited(d.block, inner.block), inner.block)
			for _, i := range withInner([]directive{inner}) {
				if !strings.HasPrefix(d.arg(1), "~") {
					i.in = cmp.Or(i.in, l.path)
				}
				all = append(all, i)
			}
		}
		all = append(all, l)
	}
	return all
}

// narrower reports whether a location is for a part of the paths of the regular expression around it.
func narrower(inner directive, expr string) bool {
	begins := beginningOf(inner.arg(2))
	return strings.HasPrefix(inner.arg(1), "~") && begins != "" && !strings.HasSuffix(expr, "$") && runs(expr, begins)
}

// inherited returns what a location says for those within it: nothing of what answers a request.
func inherited(outer, inner []directive) []directive {
	return slices.DeleteFunc(slices.Clone(outer), func(d directive) bool {
		own := slices.Contains([]string{"location", "return", "rewrite", "if", "set", "break", "try_files", "proxy_pass", "grpc_pass", "fastcgi_pass", "uwsgi_pass", "internal"}, d.words[0])
		return own || last(inner, d.words[0]).words != nil || (d.is("alias") || d.is("root")) && last(inner, "alias").words != nil
	})
}

// wildcards returns the paths of a location with a regular expression; nil if a route cannot have them.
func (l *location) wildcards() []string {
	expr := strings.Replace(l.path, "/.well-known", `/\.well-known`, 1) // so it is mostly written
	if l.refuses() {
		expr = strings.ReplaceAll(expr, "[^/]+", ".+") // more than it says does no harm
	}
	if l.how == "~*" {
		expr = "(?i)" + expr
	}
	return ofExpression(expr)
}

// routes translates the locations of a server for one of its names. nginx prefers regular
// expressions to paths, and pingd the longer path: a regular expression therefore has a route at
// each path.
func (n *nginx) routes(s *virtual, host, only string) {
	if last(s.block, "return").words != nil { // it comes before the locations
		n.route(s, host, "/", location{directive: directive{place: s.place, words: []string{"location", "/"}}, path: "/"}, only)
		return
	}
	all := n.locations(s)
	first, s := n.answersFirst(s)
	for _, l := range all.exact {
		path := l.path
		if last(l.block, "return").words == nil {
			path = l.path[:strings.LastIndexByte(l.path, '/')+1] // files are looked for in its directory
		}
		if n.frontController(scope{l.block}) != "" || strings.HasSuffix(l.path, ".php") || strings.HasSuffix(l.path, "/") {
			l = l.withScripts(all.front)
		}
		n.route(first, host, path, location{path: path, first: true}, only)
		n.route(s, host, path, l, " if-path="+value(l.path)+only)
	}
	for _, l := range all.plain {
		if !strings.HasSuffix(l.path, "/") {
			n.note("the path of a route ends at a slash: " + l.path + " is for " + l.path + "/x, but not for " + l.path + "x as in nginx")
		} else if l.path != "/" && isProxied(l.block) {
			n.note("a route for /x/ sends /x to the server, too; nginx redirects it to /x/")
		}
		whole := l.withScripts(all.front)
		n.route(first, host, l.path, location{path: l.path, first: true}, only)
		n.patternsAt(s, host, l, all, only)
		if l.how == "" {
			if all.php != nil && !isApplication(whole.block) && !strings.HasPrefix(l.path, "/.well-known") {
				n.route(s, host, l.path, *all.php, " if-path="+strings.Join(all.php.paths, ",")+only)
			}
		}
		n.route(s, host, l.path, whole, only)
	}
}

// patternsAt writes the routes of regular expressions at the path of a location: those within it, and those of the server.
func (n *nginx) patternsAt(s *virtual, host string, at location, all locations, only string) {
	path := at.path
	for _, p := range all.patterns {
		paths := strings.Join(p.paths, ",")
		if p.in != "" && p.in != path || p.in == "" && at.how != "" || !mayBeBelow(paths, strings.TrimSuffix(path, "/")+"/") {
			continue
		}
		if n.frontController(scope{p.block}) != "" {
			p = p.withScripts(all.front)
		}
		n.route(s, host, path, p, " if-path="+paths+only)
	}
}

// scope is the blocks around a directive, the innermost first.
type scope [][]directive

// last returns a directive of the innermost block that has it.
func (s scope) last(name string) directive {
	for _, block := range s {
		if d := last(block, name); d.words != nil {
			return d
		}
	}
	return directive{}
}

// all returns the directives with a name of the innermost block that has any.
func (s scope) all(name string) (found []directive) {
	for _, block := range s {
		for _, d := range block {
			if d.is(name) {
				found = append(found, d)
			}
		}
		if found != nil {
			break
		}
	}
	return found
}

// route writes the route of a location at a path.
func (n *nginx) route(s *virtual, host, path string, l location, conditions string) {
	if last(l.block, "stub_status").words != nil || n.isErrorPage(s, l) {
		return // /metrics answers at admin-addr; error-pages has the pages
	}
	if !n.decided(s, l) && n.mapped(s, host, path, l, conditions) {
		return
	}
	l, ok := n.branches(s, host, path, l, conditions)
	if l.first {
		for _, d := range l.block {
			n.other(d)
		}
		return
	}
	if !ok {
		return
	}
	l, moves := n.moves(s, host, path, l, conditions)
	in := scope{l.block, s.block, s.outer}
	n.inside(l)
	pattern := pattern(host, path)
	if n.internal(s, l) {
		n.add("route", pattern+" answer=404"+conditions)
		return
	}
	allowed, closed := n.clients(in)
	if answer, own := n.own(s, l, closed && allowed == ""); own {
		if answer != "" {
			n.add("route", pattern+answer+n.responseHeaders(in)+conditions)
		}
		return
	}
	told := len(n.missing)
	target, ok := n.target(s, l)
	if !ok {
		return
	}
	if target += n.files(in, l, path); target != "" && moves != "" {
		target = ownPath.ReplaceAllString(target, "") + moves
	}
	if target == "" {
		if len(l.block) > 0 && len(n.missing) == told {
			n.miss(l.place, l.text(), "it has neither a server nor files")
		}
		return
	}
	asked, refused := n.asked(s, in)
	if refused {
		n.add("route", pattern+" answer=403"+conditions)
		return
	}
	limits := n.limits(in) + asked
	if closed {
		n.add("route", pattern+target+limits+n.headers(in, l)+" if-client="+allowed+conditions)
		n.add("route", pattern+" answer=403"+conditions)
		return
	}
	n.add("route", pattern+target+limits+n.headers(in, l)+conditions)
}

// inside reads the other directives of a location.
func (n *nginx) inside(l location) {
	for _, d := range l.block {
		if n.other(d); d.is("location") && !isApplication(d.block) && !isNeedless(d.block) {
			n.miss(d.place, d.text(), "locations stand beside one another: write this one outside of the other")
		}
	}
}

// internal reports whether visitors get nothing from a location.
func (n *nginx) internal(s *virtual, l location) bool {
	if last(l.block, "internal").words == nil {
		return false
	}
	if l.sendsFiles(s) {
		n.miss(l.place, l.text(), "a server sends its files itself: X-Accel-Redirect has no effect")
	}
	return true
}

// own returns the answer of a location that asks no server; it is empty if it cannot be translated. closed is set if
// no client may use the location.
func (n *nginx) own(s *virtual, l location, closed bool) (answer string, own bool) {
	d := last(l.block, "return")
	if d.words == nil && l.block == nil {
		d = last(s.block, "return")
	}
	if d.words != nil {
		return n.answer(d, l), true
	}
	return " answer=403", closed
}

// ownPath is the path of proxy_pass, which does not count behind a rewrite.
var ownPath = regexp.MustCompile(` path=\S+`)

// sendsFiles reports whether an internal location may be there for X-Accel-Redirect: it has files other than pages for errors,
// and says more than that visitors get none.
func (l *location) sendsFiles(s *virtual) bool {
	bare := strings.HasPrefix(l.arg(1), "~") && isNeedless(l.block) && last(l.block, "root").words == nil
	return !bare && !isProxied(l.block) && !isApplication(l.block) && !hasPage(s.block, l.path)
}

// hasPage reports whether an error_page in a block, or in a location within it, has its page below a path.
func hasPage(block []directive, path string) bool {
	return slices.ContainsFunc(block, func(d directive) bool {
		return d.is("error_page") && strings.HasPrefix(d.arg(len(d.words)-1), path) || d.is("location") && hasPage(d.block, path)
	})
}

// isErrorPage reports whether a location is there for error_page only.
func (n *nginx) isErrorPage(s *virtual, l location) bool {
	return last(l.block, "proxy_pass").words == nil && slices.ContainsFunc(slices.Concat(s.block, s.outer), func(d directive) bool {
		return d.is("error_page") && d.arg(len(d.words)-1) == l.path
	})
}

// answer translates a return.
func (n *nginx) answer(d directive, l location) string {
	code, text := d.arg(1), strings.Join(d.from(2), " ")
	status, err := strconv.Atoi(code)
	if err != nil {
		code, text, status = "302", code, 302
	}
	if status < 300 || status > 399 {
		if status == 444 {
			code, text = "400", ""
		}
		if text == "" {
			return " answer=" + code
		}
		if strings.Contains(text, "$") {
			n.miss(d.place, d.text(), "an answer is a fixed text: answer=200:ok")
			return ""
		}
		return " answer=" + code + ":" + value(strings.TrimSuffix(text, "\n"))
	}
	if to, all := strings.CutSuffix(text, restOfPath); all {
		return " redirect=" + code + ":" + to
	}
	if to, all := strings.CutSuffix(text, "$request_uri"); all && l.path == "/" && !strings.Contains(to, "$") {
		return " redirect=" + code + ":" + to
	}
	for _, own := range []string{"$is_args$args", "?$args"} { // the new path with the visitor's query
		if to, ok := strings.CutSuffix(text, own); ok {
			if m, why := moveOf(directive{words: []string{"rewrite", "^", to, map[bool]string{true: "permanent", false: "redirect"}[status == 301]}}); why == "" {
				return m.option() + " redirect=" + code + ":" + cmp.Or(m.origin, "/")
			}
		}
	}
	to := locationVariables.Replace(text)
	for _, here := range []string{"{proto}://{host}/", "http://localhost/"} {
		if path, ok := strings.CutPrefix(to, here); ok {
			to = "/" + path
		}
	}
	if strings.Contains(to, "$") {
		n.miss(d.place, d.text(), "location=301:https://{host}/new{uri} of a route has these variables and {proto}")
		return ""
	}
	return " location=" + code + ":" + to
}

// locationVariables are those that the address of a redirect can hold.
var locationVariables = strings.NewReplacer(
	"$http_host", "{host}", "$host", "{host}", "$server_name", "{host}", "$scheme", "{proto}", "$request_uri", "{uri}", "$uri$is_args$args", "{uri}",
)

// target returns the servers of a location as a route has them; ok is false if it cannot be
// translated.
func (n *nginx) target(s *virtual, l location) (target string, ok bool) {
	pass, h2 := last(l.block, "proxy_pass"), ""
	if d := last(l.block, "grpc_pass"); d.words != nil {
		pass, h2 = d, " proto=h2"
	}
	block := l.block
	if block == nil { // what a server does without a location
		block = s.block
	}
	if d := last(block, "try_files"); pass.words == nil && strings.HasPrefix(d.arg(len(d.words)-1), "@") {
		for _, named := range s.block { // what has no file goes to a named location
			if named.is("location", d.arg(len(d.words)-1)) {
				return n.target(s, location{directive: named, path: l.path})
			}
		}
	}
	if isApplication(l.block) {
		return n.application(scope{l.block, s.block, s.outer}, l)
	}
	if pass.words == nil {
		return "", last(l.block, "uwsgi_pass").words == nil
	}
	text := strings.TrimSuffix(pass.arg(1), "$request_uri")
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	socket := ""
	if scheme, file, ok := strings.Cut(text, "://unix:"); ok { // http://unix:/run/app.sock:/path
		file, behind, _ := strings.Cut(file, ":")
		text, socket = scheme+"://socket"+behind, "unix:"+file
	}
	u, err := url.Parse(strings.Replace(text, "grpc", "http", 1))
	if err != nil || strings.Contains(text+socket, "$") {
		n.miss(pass.place, pass.text(), "servers are host:port or unix:FILE: there are no variables")
		return "", false
	}
	addrs, options := n.upstream(u.Scheme, cmp.Or(socket, u.Host))
	if u.Path != "" && l.paths == nil && strings.Trim(u.Path, "/") != strings.Trim(l.path, "/") {
		if strings.Trim(l.path, "/") == "" {
			n.miss(pass.place, pass.text(), "path= replaces the path of a route, and this one has none")
			return "", false
		}
		options += " path=" + cmp.Or(strings.TrimSuffix(u.Path, "/"), "/")
	}
	return "=" + addrs + h2 + options, true
}

// upstreamServer returns the options of a server behind its address, or that it gets no requests.
func upstreamServer(d directive) (options string, down bool) {
	for _, w := range d.from(2) {
		key, v, _ := strings.Cut(w, "=")
		switch key {
		case "weight":
			options += ";weight=" + v
		case "max_conns":
			options += ";maxconn=" + v
		case "backup":
			options += ";backup"
		case "slow_start":
			options += ";slowstart=" + v
		case "down":
			down = true
		}
	}
	return options, down
}

// upstream returns the servers that an address of nginx means.
func (n *nginx) upstream(protocol, host string) (addrs, options string) {
	scheme, port := "", map[string]string{"https": "443", "fastcgi": "9000"}[protocol]
	if protocol == "https" {
		scheme = "https://"
	}
	full := func(addr string) string {
		if _, _, err := net.SplitHostPort(addr); err != nil && !strings.HasPrefix(addr, "unix:") {
			addr += ":" + cmp.Or(port, "80")
		}
		return scheme + addr
	}
	up, ok := n.upstreams[host]
	if !ok {
		return full(host), ""
	}
	var list []string
	for _, d := range up.block {
		switch {
		case d.is(fromRegistry):
			return n.prefixed(d.arg(1)), options
		case d.is("server"):
			if addr, down := upstreamServer(d); !down {
				list = append(list, full(d.arg(1))+addr)
			}
		case d.is("least_conn"):
			options += " balance=leastconn"
		case d.is("ip_hash"):
			options += " balance=hash:client"
		case d.is("random"):
			options += " balance=random"
		case d.is("hash"):
			if how := map[string]string{"$request_uri": "hash:path", "$uri": "hash:path", "$remote_addr": "hash:client", "$binary_remote_addr": "hash:client"}[d.arg(1)]; how != "" {
				options += " balance=" + how
			} else {
				n.miss(d.place, d.text(), "balance=hash:path, hash:client, hash:header:NAME or hash:cookie:NAME keep requests together")
			}
		default:
			n.other(d)
		}
	}
	if len(list) == 0 {
		n.miss(up.place, up.text(), "it has no servers")
	}
	return strings.Join(list, ","), options
}

// files translates the directory of a location.
func (n *nginx) files(in scope, l location, path string) string {
	tried := last(in[0], "try_files") // which locations do not inherit
	alias := last(l.block, "alias")
	if isProxied(l.block) || alias.words == nil && in.last("root").words == nil || isApplication(l.block) && oneScript(in) {
		return ""
	}
	option, dir := " root=", in.last("root").arg(1)
	if alias.words != nil || strings.Trim(path, "/") == "" {
		option = " files="
	}
	if alias.words != nil {
		dir = alias.arg(1)
	}
	if strings.Contains(dir, "$") {
		n.miss(l.place, l.text(), "files=/srv/www names a directory; there are no variables")
		return ""
	}
	text := option + value(cmp.Or(strings.TrimSuffix(dir, "/"), "/"))
	if in.last("autoindex").arg(1) == "on" {
		text += " listing=on"
	}
	if isApplication(l.block) {
		if script := n.frontController(in); script != "" {
			text += " fallback=" + value(script)
		}
		return text
	}
	switch fallback := tried.arg(len(tried.words) - 1); {
	case strings.Contains(fallback, ".php"):
		n.miss(tried.place, tried.text(), "no location passes this script to php-fpm")
		return ""
	case !strings.HasPrefix(fallback, "/") || strings.Contains(fallback, "$"):
	case !strings.Contains(fallback, "."):
		n.miss(tried.place, tried.text(), "fallback=/index.html names a file; requests without one go to the servers of the route")
	case alias.words != nil:
		text += " fallback=/" + strings.TrimPrefix(strings.TrimPrefix(fallback, strings.TrimSuffix(path, "/")), "/")
	default:
		text += " fallback=" + fallback
	}
	return text
}

// limits translates what restricts the requests of a location.
func (n *nginx) limits(in scope) (options string) {
	if d := in.last("client_max_body_size"); d.words != nil && strings.Trim(d.arg(1), "0") != "" {
		options += " max-body=" + d.arg(1)
	}
	reading := "proxy_read_timeout"
	if isApplication(in[0]) {
		reading = "fastcgi_read_timeout"
	}
	if limit, ok := duration(nginxTime(in.last(reading).arg(1))); ok {
		options += " timeout-response=" + limit + " timeout-silence=" + limit
	}
	if d := in.last("auth_basic_user_file"); d.words != nil && in.last("auth_basic").arg(1) != "off" {
		options += " auth=" + value(d.arg(1)) + " auth-realm=" + value(cmp.Or(in.last("auth_basic").arg(1), "Restricted"))
	}
	if d := in.last("limit_req"); d.words != nil {
		rate, burst := "", ""
		for _, w := range d.words {
			if v, ok := strings.CutPrefix(w, "zone="); ok {
				rate = n.rates[v]
			}
			if strings.HasPrefix(w, "burst=") {
				burst = " " + w
			}
		}
		if rate == "" {
			n.miss(d.place, d.text(), "rate-limit=10/s burst=20 of a route; its limit_req_zone is not in this file")
		} else {
			options += " rate-limit=" + rate + burst
		}
	}
	return options
}

// nginxTime adds the unit that nginx leaves out.
func nginxTime(s string) string {
	if s != "" && s[len(s)-1] <= '9' {
		return s + "s"
	}
	return s
}

// clients translates allow and deny, of which the first for an address counts; closed: all others are refused.
func (n *nginx) clients(in scope) (allowed string, closed bool) {
	i := slices.IndexFunc(in, func(block []directive) bool {
		return slices.ContainsFunc(block, func(d directive) bool { return d.is("allow") || d.is("deny") })
	})
	if i < 0 {
		return "", false
	}
	var networks []string
	for _, d := range in[i] {
		switch {
		case d.is("deny", "all"):
			return strings.Join(networks, ","), true
		case d.is("allow", "all"):
			return "", false
		case d.is("allow"):
			networks = append(networks, d.arg(1))
		case d.is("deny"):
			n.miss(d.place, d.text(), "a route for these networks in front of this one refuses them: if-client="+d.arg(1)+" answer=403")
		}
	}
	return "", false
}

// nginxVariables are those that headers can hold.
var nginxVariables = strings.NewReplacer(
	"$remote_addr", "{client}", "$request_uri", "{uri}", "$upstream_addr", "{server}", "$server_name", "{host}", "$http_host", "{host}", "$host", "{host}", "$scheme", "{proto}", "$server_port", "{port}", "$request_id", "{id}", "$remote_user", "{user}",
)

// ownHeaders are those that the proxy sets by itself.
var ownHeaders = words("x-forwarded-for x-forwarded-proto x-forwarded-host upgrade connection content-length transfer-encoding te expect x-forwarded-ssl x-scheme accept-encoding proxy")

// headers translates changes of headers.
func (n *nginx) headers(in scope, l location) (options string) {
	ownHost, told := false, decisions(in)
	for _, d := range in.all("proxy_set_header") {
		name, text := d.arg(1), strings.Join(d.from(2), " ")
		ownHost = ownHost || strings.EqualFold(name, "host")
		if ownHeaders[strings.ToLower(name)] || strings.EqualFold(name, "host") && (strings.HasPrefix(text, "$host") || strings.HasPrefix(text, "$http_host")) {
			continue
		}
		if told[text] != "" {
			continue // auth-copy has it
		}
		if text == "$http_"+strings.ToLower(strings.ReplaceAll(name, "-", "_")) {
			continue // as it came
		}
		options += n.edit(d, "request-header=", name, text)
	}
	pass := last(l.block, "proxy_pass").arg(1)
	if !ownHost && strings.HasPrefix(pass, "http://") {
		n.note("servers get the visitor's Host; nginx sends that of proxy_pass where proxy_set_header does not set it: request-header=Host:NAME of a route")
	}
	if !ownHost && strings.HasPrefix(pass, "https://") {
		if u, err := url.Parse(pass); err == nil && n.upstreams[u.Host].words == nil && strings.Contains(u.Hostname(), ".") {
			options += " request-header=Host:" + u.Host // as nginx does
		}
	}
	for _, d := range in.all("proxy_hide_header") {
		options += " response-header=-" + d.arg(1)
	}
	return options + n.responseHeaders(in)
}

// responseHeaders translates add_header and expires.
func (n *nginx) responseHeaders(in scope) (options string) {
	limit := ""
	if n := age(in.last("expires").arg(1)); n > 0 {
		limit = fmt.Sprint("max-age=", n)
	}
	for _, d := range in.all("add_header") {
		text := d.arg(2)
		if d.is("add_header", "Set-Cookie") && decisions(in)[text] == "Set-Cookie" {
			continue // the cookies of a decision go to the visitor
		}
		if text == "" || strings.EqualFold(d.arg(1), "content-length") {
			continue // nginx sends no empty ones, and the length is the proxy's own
		}
		if limit != "" && strings.EqualFold(d.arg(1), "cache-control") { // nginx sends both
			text, limit = limit+", "+text, ""
		}
		options += n.edit(d, "response-header=", d.arg(1), text)
	}
	if limit != "" {
		options += " response-header=Cache-Control:" + limit
	}
	return options
}

// age returns the seconds of expires; 0 for one that is no time.
func age(s string) int {
	if s == "max" {
		return 315360000
	}
	if s == "" || s[0] < '0' || s[0] > '9' {
		return 0
	}
	unit := map[byte]int{'s': 1, 'm': 60, 'h': 3600, 'd': 86400, 'w': 7 * 86400, 'M': 30 * 86400, 'y': 365 * 86400}[s[len(s)-1]]
	n, _ := strconv.Atoi(strings.TrimRight(s, "smhdwMy"))
	return n * max(1, unit)
}

func (n *nginx) edit(d directive, side, name, text string) string {
	if text == "" {
		return " " + side + "-" + name
	}
	if text = nginxVariables.Replace(text); strings.Contains(text, "$") {
		n.miss(d.place, d.text(), whatValuesHold)
		return ""
	}
	return " " + side + name + ":" + value(text)
}
