package importer

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// caddyOrder is the order in which Caddy runs the directives that answer.
var caddyOrder = []string{"redir", "handle", "handle_path", "route", "abort", "error", "respond", "proxy", "reverse_proxy", "php_fastcgi", "file_server"}

// caddyNeedless are directives that pingd does not need: it behaves so, or has nothing to set.
var caddyNeedless = words(`log skip_log log_skip log_append log_name tracing metrics vars gzip errors push fs websocket`)

// caddyWhy says what there is instead of a directive.
var caddyWhy = map[string]string{
	"uri": "path=/ of a route takes the route's path off, path=/v2 replaces it", "templates": "bodies are not changed", "map": "there are no variables", "method": "methods are not changed",
	"intercept": "error-pages = DIRECTORY has pages for the proxy's own errors", "acme_server": "pingd issues no certificates",
}

// caddyRule is a rule for some requests of a site, in the order of Caddy, which takes the first.
type caddyRule struct {
	match
	dir    string // path of the route, such as /api/, which the server does not see
	before string // what the server sees before the path, such as /v2
	rest   string // target and options
	extras []string
	but    []match // requests that it is not for
	place  place
	text   string
}

// place of a directive in its site.
type context struct {
	requests
	dir    string // that handle_path takes off
	before string // that rewrite puts before the path
	root   string // directory of file_server
	spare  string // file for requests without one
	extras []extra
	// literal is set in "route", whose lines run in their order.
	literal bool
}

// serve translates a site.
func (c *caddy) serve(s *site) {
	c.lines(s, s.block, context{requests: requests{some: []match{{}}}, root: "."})
	s.rules = c.except(s.rules)
}

// lines translates the directives of a site, or of a block in it.
func (c *caddy) lines(s *site, block []directive, in context) {
	for _, d := range block {
		if strings.HasPrefix(d.arg(0), "@") {
			s.matchers[d.arg(0)] = d
		}
	}
	outer := in.extras
	var extras []extra
	var answers []answering
	for _, full := range block {
		d, own, why := c.matcher(s, full)
		if in.dir != "" {
			own = requests{below(in.dir, own.some), below(in.dir, own.but)}
		}
		some, but := own.some, slices.Concat(in.but, own.but)
		if why == "" {
			some, why = inside(in.some, some)
		}
		whole := d.arg(1) == full.arg(1)
		switch {
		case strings.HasPrefix(d.arg(0), "@") || caddyNeedless[d.arg(0)]:
		case why != "":
			c.miss(full.place, full.text(), why)
		case len(some) == 0: // no request gets there
		case slices.Contains(caddyOrder, d.arg(0)):
			answers = append(answers, answering{s.withExpression(full, d), requests{some, but}})
		case (d.is("root") || d.is("try_files")) && (own.but != nil || joined(own.some[0].options) != ""):
			c.miss(full.place, full.text(), "it holds for all requests of a route: write it into a handle for these requests")
		case d.is("root"):
			in.root = d.arg(1)
		case d.is("try_files"):
			c.tryFiles(full, &in)
		case c.connection(d):
		case d.is("uri", "strip_prefix") && whole && len(in.some) == 1 && onlyPath(in.some) != "" && strings.TrimSuffix(onlyPath(in.some), "/") == strings.TrimSuffix(d.arg(2), "/"):
			in.dir = strings.TrimSuffix(d.arg(2), "/") + "/"
		case d.is("rewrite") && (c.rewrite(d, whole || strings.HasSuffix(full.arg(1), "*") && joined(some[0].options) == joined(in.some[0].options), &in) || len(some) == 1 && pathsOf(some[0]) == "/" && strings.HasPrefix(d.arg(1), "/index.")):
		case d.is("rewrite") || d.is("rewrite_regexp"):
			if option := c.rewritten(s, full, d, block); option != "" {
				extras = append(extras, extra{full, requests{some, own.but}, []string{option}, false})
			}
		default:
			if options, guard, ok := c.extras(d, in); ok {
				if strings.HasPrefix(d.arg(0), "basic") && slices.ContainsFunc(some, func(m match) bool { return pathsOf(m) != "" }) {
					c.miss(full.place, full.text(), "Caddy compares paths without their case, pingd with it: if the server takes /ADMIN for /admin, auth=FILE has to be on all of its routes")
				}
				extras = append(extras, extra{full, requests{some, own.but}, options, guard})
				continue
			}
			c.miss(full.place, full.text(), cmp.Or(caddyWhy[d.arg(0)], "there is no such setting"))
		}
	}
	if !in.literal {
		slices.SortStableFunc(extras, laterExtra)
	}
	in.extras = slices.Concat(outer, extras)
	in.sort(answers)
	c.answers(s, answers, in, outer)
}

// connection translates a directive about connections and codings; ok is false for others.
func (c *caddy) connection(d directive) (ok bool) {
	switch {
	case d.is("tls"):
		c.tls(d)
	case d.is("bind"):
		if !isBindable(d) {
			c.miss(d.place, d.text(), "write the address in front of the port: proxy-addr = 10.0.0.5:80, or unix:FILE")
		}
	case d.is("encode"):
		c.encode(d)
	default:
		return false
	}
	return true
}

// answering is a directive that answers requests, and which.
type answering struct {
	directive
	requests
}

// sort puts directives into the order in which Caddy tries them.
func (in *context) sort(answers []answering) {
	if in.literal {
		return
	}
	slices.SortStableFunc(answers, func(a, b answering) int {
		if order := slices.Index(caddyOrder, a.arg(0)) - slices.Index(caddyOrder, b.arg(0)); order != 0 && !(strings.HasPrefix(a.arg(0), "handle") && strings.HasPrefix(b.arg(0), "handle")) {
			return order
		}
		if longer := len(onlyPath(b.some)) - len(onlyPath(a.some)); longer != 0 {
			return longer
		}
		return len(joined(b.some[0].options)) - len(joined(a.some[0].options))
	})
}

// answers translates the directives of a block that answer requests. outer is what holds around the block.
func (c *caddy) answers(s *site, answers []answering, in context, outer []extra) {
	scripts := slices.ContainsFunc(answers, func(d answering) bool {
		return d.is("php_fastcgi") && joined(d.some[0].options) == joined(in.some[0].options)
	})
	for _, d := range answers {
		if scripts && d.is("file_server") && d.block == nil && joined(d.some[0].options) == joined(in.some[0].options) {
			continue // the route of the scripts has the files
		}
		inner := in
		inner.requests = d.requests
		if d.is("redir") { // it comes before passwords and limits of its block
			inner.extras = slices.DeleteFunc(slices.Clone(in.extras), func(e extra) bool { return e.guard && !slices.ContainsFunc(outer, e.same) })
		}
		c.answer(s, d.directive, inner)
	}
}

// answer translates a directive that answers requests.
func (c *caddy) answer(s *site, d directive, in context) {
	rest := ""
	switch d.arg(0) {
	case "handle", "route", "handle_path":
		if d.is("handle_path") {
			in.dir = onlyPath(in.some)
			if !strings.HasSuffix(in.dir, "/") {
				in.dir += "/"
			}
		}
		in.literal = d.is("route")
		c.lines(s, d.block, in)
		return
	case "abort":
		rest = " answer=403"
	case "error":
		rest = " answer=" + cmp.Or(d.arg(len(d.words)-1), "500")
	case "respond":
		rest = c.respond(d)
	case "redir":
		rest = c.redir(d, in)
	case "reverse_proxy", "proxy":
		rest = c.reverseProxy(d, &in)
	case "php_fastcgi":
		rest = c.application(d, &in)
	case "file_server":
		rest = c.fileServer(d, in)
	default:
		c.miss(d.place, d.text(), caddyWhy[d.arg(0)])
	}
	if rest == "" {
		return
	}
	var rules []caddyRule
	for _, m := range in.some {
		rules = append(rules, caddyRule{match: m, dir: in.dir, before: in.before, rest: rest, but: in.but, place: d.place, text: d.text()})
	}
	s.rules = append(s.rules, c.withExtras(rules, in.extras)...)
}

func (c *caddy) respond(d directive) string {
	status, text := "200", ""
	for _, w := range d.from(1) {
		if isStatus(w) {
			status = w
		} else {
			text = w
		}
	}
	for _, o := range d.block {
		if o.is("body") {
			text = o.arg(1)
		}
	}
	if caddyPlaceholder.MatchString(text) {
		c.miss(d.place, d.text(), "an answer is a fixed text: answer=200:ok")
		return ""
	}
	if text == "" {
		return " answer=" + status
	}
	answer := " answer=" + status + ":" + value(text)
	if strings.ContainsAny(text[:1], "{[") && json.Valid([]byte(text)) {
		answer += " response-header=Content-Type:application/json"
	}
	return answer
}

// caddyPlaceholder is a value that Caddy puts in.
var caddyPlaceholder = regexp.MustCompile(`\{[a-z][a-z_]*(\.[\w*-]+)*\}`)

func (c *caddy) redir(d directive, in context) string {
	to, code := d.arg(1), map[string]string{"": "302", "temporary": "302", "permanent": "301"}[d.arg(2)]
	if code == "" {
		code = d.arg(2)
	}
	if prefix, all := strings.CutSuffix(to, "{uri}"); all && !strings.Contains(prefix, "{") && isStatus(code) && (in.dir != "" || len(in.some) == 1 && in.some[0].options == nil) {
		return " redirect=" + code + ":" + prefix
	}
	if d.block != nil && in.dir == "" {
		m, why := moveOf(directive{words: []string{"rewrite", d.block[0].arg(1), caddyGroup.ReplaceAllString(to, "$$$1"), "redirect"}})
		if why == "" && isStatus(code) && !strings.ContainsAny(m.origin+groupReference.ReplaceAllString(m.to, ""), "{}") {
			return m.option() + "? redirect=" + code + ":" + m.origin + "/" // without the query of the request
		}
	}
	to = strings.NewReplacer("{scheme}", "{proto}", "{http.request.scheme}", "{proto}", "{http.request.host}", "{host}", "{http.request.uri}", "{uri}").Replace(to)
	rest := strings.NewReplacer("{proto}", "", "{host}", "", "{uri}", "").Replace(to)
	if caddyPlaceholder.MatchString(rest) || !isStatus(code) || in.dir != "" && strings.Contains(to, "{uri}") {
		c.miss(d.place, d.text(), "location=301:https://{host}/new{uri} of a route has these variables and {proto}")
		return ""
	}
	return " location=" + code + ":" + value(to)
}

func (c *caddy) fileServer(d directive, in context) string {
	root, listing := in.root, ""
	for _, o := range append(slices.Clip(d.block), directive{place: d.place, words: d.from(1)}) {
		switch o.arg(0) {
		case "root":
			root = o.arg(1)
		case "browse":
			if listing = " listing=on"; len(o.words) > 1 {
				c.miss(o.place, o.text(), "the pages for directories have no templates")
			}
		}
	}
	if strings.Contains(root, "{") {
		c.miss(d.place, d.text(), "files=/srv/www names a directory; there are no variables")
		return ""
	}
	text := " files=" + value(root) + listing
	if in.spare != "" {
		text += " fallback=" + value(in.spare)
	}
	return text
}

func (c *caddy) tls(d directive) {
	switch {
	case len(d.words) == 3:
		c.pair(d, d.arg(1), d.arg(2))
	case strings.Contains(d.arg(1), "@"):
		c.set("proxy-acme-email", d.arg(1))
	case len(d.words) == 1 || isUnset(d.arg(1)) || slices.Contains([]string{"off", "internal", "self_signed"}, d.arg(1)):
	default:
		c.miss(d.place, d.text(), "proxy-cert = FILE,... names certificates with their keys")
	}
	for _, o := range d.block {
		if o.is("on_demand") && d.is("tls", "internal") {
			continue // pingd's own certificate is there from the start
		}
		if o.is("dns") || o.is("on_demand") || o.is("issuer") || o.is("client_auth") {
			c.miss(o.place, o.text(), "certificates are obtained for proxy-acme = HOST over port 80 or 443, or lie in proxy-cert = DIRECTORY")
		}
	}
}

func (c *caddy) encode(d directive) {
	var codings []string
	for _, w := range d.from(1) {
		if w == "gzip" || w == "zstd" || w == "br" {
			codings = append(codings, w)
		}
	}
	for _, o := range d.block {
		if o.is("gzip") || o.is("zstd") {
			codings = append(codings, o.arg(0))
		}
	}
	if codings == nil {
		codings = []string{"zstd", "gzip"}
	}
	c.set("proxy-compress", strings.Join(slices.Compact(codings), " "))
}

// options translates changes of headers and limits.
func (c *caddy) options(d directive) (options string) {
	lines := d.block
	if len(d.words) > 1 {
		lines = append([]directive{{place: d.place, words: d.from(1)}}, lines...)
	}
	side := map[string]string{"header": "response-header=", "request_header": "request-header="}[d.arg(0)]
	for _, l := range lines {
		if l.is("max_size") {
			options += " max-body=" + strings.ToLower(strings.TrimSuffix(strings.TrimSuffix(l.arg(1), "B"), "i"))
			continue
		}
		if side != "" && !l.is("defer") {
			options += c.edit(l, side, l.words)
		}
	}
	return options
}

// caddyValues are the placeholders that headers can hold.
var caddyValues = strings.NewReplacer(
	"{remote_host}", "{client}", "{http.request.remote.host}", "{client}", "{client_ip}", "{client}", "{remote}", "{client}", "{hostport}", "{host}",
	"{http.request.host}", "{host}", "{scheme}", "{proto}", "{http.request.scheme}", "{proto}", "{port}", "{port}", "{http.request.uuid}", "{id}",
)

// edit translates a change of a header: NAME VALUE, +NAME VALUE or -NAME.
func (c *caddy) edit(d directive, side string, words []string) string {
	name := strings.TrimSuffix(strings.TrimPrefix(words[0], ">"), ":")
	if rest, removed := strings.CutPrefix(name, "-"); removed {
		return " " + side + "-" + rest
	}
	text := ""
	if len(words) > 1 {
		text = caddyValues.Replace(words[1])
	}
	plain := strings.NewReplacer("{client}", "", "{host}", "", "{proto}", "", "{port}", "", "{id}", "").Replace(text)
	if own, ok := strings.CutPrefix(strings.Replace(text, "{http.request.header.", "{header.", 1), "{header."); ok && strings.EqualFold(own, name+"}") {
		return "" // as it came
	}
	if len(words) > 2 || strings.HasPrefix(name, "?") || text == "" || strings.Contains(plain, "{") {
		c.miss(d.place, d.text(), "a route sets a header to a value: NAME:VALUE, which can hold {client}, {host}, {proto}, {port} and {id}")
		return ""
	}
	return " " + side + name + ":" + value(text)
}
