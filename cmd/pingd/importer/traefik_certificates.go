package importer

import (
	"cmp"
	"slices"
	"strings"
)

// certify finds certificates for the names of a router.
func (t *traefik) certify(r *entry, all []requests) {
	resolver, domains := r.text("tls", "certresolver"), r.all("tls", "domains")
	for _, p := range t.pointsOf(r) {
		if resolver == "" && p.tls {
			resolver = p.text("http", "tls", "certresolver")
			if domains == nil {
				domains = p.all("http", "tls", "domains")
			}
		}
	}
	if resolver == "" {
		return
	}
	known := len(t.names)
	for _, q := range all {
		for _, m := range q.some {
			if strings.HasPrefix(m.host, "*") {
				t.miss(r.place, r.key+": "+m.host, "certificates for *.example.org need the DNS: proxy-cert = DIRECTORY, where another program puts them")
			} else if m.host != "" {
				t.names = append(t.names, m.host)
			}
		}
	}
	for _, d := range domains {
		for _, name := range append([]string{d.text("main")}, d.list("sans")...) {
			if len(t.names) == known && name != "" && !strings.HasPrefix(name, "*") { // a router without names
				t.names = append(t.names, name)
			}
		}
	}
}

// onlyCertified is in place of a middleware that keeps out visitors without a certificate.
const onlyCertified = "(certificates of visitors)"

// visitors returns onlyCertified if a router demands certificates.
func (t *traefik) visitors(r *entry) []string {
	name := r.text("tls", "options")
	for _, p := range t.pointsOf(r) {
		name = cmp.Or(name, p.text("http", "tls", "options"))
	}
	o := t.conf.at("tls", "options", cmp.Or(trimProvider(name), "default"))
	if !strings.HasPrefix(strings.ToLower(o.text("clientauth", "clientauthtype")), "require") {
		return nil
	}
	t.miss(o.place, "tls.options."+o.key+".clientAuth", "certificates of visitors are not asked for: the routes that need them answer 403")
	return []string{onlyCertified}
}

// certificates sets those of all routers.
func (t *traefik) certificates() {
	for _, c := range slices.Concat(t.conf.all("tls", "certificates"), t.conf.all("tls", "stores", "default", "defaultcertificate")) {
		cert, key := c.text("certfile"), c.text("keyfile")
		if strings.EqualFold(c.key, "certfile") { // the only one of the store
			cert, key = c.value, t.conf.text("tls", "stores", "default", "defaultcertificate", "keyfile")
		}
		if cert != "" {
			t.pair(directive{place: c.place, words: []string{cert}}, cert, key)
		}
	}
	for _, name := range t.names {
		if isPublic(name) {
			t.join("proxy-acme", name)
		}
	}
	for _, r := range t.conf.all("certificatesresolvers") {
		t.resolver(r)
	}
	if slices.ContainsFunc(t.points, func(p *entryPoint) bool { return p.tls && !p.tcp }) && !t.has("proxy-acme") && !t.has("proxy-cert") {
		t.set("proxy-cert", "self-signed")
		t.note("proxy-cert = self-signed makes a certificate, of which browsers warn; for another one: proxy-cert = FILE, or proxy-acme = HOST")
	}
	if t.has("proxy-acme") {
		t.set("role", "proxy,store") // which keeps the certificates
	}
}

// resolver translates how certificates are obtained.
func (t *traefik) resolver(r *entry) {
	if mail := r.text("acme", "email"); mail != "" {
		t.set("proxy-acme-email", mail)
	}
	if ca := r.text("acme", "caserver"); ca != "" {
		t.set("proxy-acme-directory", ca)
	}
	if dns := r.at("acme", "dnschallenge"); dns != nil {
		t.miss(dns.place, r.key+".acme.dnsChallenge", "certificates are obtained over port 80 or 443, which the authority must reach; for others: proxy-cert = DIRECTORY, where another program puts them")
	}
	if r.at("acme", "eab") != nil {
		t.miss(r.place, r.key+".acme.eab", "proxy-acme-eab = FILE with the key ID and the HMAC key")
	}
}

// pair adds a certificate with its key, which is named if the proxy would not find it.
func (r *Result) pair(d directive, cert, key string) {
	var found Result
	if found.certificate(d, cert, key); found.missing == nil || key == "" {
		r.certificate(d, cert, key)
	} else {
		r.join("proxy-cert", cert+" key="+key)
	}
}
