package importer

import (
	"net"
	"slices"
	"strings"
)

// caddy translates one Caddyfile.
type caddy struct {
	*Result
	with     Surroundings
	snippets map[string][]directive
	sites    []*site
	noHTTPS  bool // auto_https off
	// httpPort and httpsPort are those of sites that name none.
	httpPort, httpsPort string
	// selfSigned is set if a site has a certificate of Caddy's own authority, localCerts if all have.
	selfSigned, localCerts bool
	userFiles              userFiles
	unset                  []unset
	shared                 map[string]string // the variables in .env
}

// site is a block for some addresses.
type site struct {
	directive
	hosts      []string // "" for all others
	plain, tls []string // ports
	rules      []caddyRule
	matchers   map[string]directive
}

func translateCaddy(r *Result, text string, with Surroundings) error {
	c := &caddy{Result: r, with: with, snippets: map[string][]directive{}, httpPort: "80", httpsPort: "443"}
	defer c.name()
	all, err := caddyBlocks(c.read("", text))
	if err != nil {
		return err
	}
	if len(all) > 0 && !slices.ContainsFunc(all, func(d directive) bool { return d.block != nil && !isCaddyDirective(d) }) {
		all = []directive{{place: all[0].place, words: all[0].words, block: all[1:]}} // one site without braces
	}
	for _, d := range all {
		if name, ok := strings.CutPrefix(d.arg(0), "("); ok {
			c.snippets[strings.TrimSuffix(name, ")")] = d.block
		}
	}
	left := maxIncludes
	if all, err = c.imports(all, 0, &left); err != nil {
		return err
	}
	r.set("role", "proxy")
	for _, d := range all {
		switch {
		case strings.HasPrefix(d.arg(0), "("):
		case len(d.words) == 0:
			c.global(d.block)
		case d.block == nil:
			c.miss(d.place, d.text(), "it belongs to no site")
		default:
			if isFirstCaddy(d.block) {
				d.block = modernSite(d.block)
			}
			c.sites = append(c.sites, &site{directive: d, matchers: map[string]directive{}})
		}
	}
	for _, s := range c.sites {
		c.listen(s)
	}
	for _, s := range c.sites {
		c.serve(s)
	}
	c.write()
	if len(c.sites) == 0 && len(r.missing) == 0 {
		r.miss(place{line: 1}, "(the whole file)", "it has no site")
	}
	return nil
}

// isCaddyDirective reports whether a line stands in a site, and is no address of one.
func isCaddyDirective(d directive) bool {
	_, common := withMatcher[d.arg(0)]
	return common || d.is("tls") || firstCaddy[d.arg(0)] || caddyNeedless[d.arg(0)] || caddyWhy[d.arg(0)] != "" || slices.Contains(caddyOrder, d.arg(0))
}

// global translates the options for all sites.
func (c *caddy) global(block []directive) {
	for _, d := range block {
		switch d.arg(0) {
		case "email":
			if !isUnset(d.arg(1)) {
				c.set("proxy-acme-email", d.arg(1))
			}
		case "local_certs":
			c.localCerts = true
		case "http_port":
			c.httpPort = d.arg(1)
		case "https_port":
			c.httpsPort = d.arg(1)
		case "acme_ca":
			c.set("proxy-acme-directory", d.arg(1))
		case "auto_https":
			c.noHTTPS = d.arg(1) == "off"
		case "servers":
			for _, o := range d.block {
				if o.is("trusted_proxies", "static") {
					networks := slices.DeleteFunc(slices.Clone(o.from(2)), func(w string) bool { return w == "private_ranges" })
					if len(networks) < len(o.from(2)) {
						networks = append(networks, "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "127.0.0.0/8", "fd00::/8", "::1")
					}
					c.set("proxy-trusted", strings.Join(networks, ","))
				}
			}
		case "admin", "debug", "log", "order", "grace_period", "shutdown_delay", "persist_config", "default_sni", "key_type", "ocsp_stapling", "metrics", "renew_interval", "skip_install_trust":
		case "acme_dns", "on_demand_tls", "storage", "acme_eab", "pki", "layer4":
			c.miss(d.place, d.text(), map[string]string{
				"acme_dns": "certificates are obtained over port 80 or 443; those for *.example.org: proxy-cert = DIRECTORY, where another program puts them",
				"acme_eab": "proxy-acme-eab = FILE with the key ID and the HMAC key", "layer4": "proxy-tcp = :5432=10.0.0.5:5432 forwards connections",
				"storage":       "certificates are kept in the store: join = HOST",
				"on_demand_tls": "certificates are obtained for the names in proxy-acme = HOST,...", "pki": "pingd is no authority; proxy-cert = self-signed makes a certificate for tests",
			}[d.arg(0)])
		default:
			c.miss(d.place, d.text(), "there is no such setting")
		}
	}
}

// listen translates the addresses of a site.
func (c *caddy) listen(s *site) {
	for _, a := range strings.FieldsFunc(strings.Join(s.words, " "), func(r rune) bool { return r == ',' || r == ' ' }) {
		scheme, rest, ok := strings.Cut(a, "://")
		if !ok {
			scheme, rest = "", a
		}
		rest, path, _ := strings.Cut(rest, "/")
		if path = strings.TrimSuffix(path, "*"); path != "" {
			s.block = withinPath(s.block, "/"+path)
		}
		host, port, err := net.SplitHostPort(rest)
		if err != nil {
			host, port = rest, ""
			if strings.Contains(host, ":") {
				host = strings.Trim(host, "[]")
			}
		}
		host = strings.ToLower(host)
		if strings.ContainsAny(strings.TrimPrefix(host, "*."), "{}<>[]*") {
			c.miss(s.place, a, "names are example.org or *.example.org")
			continue
		}
		secure := scheme == "https" || scheme == "" && port != c.httpPort && (host != "" && !c.noHTTPS || s.has("tls"))
		if port == "" {
			port = map[bool]string{true: c.httpsPort, false: c.httpPort}[secure]
		}
		key, ports := "proxy-addr", &s.plain
		if secure || port == c.httpsPort {
			key, ports = "proxy-tls-addr", &s.tls
			c.certify(s, host, a)
		}
		if host == "localhost" || net.ParseIP(host) != nil {
			host = ""
		}
		for _, at := range s.binds() {
			c.join(key, net.JoinHostPort(at, port))
		}
		if !slices.Contains(*ports, port) {
			*ports = append(*ports, port)
		}
		if !slices.Contains(s.hosts, host) {
			s.hosts = append(s.hosts, host)
		}
	}
}

// withinPath returns the lines of a site whose address has a path.
func withinPath(block []directive, path string) []directive {
	var all []directive
	inner := directive{words: []string{"handle", path + "*"}, block: []directive{}}
	for _, d := range block {
		if inner.place == (place{}) {
			inner.place = d.place
		}
		if d.is("tls") || d.is("bind") {
			all = append(all, d)
		} else {
			inner.block = append(inner.block, d)
		}
	}
	return append(all, inner)
}

// certify finds a certificate for a name of a site.
func (c *caddy) certify(s *site, host, address string) {
	switch {
	case s.ownCertificate():
	case c.localCerts || s.has("tls", "internal") || s.has("tls", "self_signed") || !isPublic(host):
		c.selfSigned = true
	case strings.HasPrefix(host, "*."):
		c.miss(s.place, address, "certificates for *.example.org need the DNS: proxy-cert = DIRECTORY, where another program puts them")
	default:
		c.join("proxy-acme", host)
	}
}

// isPublic reports whether an authority gives certificates for a name. Caddy has its own one for the others.
func isPublic(host string) bool {
	if unsetMark.MatchString(host) {
		return true
	}
	last := host[strings.LastIndexByte(host, '.')+1:]
	return last != host && net.ParseIP(host) == nil && !slices.Contains([]string{"localhost", "local", "internal", "test"}, last) && !strings.HasSuffix(host, ".home.arpa")
}

// has reports whether a site has a directive that begins with these words.
func (s *site) has(words ...string) bool {
	return slices.ContainsFunc(s.block, func(d directive) bool { return d.is(words...) })
}

// binds returns the hosts at which a site listens.
func (s *site) binds() (hosts []string) {
	for _, d := range s.block {
		if d.is("bind") && isBindable(d) {
			hosts = append(hosts, d.from(1)...)
		}
	}
	if hosts == nil {
		return []string{"0.0.0.0"}
	}
	return hosts
}

// isBindable reports whether "bind" names addresses, and no sockets or interfaces.
func isBindable(d directive) bool {
	return len(d.words) > 1 && !slices.ContainsFunc(d.from(1), func(w string) bool { return net.ParseIP(w) == nil })
}

// ownCertificate reports whether a site names the file of its certificate.
func (s *site) ownCertificate() bool {
	return slices.ContainsFunc(s.block, func(d directive) bool { return d.is("tls") && len(d.words) == 3 })
}
