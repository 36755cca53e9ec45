package importer

import (
	"cmp"
	"slices"
	"strings"
)

// strategies are Traefik's ways to pick a server.
var strategies = map[string]string{"": "", "wrr": "", "p2c": " balance=random", "hrw": " balance=hash:client", "leasttime": " balance=leastconn"}

// target returns the servers of a service as the target of a route, with their options; empty if there are none.
func (t *traefik) target(at *entry, name string, depth int) string {
	name = trimProvider(name)
	s := t.named("http", "services", name)
	switch {
	case s == nil || depth == maxDepth:
		t.miss(at.place, at.key+": "+name, "there is no service "+name+" here: a route names its servers, shop.example.org/=10.0.0.5:8000")
		return ""
	case s.at("weighted") != nil:
		return t.several(s, s.all("weighted", "services"), "weight", depth)
	case s.at("highestrandomweight") != nil:
		return t.several(s, s.all("highestrandomweight", "services"), "weight", depth)
	case s.at("failover") != nil:
		f := s.at("failover")
		return t.several(s, []*entry{{kids: []*entry{{key: "name", value: f.text("service")}}}, {kids: []*entry{{key: "name", value: f.text("fallback")}, {key: "backup", value: "backup"}}}}, "backup", depth)
	case s.at("mirroring") != nil:
		t.miss(s.place, s.key+".mirroring", "a request goes to one server")
		return t.target(s, s.text("mirroring", "service"), depth+1)
	}
	return t.balanced(s)
}

// several returns the servers of several services, each with its own option.
func (t *traefik) several(s *entry, parts []*entry, own string, depth int) string {
	var servers []string
	options := ""
	for _, part := range parts {
		target := t.target(s, part.text("name"), depth+1)
		addrs, rest, _ := strings.Cut(strings.TrimPrefix(target, "="), " ")
		if addrs == "" {
			continue
		}
		if options != "" && options != rest {
			t.miss(s.place, s.key+": "+part.text("name"), "the servers of a route have their options in common: "+rest)
		}
		options = cmp.Or(options, rest)
		for addr := range strings.SplitSeq(addrs, ",") {
			switch v := part.text(own); {
			case own == "backup" && v != "":
				addr += ";backup"
			case own == "weight" && v != "" && v != "1":
				addr += ";weight=" + v
			}
			if len(servers) < maxMatches {
				servers = append(servers, addr)
			}
		}
	}
	if cookie := s.at("weighted", "sticky", "cookie"); cookie != nil {
		options = strings.TrimSpace(options + " sticky=" + cmp.Or(cookie.text("name"), "lb"))
	}
	if servers == nil {
		return ""
	}
	return "=" + strings.Join(servers, ",") + joined(strings.Fields(options))
}

// balanced returns the servers of a load balancer.
func (t *traefik) balanced(s *entry) string {
	lb := s.at("loadbalancer")
	var servers, hosts []string
	options := ""
	for _, one := range lb.all("servers") {
		scheme, host, ok := strings.Cut(one.text("url"), "://")
		host, dir, _ := strings.Cut(host, "/")
		if !ok || host == "" || strings.ContainsAny(host, " ,;{}") {
			t.miss(one.place, s.key+": "+one.text("url"), "a server is host:port, or https://host:port")
			continue
		}
		if scheme == "h2c" && !strings.Contains(options, "proto=h2") {
			options += " proto=h2"
		}
		hosts = append(hosts, host)
		addr := host
		if !strings.Contains(host[strings.LastIndexByte(host, ']')+1:], ":") {
			addr += map[bool]string{true: ":443", false: ":80"}[scheme == "https"]
		}
		if scheme == "https" {
			addr = "https://" + addr
		}
		if weight := one.text("weight"); weight != "" && weight != "1" {
			addr += ";weight=" + weight
		}
		if one.on("preservepath") && strings.Trim(dir, "/") != "" {
			t.miss(one.place, one.text("url"), "path=/"+dir+" of a route puts that in front of the path")
		}
		servers = append(servers, addr)
	}
	if servers == nil {
		t.miss(s.place, s.key, "it has no servers")
		return ""
	}
	if lb.text("passhostheader") == "false" {
		if options += " request-header=Host:" + hosts[0]; len(slices.Compact(slices.Sorted(slices.Values(hosts)))) > 1 {
			t.miss(s.place, s.key+".passHostHeader", "a route sets one Host for its servers")
		}
	}
	if cookie := lb.at("sticky", "cookie"); cookie != nil && cookie.value != "false" {
		options += " sticky=" + cmp.Or(cookie.text("name"), "lb")
	}
	balance, ok := strategies[strings.ToLower(lb.text("strategy"))]
	if !ok {
		t.miss(s.place, s.key+".strategy", "balance=roundrobin, leastconn, random, hash:client, hash:path or hash:header:NAME")
	}
	return "=" + strings.Join(servers, ",") + options + balance + t.check(s, lb.at("healthcheck")) + t.transport(s, lb.text("serverstransport"), strings.Contains(servers[0], "https://"))
}

// check translates the health check of a service.
func (t *traefik) check(s, c *entry) (options string) {
	if c.text("path") == "" {
		return ""
	}
	options = " check=" + value("/"+strings.TrimPrefix(c.text("path"), "/"))
	for _, o := range []struct{ option, name string }{{"port", "check-port"}, {"hostname", "check-host"}, {"status", "check-status"}} {
		if v := c.text(o.option); v != "" && v != "0" {
			options += " " + o.name + "=" + value(v)
		}
	}
	for _, o := range []struct{ option, name string }{{"interval", "check-interval"}, {"timeout", "check-timeout"}} {
		text := c.text(o.option)
		if text != "" && strings.Trim(text, "0123456789") == "" {
			text += "s"
		}
		if d, ok := duration(text); ok {
			options += " " + o.name + "=" + d
		}
	}
	if c.on("headers") {
		t.miss(c.place, s.key+".healthCheck.headers", "check-host=NAME is the header that a check can have")
	}
	return options
}

// transport translates how connections to the servers are made; name is empty for the common way.
func (t *traefik) transport(s *entry, name string, tls bool) (options string) {
	e := t.conf.at("serverstransport")
	if name != "" {
		if e = t.named("http", "serverstransports", trimProvider(name)); e == nil {
			t.miss(s.place, s.key+": "+name, "there is no serversTransport "+name+" here")
		}
	}
	if wait, ok := duration(e.text("forwardingtimeouts", "responseheadertimeout")); ok {
		options += " timeout-response=" + wait
	}
	if !tls {
		return options
	}
	if e.text("insecureskipverify") == "true" {
		options += " tls-verify=off"
	}
	if server := e.text("servername"); server != "" {
		options += " tls-name=" + server
	}
	if authorities := e.list("rootcas"); authorities != nil {
		options += " tls-ca=" + value(authorities[0])
	}
	for _, c := range e.all("certificates") {
		options += " tls-cert=" + value(c.text("certfile")) + " tls-key=" + value(c.text("keyfile"))
	}
	return options
}

// forward translates a router for TCP.
func (t *traefik) forward(r *entry) {
	text := r.text("rule")
	c := parseRule(text)
	var names []string
	for left := c; left != nil; left = left.left {
		test := left
		if left.op == '|' {
			test = left.right
		}
		if test == nil || test.name != "hostsni" || left.op != 0 && left.op != '|' {
			t.miss(r.place, text, "connections to a port are told apart by the name in TLS alone: if-sni=shop.example.org")
			return
		}
		names = append(names, test.args...)
	}
	if names == nil {
		t.miss(r.place, r.key+": "+text, "it is no rule such as HostSNI(`*`)")
		return
	}
	if r.on("tls") && !r.on("tls", "passthrough") {
		t.miss(r.place, r.key+".tls", "proxy-tcp forwards TLS to the servers as it is")
	}
	some := ""
	if !slices.Contains(names, "*") {
		slices.Reverse(names)
		some = " if-sni=" + strings.ToLower(strings.Join(names, ","))
	}
	name := trimProvider(r.text("service"))
	lb := t.named("tcp", "services", name, "loadbalancer")
	var servers []string
	for _, s := range lb.all("servers") {
		servers = append(servers, s.text("address"))
	}
	if servers == nil {
		t.miss(r.place, r.key+": "+name, "there is no service "+name+" with servers")
		return
	}
	if v := lb.text("proxyprotocol", "version"); lb.at("proxyprotocol") != nil {
		some = " send-proxy=v" + cmp.Or(v, "2") + some
	}
	for _, p := range t.pointsOf(r) {
		if t.isShared(p) {
			t.miss(r.place, r.key+": "+p.name, "a port is for HTTP or for TCP: give one of them another")
			continue
		}
		p.tcp = true
		t.add("proxy-tcp", p.addr+"="+strings.Join(servers, ",")+some)
	}
}

// isShared reports whether a router for HTTP names the entry point too.
func (t *traefik) isShared(p *entryPoint) bool {
	return slices.ContainsFunc(t.conf.all("http", "routers"), func(r *entry) bool {
		return slices.ContainsFunc(r.list("entrypoints"), func(n string) bool { return strings.EqualFold(n, p.name) })
	})
}
