package importer

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// needless are settings of HAProxy that pingd does not need: it behaves so, or has nothing to
// set.
var needless = words(`daemon nbproc nbthread thread-groups user uid group gid chroot pidfile ca-base crt-base spread-checks quiet debug description capture declare
	hard-stop-after master-worker mworker-max-reloads cpu-map cpu-policy ulimit-n node setenv presetenv resetenv unsetenv fullconn log log-format
	log-format-sd log-tag log-steps log-send-hostname error-log-format unique-id-format unique-id-header server-state-file load-server-state-from-file
	server-state-file-name stats mode enabled id email-alert dispatch maxconnrate maxsslconn maxsslrate maxpipes rate-limit insecure-fork-wanted
	ssl-default-bind-ciphers ssl-default-bind-ciphersuites ssl-default-bind-options ssl-default-server-ciphers ssl-default-server-ciphersuites
	ssl-default-server-options ssl-dh-param-file ssl-server-verify ssl-load-extra-files ssl-default-bind-curves filter localpeer
	backlog grace persist bind-process numa-cpu-mapping http-reuse retry-on source hash-type hash-balance-factor max-keep-alive-queue`)

// needlessOptions are the same for "option".
var needlessOptions = words(`httplog tcplog dontlognull forwardfor redispatch http-server-close httpclose http-keep-alive log-health-checks
	log-separate-errors dontlog-normal logasap clitcpka srvtcpka tcpka splice-auto splice-request splice-response http-pretend-keepalive contstats
	abortonclose forceclose socket-stats tcp-smart-accept tcp-smart-connect prefer-last-server http-no-delay http-use-htx http-buffer-request
	persist allbackups independent-streams nolinger checkcache idle-close-on-response http-use-proxy-header http-restrict-req-hdr-names h1-case-adjust-bogus-client h1-case-adjust-bogus-server originalto
	http-ignore-probes httpslog accept-invalid-http-request accept-invalid-http-response`)

// balances are the ways of HAProxy to pick a server.
var balances = map[string]string{
	"roundrobin": "roundrobin", "static-rr": "roundrobin", "first": "roundrobin", "leastconn": "leastconn", "random": "random",
	"source": "hash:client", "uri": "hash:path",
}

// section is a part of the file: its own lines, then those of the defaults for it.
type section struct {
	directive // its first line
	own       []directive
	defaults  []directive
}

func (s *section) kind() string { return s.arg(0) }
func (s *section) name() string { return s.arg(1) }

// find returns the last line that begins with these words, of the section or else its defaults.
func (s *section) find(words ...string) (found directive, ok bool) {
	for _, lines := range [][]directive{s.defaults, s.own} {
		for _, d := range lines {
			if d.is(words...) {
				found, ok = d, true
			}
		}
	}
	return found, ok
}

// all returns the section's own lines that begin with these words.
func (s *section) all(words ...string) (found []directive) {
	for _, d := range s.own {
		if d.is(words...) {
			found = append(found, d)
		}
	}
	return found
}

func (s *section) hasServers() bool {
	return len(s.all("server"))+len(s.all("server-template"))+len(s.all(fromRegistry)) > 0
}

func (s *section) http() bool {
	d, _ := s.find("mode")
	return d.arg(1) == "http"
}

// onlyStats reports whether the section serves nothing but HAProxy's own page.
func (s *section) onlyStats() bool {
	return !s.hasServers() && len(s.all("default_backend"))+len(s.all("use_backend")) == 0 && len(s.all("stats"))+len(s.all("http-request", "use-service")) > 0
}

// haproxy translates one file.
type haproxy struct {
	*Result
	fronts   []*section // what listens for HTTP
	tcp      []*section // what listens for TCP
	backends map[string]*section
	told     map[*section]bool // backends whose lines were translated
	tlsPort  string
	port     string // the first that it listens on
	with     Surroundings
	some     []string // routes with headers for some requests
}

func translateHAProxy(r *Result, text string, with Surroundings) {
	h := &haproxy{Result: r, with: with, backends: map[string]*section{}, told: map[*section]bool{}}
	r.set("role", "proxy")
	h.sort(sections(h.variables(lines(r.template(text, with.Env)))))
	for _, s := range h.fronts {
		h.listen(s)
	}
	for _, s := range h.fronts {
		h.front(s)
	}
	for _, s := range h.tcp {
		h.forward(s)
	}
	switch {
	case slices.ContainsFunc(r.missing, func(m missing) bool { return m.why == noTemplate }):
		// What is not there may be what the template would write.
		r.missing = slices.DeleteFunc(r.missing, func(m missing) bool { return m.why == noBackend || m.why == noServers })
	case len(h.fronts)+len(h.tcp) == 0:
		r.miss(place{line: 1}, "(the whole file)", "nothing in it listens and forwards to servers")
	}
}

const noBackend, noServers = "there is no such backend", "it has no servers"

func sections(all []directive) []*section {
	var list []*section
	var defaults []directive
	for _, d := range all {
		switch d.words[0] {
		case "global", "defaults", "frontend", "backend", "listen", "peers", "userlist", "resolvers", "mailers", "program", "cache", "ring", "http-errors", "fcgi-app", "log-forward", "crt-store", "traces":
			if d.words[0] == "defaults" {
				defaults = nil
			}
			list = append(list, &section{directive: d, defaults: defaults})
			continue
		}
		if len(list) == 0 {
			continue
		}
		last := list[len(list)-1]
		if last.own = append(last.own, d); last.kind() == "defaults" {
			defaults = last.own
		}
	}
	return list
}

// sort finds the sections that listen, and translates those that stand alone.
func (h *haproxy) sort(list []*section) {
	for _, s := range list {
		switch s.kind() {
		case "global":
			for _, d := range s.own {
				h.global(d)
			}
		case "defaults":
			for _, d := range s.own {
				if !h.common(s, d) && !d.is("cookie") && !d.is("default_backend") && !d.is("monitor-uri") {
					h.server(s, d)
				}
			}
		case "frontend", "listen", "backend":
			if s.kind() != "frontend" {
				h.backends[s.name()] = s
			}
			switch {
			case s.kind() == "backend" || s.onlyStats():
			case s.http():
				h.fronts = append(h.fronts, s)
			default:
				h.tcp = append(h.tcp, s)
			}
		case "userlist":
			h.miss(s.place, s.text(), "users stand in a file with bcrypt passwords, htpasswd -B -c FILE NAME, and a route names it: auth=FILE")
		case "cache", "program", "fcgi-app", "log-forward":
			h.miss(s.place, s.text(), "pingd has no "+s.kind())
		}
	}
}

func (h *haproxy) global(d directive) {
	switch {
	case d.is("maxconn"):
		h.set("proxy-maxconn", d.arg(1))
	case needless[d.words[0]] || strings.HasPrefix(d.words[0], "tune."):
	case strings.HasPrefix(d.words[0], "lua-"):
		h.miss(d.place, d.text(), "pingd runs no Lua in the proxy")
	default:
		h.miss(d.place, d.text(), "there is no such setting")
	}
}

// timeouts are the time limits of HAProxy that pingd has for all requests.
var timeouts = map[string]string{"connect": "timeout-connect", "client": "timeout-client", "server": "timeout-response", "queue": "timeout-queue"}

// common translates a line that can stand in any section; own is false for lines that need
// more than that.
func (h *haproxy) common(s *section, d directive) (known bool) {
	switch {
	case needless[d.words[0]]:
	case d.is("timeout"):
		limit, ok := duration(d.arg(2))
		key := timeouts[d.arg(1)]
		if ok && key != "" && (s.kind() != "listen" && s.kind() != "frontend" && s.kind() != "backend" || s.http()) {
			h.set(key, limit)
		}
	case d.is("contimeout") || d.is("clitimeout") || d.is("srvtimeout"):
		limit, _ := duration(d.arg(1))
		h.set(map[string]string{"contimeout": "timeout-connect", "clitimeout": "timeout-client", "srvtimeout": "timeout-response"}[d.arg(0)], limit)
	case d.is("retries"):
		h.set("proxy-retries", d.arg(1))
	case d.is("maxconn"):
		if !h.has("proxy-maxconn") {
			h.set("proxy-maxconn", d.arg(1))
		}
	case d.is("option") && protocolChecks[d.arg(1)] != "", d.is("option", "tcp-check"), d.is("tcp-check"): // with the servers
	case d.is("option") && needlessOptions[d.arg(1)], d.is("no", "option"), d.is("balance"), d.is("default-server"), d.is("option", "httpchk"), d.is("http-check"):
		// with the servers
	case d.is("option", "forwarded") && len(d.words) == 2:
		if s.http() {
			h.forwarded()
		}
	case d.is("option"):
		return false
	case d.is("compression"):
		h.compression(d)
	case d.is("errorfile"):
		// HAProxy's packages bring these, with HAProxy's own texts.
		if !strings.HasSuffix(d.arg(2), "/errors/"+d.arg(1)+".http") {
			h.miss(d.place, d.text(), "error-pages = DIRECTORY, with this page as "+d.arg(1)+".html without its head")
		}
	default:
		return false
	}
	return true
}

func (h *haproxy) compression(d directive) {
	types, smallest := "", ""
	for _, s := range h.Settings {
		if s.Key == "proxy-compress" {
			for _, w := range strings.Fields(s.Value) {
				if strings.HasPrefix(w, "types=") {
					types = " " + w
				} else if strings.HasPrefix(w, "min=") {
					smallest = " " + w
				}
			}
		}
	}
	switch d.arg(1) {
	case "type":
		types = " types=" + strings.Join(d.from(2), ",")
	case "minsize-res":
		smallest = " min=" + d.arg(2)
	}
	h.set("proxy-compress", "gzip"+smallest+types)
}

// duration converts a time limit, which HAProxy takes for milliseconds without a unit.
func duration(s string) (text string, ok bool) {
	digits := strings.TrimRight(s, "abcdefghijklmnopqrstuvwxyz")
	n, err := strconv.Atoi(digits)
	unit := map[string]time.Duration{"": time.Millisecond, "us": time.Microsecond, "ms": time.Millisecond, "s": time.Second, "m": time.Minute, "min": time.Minute, "h": time.Hour, "d": 24 * time.Hour}[s[len(digits):]]
	if err != nil || unit == 0 || n <= 0 {
		return "", false
	}
	d := min(time.Duration(n)*unit, 24*time.Hour)
	text = d.String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text, true
}

// seconds returns a time limit as a number; 0 if it is none.
func seconds(s string) float64 {
	text, ok := duration(s)
	if !ok {
		return 0
	}
	d, _ := time.ParseDuration(text)
	return d.Seconds()
}

// listener is an address of a frontend.
type listener struct {
	addr, port string
	tls        bool
	proxied    bool // clients begin with a PROXY protocol header
}

// listeners returns the addresses of a section.
func (h *haproxy) listeners(s *section) (all []listener) {
	binds := s.all("bind")
	if len(s.words) > 2 && strings.Contains(s.arg(2), ":") {
		binds = append(binds, directive{place: s.place, words: append([]string{"bind"}, s.words[2:]...)})
	}
	for _, d := range binds {
		for i, w := range d.words {
			if w == "crt" || w == "crt-list" {
				h.add("proxy-cert", d.arg(i+1))
			}
		}
		tls := slices.Contains(d.words, "ssl") || slices.Contains(d.words, "crt")
		for _, addr := range eachPort(strings.Split(d.arg(1), ",")) {
			addr, port, why := address(addr)
			if why != "" {
				h.miss(d.place, d.text(), why)
				continue
			}
			all = append(all, listener{addr, port, tls, slices.Contains(d.words, "accept-proxy")})
			h.port = cmp.Or(h.port, port)
			if tls && h.tlsPort == "" {
				h.tlsPort = port
			}
		}
	}
	return all
}

// eachPort replaces ranges of ports, such as :8001-8003, by each of them.
func eachPort(addrs []string) (all []string) {
	for _, a := range addrs {
		i := strings.LastIndexByte(a, ':') + 1
		first, last, _ := strings.Cut(a[i:], "-")
		from, err1 := strconv.ParseUint(first, 10, 16)
		to, err2 := strconv.ParseUint(last, 10, 16)
		if err1 != nil || err2 != nil || to < from || to-from >= maxMatches {
			all = append(all, a)
			continue
		}
		for port := from; port <= to; port++ {
			all = append(all, a[:i]+strconv.FormatUint(port, 10))
		}
	}
	return all
}

// address converts an address to listen on.
func address(a string) (addr, port, why string) {
	for _, prefix := range []string{"ipv4@", "ipv6@", "tcp@", "tcp4@", "tcp6@"} {
		a = strings.TrimPrefix(a, prefix)
	}
	a = strings.TrimPrefix(a, "unix@")
	if strings.HasPrefix(a, "/") {
		return "unix:" + a, "", ""
	}
	i := strings.LastIndexByte(a, ':')
	host, port := strings.Trim(a[:max(i, 0)], "[]"), a[i+1:]
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", "", "write the address itself, such as 0.0.0.0:80"
	}
	switch host {
	case "", "*":
		host = "0.0.0.0"
	case ":", "::":
		host = "::"
	}
	return net.JoinHostPort(host, port), port, ""
}

// listen translates the addresses of a frontend for HTTP.
func (h *haproxy) listen(s *section) {
	for _, l := range h.listeners(s) {
		key := "proxy-addr"
		if l.tls {
			key = "proxy-tls-addr"
		}
		if l.proxied {
			l.addr += " proxy-protocol=on"
		}
		h.join(key, l.addr)
	}
}

// join adds an address to a setting that takes a list.
func (r *Result) join(key, addr string) {
	for i := range r.Settings {
		if s := &r.Settings[i]; s.Key == key {
			if !slices.Contains(strings.Split(s.Value, ","), addr) {
				s.Value += "," + addr
			}
			return
		}
	}
	r.add(key, addr)
}

// forward translates a section for TCP.
func (h *haproxy) forward(s *section) {
	backend := s
	named := s.all("use_backend")
	if !s.hasServers() {
		d, ok := s.find("default_backend")
		if backend = h.backends[d.arg(1)]; (!ok || backend == nil) && (ok || len(named) == 0) {
			h.miss(s.place, s.text(), "it has no default_backend with servers")
			return
		}
	}
	c := &conditions{acls: map[string][]directive{}}
	for _, d := range s.all("acl") {
		c.acls[d.arg(1)] = append(c.acls[d.arg(1)], d)
	}
	for _, d := range named {
		h.forwardNamed(s, d, c)
	}
	for _, d := range s.own {
		waits := d.is("tcp-request") && (d.arg(1) == "inspect-delay" || d.arg(1) == "content" && d.arg(2) == "accept")
		switch {
		case d.is("bind") || d.is("server") || d.is("server-template") || d.is(fromRegistry) || d.is("default_backend") || d.is("cookie"):
		case d.is("use_backend") || len(named) > 0 && (d.is("acl") || waits): // pingd waits for the name without being told
		case d.is("acl") || d.is("tcp-request"):
			h.miss(d.place, d.text(), "TCP connections are forwarded without looking into them")
		case !h.common(s, d):
			h.server(s, d)
		}
	}
	if backend != nil {
		h.forwardTo(s, backend, "")
	}
}

// forwardTo forwards the connections to the ports of s, or some of them, to a backend.
func (h *haproxy) forwardTo(s, backend *section, some string) {
	if backend != s {
		h.backend(backend)
	}
	target, options := h.target(backend)
	if target == "" {
		return
	}
	for _, l := range h.listeners(s) {
		h.add("proxy-tcp", fmt.Sprintf("%s=%s%s%s", l.addr, strings.ReplaceAll(target, samePort, ":"+l.port), options, some))
	}
}

// forwardNamed translates a use_backend for TCP, which can only look at the name in TLS.
func (h *haproxy) forwardNamed(s *section, d directive, c *conditions) {
	matches, why := c.parse(d.from(2))
	var names []string
	for _, m := range matches {
		if m.host == "" || len(m.options) > 0 {
			why = "connections to a port are told apart by the name in TLS alone: if-sni=shop.example.org"
		}
		names = append(names, m.host)
	}
	backend := h.backends[d.arg(1)]
	if backend == nil && why == "" {
		why = noBackend
	}
	if why != "" {
		h.miss(d.place, d.text(), why)
		return
	}
	h.forwardTo(s, backend, " if-sni="+strings.Join(names, ","))
}
