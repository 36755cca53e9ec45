package importer

import (
	"cmp"
	"net"
	"slices"
	"strings"
)

// nginxNeedless are directives of nginx that pingd does not need: it behaves so, or has nothing to set.
var nginxNeedless = words(`user worker_processes worker_connections worker_rlimit_nofile worker_priority worker_cpu_affinity worker_shutdown_timeout pid error_log
	access_log log_format events use multi_accept accept_mutex daemon master_process load_module env pcre_jit thread_pool default_type types types_hash_max_size
	types_hash_bucket_size server_names_hash_bucket_size server_names_hash_max_size server_name_in_redirect port_in_redirect absolute_redirect
	variables_hash_max_size variables_hash_bucket_size map_hash_max_size map_hash_bucket_size sendfile sendfile_max_chunk tcp_nopush tcp_nodelay
	directio aio keepalive_timeout keepalive_requests keepalive_time keepalive keepalive_disable send_timeout client_header_timeout client_body_timeout
	client_header_buffer_size large_client_header_buffers client_body_buffer_size client_body_temp_path client_body_in_file_only connection_pool_size
	request_pool_size reset_timedout_connection lingering_close lingering_time lingering_timeout ignore_invalid_headers underscores_in_headers merge_slashes
	output_buffers postpone_output open_file_cache open_file_cache_valid open_file_cache_min_uses open_file_cache_errors log_not_found log_subrequest
	server_tokens charset charset_types source_charset etag if_modified_since chunked_transfer_encoding msie_padding recursive_error_pages
	proxy_buffering proxy_buffer_size proxy_buffers proxy_busy_buffers_size proxy_temp_file_write_size proxy_max_temp_file_size proxy_temp_path
	proxy_request_buffering proxy_http_version proxy_redirect proxy_connect_timeout proxy_send_timeout proxy_next_upstream proxy_next_upstream_timeout
	proxy_next_upstream_tries proxy_ignore_client_abort proxy_headers_hash_max_size proxy_headers_hash_bucket_size proxy_cache_bypass proxy_no_cache
	proxy_pass_request_headers proxy_pass_request_body proxy_socket_keepalive proxy_ssl_session_reuse proxy_ssl_protocols proxy_ssl_ciphers
	proxy_pass_header proxy_force_ranges proxy_cookie_path proxy_cookie_domain proxy_cookie_flags proxy_buffer proxy_timeout grpc_read_timeout grpc_send_timeout
	grpc_set_header grpc_socket_keepalive ssl_protocols ssl_ciphers ssl_prefer_server_ciphers ssl_session_cache ssl_session_timeout ssl_session_tickets ssl_dhparam ssl_ecdh_curve
	ssl_stapling ssl_stapling_verify ssl_buffer_size ssl_early_data ssl_session_ticket_key ssl_trusted_certificate ssl_conf_command resolver resolver_timeout
	gzip_vary gzip_proxied gzip_comp_level gzip_buffers gzip_http_version gzip_disable gzip_static gunzip http2 http2_max_concurrent_streams http2_push_preload
	http2_max_field_size http2_max_header_size http2_recv_timeout http2_chunk_size http3 http3_hq quic_retry quic_gso ssl_reject_handshake satisfy
	index zone limit_req_log_level limit_conn_log_level limit_req_status limit_conn_status map_hash disable_symlinks max_ranges internal real_ip_recursive stub_status break proxy_intercept_errors proxy_cache_min_uses proxy_cache_lock`)

// nginxWhy says what there is instead of a directive.
var nginxWhy = map[string]string{
	"uwsgi_pass": "pingd speaks HTTP and FastCGI to servers: uwsgi --http, or gunicorn",
	"scgi_pass":  "pingd speaks HTTP and FastCGI to servers", "memcached_pass": "pingd speaks HTTP and FastCGI to servers",
	"fastcgi_cache": "the proxy keeps no copies of responses",
	"if":            "a route can be for some methods, headers, networks and paths: if-method=, if-header=, if-client=, if-path=",
	"set":           "there are no variables",
	"split_clients": "weights divide the requests: --backend='HOST:PORT weight=9'",
	"error_page":    "errors=DIRECTORY of a route, or error-pages = DIRECTORY, has pages such as 503.html and 404.html",
	"proxy_cache":   "the proxy keeps no copies of responses", "proxy_cache_path": "the proxy keeps no copies of responses", "proxy_cache_valid": "the proxy keeps no copies of responses",
	"proxy_cache_key": "the proxy keeps no copies of responses", "proxy_cache_use_stale": "the proxy keeps no copies of responses",
	"limit_conn": "proxy-maxconn bounds all requests, maxconn= those of a server, rate-limit= those of an address", "limit_conn_zone": "proxy-maxconn bounds all requests, rate-limit= those of an address",
	"ssl_client_certificate": "visitors are not asked for certificates", "ssl_verify_client": "visitors are not asked for certificates",
	"mirror": "requests go to one server", "sub_filter": "bodies are not changed",
	"add_trailer": "bodies are not changed", "proxy_ignore_headers": "response-header=-NAME of a route removes a header",
	"real_ip_header": "proxies in front that proxy-trusted names tell the visitor's address in X-Forwarded-For or Forwarded",
}

// translated are the directives that location and server read, each where it counts.
var translated = words(`location server_name listen ssl ssl_certificate ssl_certificate_key proxy_pass grpc_pass root alias try_files return add_header proxy_set_header
	client_max_body_size proxy_read_timeout fastcgi_pass auth_basic auth_basic_user_file allow deny limit_req gzip gzip_types gzip_min_length expires proxy_ssl_verify
	auth_request auth_request_set proxy_hide_header proxy_ssl_name proxy_ssl_server_name proxy_ssl_trusted_certificate proxy_ssl_certificate proxy_ssl_certificate_key`)

// nginx translates one file.
type nginx struct {
	*Result
	upstreams map[string]directive
	rates     map[string]string    // of limit_req_zone, by the name of the zone
	maps      map[string]directive // "map" and "geo", by the name of the variable
	chosen    int                  // routes for values of maps
	servers   []*virtual
	absent    []directive // includes of files of which there are none
}

const noFile = "there is no such file here"

// virtual is a server block.
type virtual struct {
	directive
	outer        []directive // directives around it
	names        []string    // host names; "" for all others
	named        []directive // server_name whose names are no patterns of routes
	patterns     []string    // for them, as if-header=Host: has them
	first        []string    // ports for which it is the default_server
	standard     []string    // ports of which it has the requests to all other names
	plain, tls   []string    // ports
	redirectsAll bool        // it only sends visitors to https
	ifs          []directive // conditions for all its locations
}

func translateNginx(r *Result, text string, with Surroundings) error {
	include := with.Include
	all, err := parseNginx("", r.environment(r.template(text, with.Env), with.Env))
	if err == nil {
		left := maxIncludes
		all, err = includes(all, include, &left)
	}
	if err != nil {
		return err
	}
	all = plainer(all, nil)
	r.set("role", "proxy")
	n := &nginx{Result: r, upstreams: map[string]directive{}, rates: map[string]string{}, maps: map[string]directive{}}
	n.collect(all, all)
	n.elsewhere(all)
	seen, ports := map[string]int{}, map[string]bool{}
	for _, s := range n.servers {
		n.listen(s)
	}
	n.standards()
	n.redirects()
	for _, s := range n.servers {
		if s.redirectsAll {
			continue
		}
		ports[s.ports()] = true
		for _, name := range s.names {
			seen[name]++
		}
	}
	for _, s := range n.servers {
		if s.redirectsAll {
			continue
		}
		only := func(name string) string {
			if seen[name] > 1 || len(ports) > 1 {
				return " if-listener=" + s.ports()
			}
			return ""
		}
		for _, name := range s.names {
			n.routes(s, name, only(name))
		}
		for _, p := range s.patterns {
			n.routes(s, "", " if-header=Host:"+p+only(""))
		}
		if len(s.standard) > 0 && !slices.Contains(s.names, "") {
			n.routes(s, "", " if-listener="+strings.Join(s.standard, ","))
		}
	}
	n.nothing()
	return nil
}

// nothing tells which files are not there, or that there is no server.
func (n *nginx) nothing() {
	for _, d := range n.absent {
		if len(n.servers) == 0 {
			n.miss(d.place, d.text(), noFile)
		} else {
			n.note(d.String() + ": no file is meant by " + d.text() + "; if there are any, copy them beside this one")
		}
	}
	if len(n.servers) == 0 && len(n.missing) == 0 {
		n.miss(place{line: 1}, "(the whole file)", "it has no server")
	}
}

// standards finds the server for all other names of each port: its default_server, or the first.
func (n *nginx) standards() {
	taken := map[string]bool{}
	for _, how := range []func(*virtual) []string{func(s *virtual) []string { return s.first }, (*virtual).allPorts} {
		for _, s := range n.servers {
			for _, port := range how(s) {
				if !taken[port] {
					taken[port] = true
					s.standard = append(s.standard, port)
				}
			}
		}
	}
	for _, s := range n.servers {
		if len(s.standard) == len(s.allPorts()) {
			s.names, s.named = []string{""}, nil // it takes all names, its own included
		}
		n.patterns(s)
	}
}

// patterns translates the names of a server that are no names of hosts, such as app.* and ~^(app|www)\..
func (n *nginx) patterns(s *virtual) {
	for _, d := range s.named {
		name := strings.ToLower(d.arg(1))
		all := []string{name}
		if expr, ok := strings.CutPrefix(name, "~"); ok {
			all = ofRegexp(expr)
		}
		if all == nil || strings.Contains(name, "$") {
			n.miss(d.place, d.text(), "names are example.org or *.example.org")
		}
		for _, p := range all {
			if end, wild := strings.CutPrefix(p, "*."); wild && strings.Contains(end, ".") && !strings.Contains(end, "*") {
				s.names = append(s.names, p)
			} else {
				s.patterns = append(s.patterns, p)
			}
		}
	}
}

// redirects lets one setting send visitors to https, unless a server has content for those without TLS.
func (n *nginx) redirects() {
	open := slices.ContainsFunc(n.servers, func(s *virtual) bool { return !s.redirectsAll && len(s.plain) > 0 })
	for _, s := range n.servers {
		if s.redirectsAll = s.redirectsAll && !open; s.redirectsAll {
			n.set("redirect-https", "443")
			n.note(status308)
		}
	}
}

func (s *virtual) allPorts() []string { return slices.Concat(s.plain, s.tls) }

// ports returns those that a server listens on.
func (s *virtual) ports() string { return strings.Join(s.allPorts(), ",") }

// collect finds upstreams and servers, and translates what stands outside of servers.
func (n *nginx) collect(all, outer []directive) {
	for _, d := range all {
		switch {
		case d.is("http"):
			n.collect(d.block, d.block)
		case d.is("stream"):
			n.miss(d.place, "stream { ... }", "proxy-tcp = :5432=10.0.0.5:5432,10.0.0.6:5432 forwards the connections to a port")
		case d.is("map") || d.is("geo"):
			n.maps[strings.TrimPrefix(d.arg(len(d.words)-1), "$")] = d
		case d.is("upstream"):
			n.upstreams[d.arg(1)] = d
		case d.is("server"):
			d.block = asLocations(withMoves(withoutNames(d.block, d.block)))
			n.servers = append(n.servers, &virtual{directive: d, outer: outer})
		case d.is("limit_req_zone"):
			n.zone(d)
		case d.is("gzip") || d.is("gzip_types"):
			n.gzip(all)
		default:
			n.other(d)
		}
	}
}

// other reports a directive that nothing translates.
func (n *nginx) other(d directive) {
	switch {
	case (d.is("map") || d.is("geo")) && d.block != nil: // where its variable is used
	case strings.HasPrefix(d.words[0], "proxy_cache") && d.arg(1) == "off":
	case d.is("autoindex") && (d.is("autoindex", "on") || d.is("autoindex", "off")):
	case d.is("set_real_ip_from") && !strings.HasPrefix(d.arg(1), "unix:"):
		n.join("proxy-trusted", d.arg(1))
	case d.is("real_ip_header") && (strings.EqualFold(d.arg(1), "X-Forwarded-For") || d.is("real_ip_header", "proxy_protocol")):
	case d.is("error_page") && (n.errorPages(d) || n.isFrontController(d) || n.login(d) != ""):
	case nginxNeedless[d.words[0]] || translated[d.words[0]] || nginxWhy[d.words[0]] == "" && (strings.HasPrefix(d.words[0], "fastcgi_") || strings.HasPrefix(d.words[0], "uwsgi_") || strings.HasPrefix(d.words[0], "scgi_")):
	case d.is("include") && strings.Contains(d.arg(1), "*"): // none may be there
		n.absent = append(n.absent, d)
	case d.is("include"):
		if !isStandard(d.arg(1)) {
			n.miss(d.place, d.text(), noFile)
		}
	case nginxWhy[d.words[0]] != "":
		n.miss(d.place, d.text(), nginxWhy[d.words[0]])
	default:
		n.miss(d.place, d.text(), "there is no such setting")
	}
}

// errorPages translates error_page with a page in a directory that nginx serves.
func (n *nginx) errorPages(d directive) bool {
	page := d.arg(len(d.words) - 1)
	name, all5 := strings.TrimPrefix(page, "/"), true
	for _, status := range d.from(1)[:max(0, len(d.words)-2)] {
		if len(status) != 3 || status[0] != '4' && status[0] != '5' {
			return false
		}
		all5 = all5 && status[0] == '5'
	}
	root := ""
	for _, s := range n.servers {
		if !contains(s.block, d) {
			continue
		}
		root = last(s.block, "root").arg(1)
		for _, l := range s.block {
			at, alias := l.arg(len(l.words)-1), last(l.block, "alias").arg(1)
			if l.is("location", "=", page) || l.is("location", page) {
				root = cmp.Or(last(l.block, "root").arg(1), root)
			} else if behind, ok := strings.CutPrefix(page, at); ok && l.is("location") && alias != "" {
				root, name = alias, behind
			}
		}
	}
	if !strings.HasPrefix(page, "/") || strings.ContainsAny(page, "$@") {
		return false
	}
	if root == "" || root == "html" || root == "/usr/share/nginx/html" || root == "/var/www/html" && name == "50x.html" {
		return true // nginx's own page
	}
	pages := strings.TrimSuffix(root, "/")
	if all5 {
		pages += "/" + name // one page for all of them
	} else if len(d.words) != 3 || name != d.arg(1)+".html" {
		return false
	}
	if n.has("error-pages") && !slices.Contains(n.Settings, Setting{"error-pages", pages}) {
		return false // there is one directory for all
	}
	n.set("error-pages", pages)
	return true
}

// contains reports whether a block has a directive, also within others.
func contains(block []directive, d directive) bool {
	return slices.ContainsFunc(block, func(own directive) bool { return own.place == d.place && own.is(d.words[0]) || contains(own.block, d) })
}

// zone records the rate of limit_req_zone.
func (n *nginx) zone(d directive) {
	name, rate := "", ""
	for _, w := range d.words {
		if v, ok := strings.CutPrefix(w, "zone="); ok {
			name, _, _ = strings.Cut(v, ":")
		}
		if v, ok := strings.CutPrefix(w, "rate="); ok {
			rate = strings.TrimSuffix(strings.TrimSuffix(v, "/s"), "/m") + strings.TrimLeft(v, "0123456789r")
		}
	}
	n.rates[name] = strings.ReplaceAll(rate, "r/", "/")
}

func (n *nginx) gzip(all []directive) {
	if last(all, "gzip").arg(1) != "on" {
		return
	}
	text := "gzip"
	if d := last(all, "gzip_min_length"); d.words != nil {
		text += " min=" + d.arg(1)
	}
	if d := last(all, "gzip_types"); d.words != nil && d.arg(1) != "*" {
		types := slices.Clone(d.from(1))
		if !slices.Contains(types, "text/html") {
			types = append(types, "text/html") // always, for nginx
		}
		text += " types=" + strings.Join(types, ",")
	}
	n.set("proxy-compress", text)
}

// last returns the last directive with a name.
func last(all []directive, name string) (found directive) {
	for _, d := range all {
		if d.is(name) {
			found = d
		}
	}
	return found
}

// listen translates addresses, names and certificates of a server.
func (n *nginx) listen(s *virtual) {
	for _, d := range s.block {
		switch {
		case d.is("listen"):
			port := n.address(s, d)
			if slices.Contains(d.words, "default_server") || slices.Contains(d.words, "default") {
				s.first = append(s.first, port)
			}
		case d.is("server_name"):
			for _, name := range d.from(1) {
				switch {
				case name == "_" || name == "\"\"" || name == "": // no visitor asks for it
				case name[0] == '.':
					s.names = append(s.names, name[1:], "*"+name)
				case strings.ContainsAny(name, "~$") || strings.Contains(strings.TrimPrefix(name, "*."), "*"):
					s.named = append(s.named, directive{place: d.place, words: []string{"server_name", name}})
				case name != "localhost" || len(n.servers) > 1:
					s.names = append(s.names, strings.ToLower(name))
				}
			}
		case d.is("ssl_certificate"):
			n.certificate(s, d)
		case d.is("gzip") || d.is("gzip_types"):
			n.gzip(s.block)
		case d.is("if"):
			s.ifs = append(s.ifs, d)
		case d.is("root"), d.is("location"), d.is("return"):
		default:
			n.other(d)
		}
	}
	if len(s.plain)+len(s.tls) == 0 {
		s.plain = []string{"80"}
		n.join("proxy-addr", "0.0.0.0:80")
	}
	s.redirectsAll = len(s.tls) == 0 && s.toHTTPS()
}

// toHTTPS reports whether a server only sends visitors to https. Challenges of ACME are answered by pingd itself.
func (s *virtual) toHTTPS() bool {
	if to := last(s.block, "return"); to.words != nil {
		return isToHTTPS(to) && len(s.ifs) == 0
	}
	all := false
	for _, d := range s.block {
		switch {
		case d.is("location", "/") && isToHTTPS(last(d.block, "return")):
			all = true
		case d.is("location") && !strings.HasPrefix(d.arg(len(d.words)-1), "/.well-known"), d.is("if"):
			return false
		}
	}
	return all
}

// isToHTTPS reports whether a return sends visitors to the same address over TLS.
func isToHTTPS(d directive) bool {
	to := d.arg(len(d.words) - 1)
	return strings.HasPrefix(to, "https://$host") || strings.HasPrefix(to, "https://$server_name") || strings.HasPrefix(to, "https://$http_host")
}

// address translates an address to listen on, and returns its port.
func (n *nginx) address(s *virtual, d directive) (port string) {
	addr, why := d.arg(1), ""
	if !strings.Contains(addr, ":") && strings.ContainsAny(addr, ".*") {
		addr += ":80"
	} else if !strings.Contains(addr, ":") {
		addr = ":" + addr
	}
	if addr = strings.TrimPrefix(addr, "unix:"); strings.HasSuffix(addr, "]") {
		addr += ":80"
	}
	if addr, port, why = address(addr); why != "" {
		n.miss(d.place, d.text(), why)
		return ""
	}
	if slices.Contains(d.words, "quic") {
		n.set("proxy-http3", "on")
		return port
	}
	if slices.Contains(d.words, "proxy_protocol") {
		addr += " proxy-protocol=on"
	}
	key, ports := "proxy-addr", &s.plain
	if slices.Contains(d.words, "ssl") || last(s.block, "ssl").arg(1) == "on" {
		key, ports = "proxy-tls-addr", &s.tls
	}
	if host, _, _ := net.SplitHostPort(addr); host == "::" && slices.Contains(*ports, port) {
		return port // 0.0.0.0 is there, and pingd needs one address for both
	}
	n.join(key, addr)
	if port != "" && !slices.Contains(*ports, port) {
		*ports = append(*ports, port)
	}
	return port
}

// certificate translates the certificate of a server.
func (n *nginx) certificate(s *virtual, d directive) {
	cert, key := d.arg(1), last(s.block, "ssl_certificate_key").arg(1)
	if key == "" {
		key = last(s.outer, "ssl_certificate_key").arg(1)
	}
	n.Result.certificate(d, cert, key)
}

// certificate adds a certificate, whose key must be where pingd looks for it.
func (r *Result) certificate(d directive, cert, key string) {
	r.join("proxy-cert", cert)
	base := strings.TrimSuffix(strings.TrimSuffix(strings.TrimSuffix(strings.TrimSuffix(cert, ".pem"), ".crt"), ".cer"), ".cert")
	if key == cert || key == base+".key" || key == base+"-key.pem" || key == cert+".key" || key == strings.TrimSuffix(cert, "fullchain.pem")+"privkey.pem" || strings.HasSuffix(cert, "/cert.pem") && key == base[:len(base)-4]+"key.pem" ||
		strings.HasSuffix(cert, "/cert.crt") && (key == base[:len(base)-4]+"key.key" || key == base[:len(base)-4]+"key.pem") || key == strings.Replace(base, "/certs/", "/private/", 1)+".key" {
		return
	}
	for _, word := range []string{"certificate", "cert"} {
		if i := strings.LastIndex(cert, word); i > strings.LastIndexByte(cert, '/') && strings.HasSuffix(cert, ".pem") {
			if key == cert[:i]+"key"+cert[i+len(word):] {
				return
			}
			break
		}
	}
	r.miss(d.place, d.text(), "pingd looks for the key beside the certificate: cp "+key+" "+base+".key")
}
