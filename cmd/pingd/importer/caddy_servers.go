package importer

import (
	"regexp"
	"slices"
	"strings"
)

// caddyPolicies are Caddy's ways to pick a server.
var caddyPolicies = map[string]string{
	"round_robin": "", "random": "", "first": "", "weighted_round_robin": "", "least_conn": "leastconn", "random_choose": "random", "ip_hash": "hash:client",
	"client_ip_hash": "hash:client", "uri_hash": "hash:path", "cookie": "", "header": "",
}

// caddyTimes are options of reverse_proxy that take a time.
var caddyTimes = map[string]string{"health_interval": "check-interval", "health_timeout": "check-timeout", "response_header_timeout": "timeout-response", "read_timeout": "timeout-silence"}

// caddyValued are those that take the same value.
var caddyValued = map[string]string{
	"health_uri": "check", "health_path": "check", "health_port": "check-port", "health_passes": "check-rise", "health_fails": "check-fall",
	"tls_server_name": "tls-name", "tls_trusted_ca_certs": "tls-ca",
}

// caddyQuiet need nothing.
var caddyQuiet = words(`flush_interval buffer_requests buffer_responses request_buffers response_buffers max_buffer_size lb_retries lb_try_duration lb_try_interval
	fail_duration fail_timeout max_fails unhealthy_status unhealthy_latency unhealthy_request_count stream_timeout stream_close_delay trusted_proxies verbose_logs health_follow_redirects health_method dial_timeout
	write_timeout keepalive keepalive_idle_conns keepalive_idle_conns_per_host keepalive_interval compression max_conns_per_host tls_timeout read_buffer
	write_buffer max_response_header dial_fallback_delay expect_continue_timeout resolvers tls_renegotiation transparent websocket proxy_protocol_off`)

// reverseProxy translates the servers of a site.
func (c *caddy) reverseProxy(d directive, in *context) string {
	addrs := d.from(1)
	if d.is("proxy") { // of Caddy 1
		if addrs = d.from(2); d.arg(1) != "/" {
			some, why := inside(in.some, []match{{options: []string{"if-path=" + escapePath(d.arg(1)) + "*"}}})
			if why != "" {
				c.miss(d.place, d.text(), why)
				return ""
			}
			in.some = some
		}
	}
	options, tls := c.serverOptions(d.block, &addrs)
	var servers []string
	for _, a := range addrs {
		if file, ok := strings.CutPrefix(a, "unix/"); ok {
			servers = append(servers, "unix:"+file)
			continue
		}
		scheme, host, ok := strings.Cut(a, "://")
		if !ok {
			scheme, host = "http", a
		}
		if host = strings.TrimSuffix(host, "/"); strings.HasPrefix(host, ":") {
			host = "localhost" + host
		}
		if host == "" || strings.ContainsAny(host, "{}/") {
			c.miss(d.place, d.text(), "servers are host:port or unix//FILE: there are no variables")
			return ""
		}
		for _, h := range eachPort([]string{host}) {
			if scheme == "https" || tls {
				if scheme = "https"; !strings.Contains(h, ":") {
					h += ":443"
				}
				h = "https://" + h
			} else if !strings.Contains(h, ":") && !isUnset(h) {
				h += ":80"
			}
			servers = append(servers, h)
		}
		if scheme == "h2c" && !strings.Contains(options, "proto=h2") {
			options += " proto=h2"
		}
	}
	if servers == nil {
		c.miss(d.place, d.text(), "it has no servers")
		return ""
	}
	return "=" + strings.Join(servers, ",") + options
}

// application translates php_fastcgi, with the files beside the scripts.
func (c *caddy) application(d directive, in *context) string {
	root, front, options := in.root, "/index.php", " proto=fastcgi"
	var rest []directive
	for _, o := range d.block {
		switch text := o.arg(len(o.words) - 1); o.arg(0) {
		case "root":
			if options += " fastcgi-root=" + value(text); in.root == "." {
				root = text
			}
		case "index":
			if text == "off" {
				front = ""
			} else {
				options, front = options+" fastcgi-index="+text, "/"+text
			}
		case "try_files":
			if front = ""; strings.Contains(text, ".php") {
				front = "/" + strings.TrimPrefix(strings.TrimSuffix(text, "?{query}"), "/")
			}
		case "env":
			if strings.Contains(text, "{") {
				c.miss(o.place, o.text(), "fastcgi-param=NAME:VALUE of a route has a fixed text")
			} else {
				options += " fastcgi-param=" + o.arg(1) + ":" + value(text)
			}
		case "split", "resolve_root_symlink", "capture_stderr":
		default:
			rest = append(rest, o)
		}
	}
	if strings.Contains(root+strings.Replace(front, "={path}", "", 1), "{") {
		c.miss(d.place, d.text(), "files=/srv/www names a directory, and fallback=/index.php a script; there are no variables")
		return ""
	}
	d.block = rest
	target := c.reverseProxy(d, in)
	if target == "" {
		return ""
	}
	option := " files="
	if in.dir == "" && onlyPath(in.some) != "" {
		option = " root="
	}
	if target += options + option + value(root); front != "" {
		target += " fallback=" + front
	}
	return target
}

// serverOptions translates the block of reverse_proxy, and of the transport in it.
func (c *caddy) serverOptions(block []directive, addrs *[]string) (options string, tls bool) {
	for _, o := range block {
		name := o.arg(0)
		switch {
		case caddyQuiet[name]:
		case name == "to":
			*addrs = slices.Concat(*addrs, o.from(1))
		case name == "transport" && o.arg(1) == "http":
			more, secure := c.serverOptions(o.block, addrs)
			options, tls = options+more, tls || secure
		case name == "tls":
			tls = true
		case name == "tls_insecure_skip_verify":
			options, tls = options+" tls-verify=off", true
		case name == "versions":
			if slices.Contains(o.words, "h2c") {
				options += " proto=h2"
			}
		case name == "proxy_protocol":
			options += " send-proxy=" + o.arg(1)
		case name == "header_up" || name == "header_upstream":
			if to := strings.ToLower(o.arg(1)); strings.HasPrefix(to, "x-forwarded-") || to == "host" && (o.arg(2) == "{host}" || o.arg(2) == "{http.request.host}") || to == "upgrade" || to == "connection" {
				continue // as the proxy does by itself
			}
			if strings.EqualFold(o.arg(1), "host") && strings.Contains(o.arg(2), "upstream_hostport") && len(*addrs) == 1 {
				_, host, _ := strings.Cut("//"+strings.TrimPrefix(strings.TrimPrefix((*addrs)[0], "https://"), "http://"), "//")
				options += " request-header=Host:" + host
				continue
			}
			options += c.edit(o, "request-header=", o.from(1))
		case name == "header_down" || name == "header_downstream":
			options += c.edit(o, "response-header=", o.from(1))
		case name == "lb_policy" || name == "policy":
			how, ok := caddyPolicies[o.arg(1)]
			switch {
			case !ok:
				c.miss(o.place, o.text(), "balance=roundrobin, leastconn, random, hash:client, hash:path or hash:header:NAME")
			case o.arg(1) == "cookie":
				options += " sticky=" + orDefault(o.arg(2), "lb")
			case o.arg(1) == "header":
				options += " balance=hash:header:" + o.arg(2)
			case how != "":
				options += " balance=" + how
			}
		case caddyTimes[name] != "":
			if t, ok := duration(o.arg(1)); ok {
				options += " " + caddyTimes[name] + "=" + t
			}
		case caddyValued[name] != "":
			options += " " + caddyValued[name] + "=" + value(o.arg(1))
		case name == "health_status":
			options += " check-status=" + strings.ReplaceAll(o.arg(1), "2xx", "200-299")
		default:
			c.miss(o.place, o.text(), "a server has no option "+name)
		}
	}
	return options, tls
}

func orDefault(s, otherwise string) string {
	if s == "" {
		return otherwise
	}
	return s
}

// write writes the routes of all sites.
func (c *caddy) write() {
	plain, tls := map[string]bool{}, map[string]bool{}
	for _, s := range c.sites {
		for _, p := range s.plain {
			plain[p] = true
		}
		for _, p := range s.tls {
			tls[p] = true
		}
	}
	if c.selfSigned {
		c.join("proxy-cert", "self-signed")
		c.note("proxy-cert = self-signed makes a certificate, of which browsers warn; for one of mkcert or another authority: proxy-cert = FILE")
	}
	if tls[c.httpsPort] && !plain[c.httpPort] && !c.noHTTPS { // Caddy sends visitors there too
		c.join("proxy-addr", "0.0.0.0:"+c.httpPort)
		if len(plain) == 0 {
			c.set("redirect-https", c.httpsPort)
		}
	}
	if c.has("proxy-acme") {
		c.set("role", "proxy,store") // which keeps the certificates
	}
	for _, s := range c.sites {
		only := ""
		if ports := slices.Concat(s.plain, s.tls); len(ports) < len(plain)+len(tls) {
			only = " if-listener=" + strings.Join(ports, ",")
		}
		for _, host := range s.hosts {
			if len(s.plain) == 0 && slices.Contains(s.tls, c.httpsPort) && len(plain) > 0 && !c.noHTTPS && (host != "" || !plain[c.httpPort]) {
				port := strings.TrimSuffix(":"+c.httpsPort, ":443")
				to := " redirect=308:https://" + host + port
				if host == "" || strings.HasPrefix(host, "*") {
					to = " location=308:https://{host}" + port + "{uri}"
				}
				c.add("route", host+"/"+to+" if-listener="+c.httpPort)
			}
			c.routes(s, host, only)
		}
	}
}

// redirected is a redirect to which a route appends what follows its path.
var redirected = regexp.MustCompile(` redirect=(\S+)`)

// routes writes those of a site for one of its names. pingd prefers the longer path and Caddy the
// first rule: an earlier rule therefore has a route at the paths of the later ones, too.
func (c *caddy) routes(s *site, host, only string) {
	taken := map[string]bool{} // places with conditions: what follows for the same gets no requests
	for i, r := range s.rules {
		if r.host != "" && host != "" && r.host != host {
			continue
		}
		own := routePath(r)
		at := []string{own}
		for _, later := range s.rules[i+1:] {
			if p := routePath(later); p != own && own == "/" && mayBeBelow(pathsOf(r.match), p) && !slices.Contains(at, p) {
				at = append(at, p)
			}
		}
		at = withoutShorter(at, pathsOf(r.match))
		for _, path := range at {
			options, rest := r.options, r.rest+joined(r.extras)
			if whole := pathsOf(r.match); path == own && path != "/" && (whole == path+"*" || whole == strings.TrimSuffix(path, "/")+"*") {
				options = slices.DeleteFunc(slices.Clone(options), func(o string) bool { return strings.HasPrefix(o, "if-path=") })
				if r.dir == "" && whole == path+"*" {
					c.note("a route for /x/ is for /x, too; /x/* of Caddy is not")
				}
			}
			if strings.HasPrefix(rest, "=") && (r.dir != "" || r.before != "") {
				if seen := strings.TrimSuffix(path, "/"); r.dir == "" && seen != "" {
					rest += " path=" + r.before + seen
				} else {
					rest += " path=" + orDefault(r.before, "/")
				}
			}
			if path != "/" && r.dir == "" { // the path is a part of the file's
				if rest = strings.Replace(rest, " files=", " root=", 1); !strings.Contains(rest, " rewrite=") {
					rest = redirected.ReplaceAllString(rest, " location=$1{uri}")
				}
			}
			where := orDefault(r.host, host) + path
			if taken[where] || taken[where+joined(options)] {
				continue
			}
			taken[where+joined(options)] = true
			c.add("route", where+rest+joined(options)+only)
		}
	}
}

// routePath returns the path of the route for a rule: that of a whole directory, else the root.
func routePath(r caddyRule) string {
	if r.dir != "" {
		return r.dir
	}
	dir, whole := strings.CutSuffix(pathsOf(r.match), "/*")
	if !whole || dir == "" || strings.ContainsAny(dir, "*,") || strings.HasPrefix(dir, expression) {
		return "/"
	}
	return dir + "/"
}

// withoutShorter takes out routes that get none of the requests for these paths, because a longer one is for all.
func withoutShorter(at []string, paths string) []string {
	if strings.HasPrefix(paths, expression) {
		return at
	}
	longest := 0
	for _, dir := range at {
		all := paths != ""
		for p := range strings.SplitSeq(paths, ",") {
			beginning, _, open := strings.Cut(p, "*")
			all = all && (strings.HasPrefix(beginning, dir) || !open && beginning+"/" == dir)
		}
		if all {
			longest = max(longest, len(dir))
		}
	}
	return slices.DeleteFunc(at, func(dir string) bool { return len(dir) < longest })
}

// mayBeBelow reports whether one of the paths may be below a directory.
func mayBeBelow(paths, dir string) bool {
	if expr, ok := strings.CutPrefix(paths, expression); ok {
		begins := beginningOf(expr)
		return strings.HasPrefix(begins+"/", dir) || strings.HasPrefix(dir, begins)
	}
	for p := range strings.SplitSeq(paths, ",") {
		beginning, _, open := strings.Cut(p, "*")
		if strings.HasPrefix(beginning+"/", dir) || // a route is for the name of its directory, too
			open && strings.HasPrefix(dir, beginning) {
			return true
		}
	}
	return false
}
