package importer

import (
	"cmp"
	"slices"
	"strings"
)

// securityHeaders are options of "headers" that set a header to a value: the given one, or this.
var securityHeaders = []struct{ option, header, value string }{
	{"framedeny", "X-Frame-Options", "DENY"},
	{"customframeoptionsvalue", "X-Frame-Options", ""},
	{"contenttypenosniff", "X-Content-Type-Options", "nosniff"},
	{"browserxssfilter", "X-XSS-Protection", "1; mode=block"},
	{"custombrowserxssvalue", "X-XSS-Protection", ""},
	{"contentsecuritypolicy", "Content-Security-Policy", ""},
	{"contentsecuritypolicyreportonly", "Content-Security-Policy-Report-Only", ""},
	{"referrerpolicy", "Referrer-Policy", ""},
	{"permissionspolicy", "Permissions-Policy", ""},
	{"featurepolicy", "Feature-Policy", ""},
}

// setByProxy are headers that the proxy sets itself, so that a request has no others.
var setByProxy = words(`x-forwarded-proto x-forwarded-host x-forwarded-for x-forwarded-port x-forwarded-server x-real-ip upgrade connection`)

// headers translates the middleware of that name.
func (t *traefik) headers(m *entry, text string, p *passage) {
	add := func(side, name, v string) {
		option := side + name + ":" + value(v)
		if v == "" {
			option = side + "-" + name
		}
		had := slices.ContainsFunc(p.extras, func(o string) bool {
			old, _, _ := strings.Cut(o, ":")
			return strings.EqualFold(old, side+name) || strings.EqualFold(old, side+"-"+name)
		})
		if !had || side == "request-header=" { // of two changes to a response the first middleware makes the last
			p.extras = withOptions(p.extras, []string{option})
		}
	}
	for _, h := range m.all("customrequestheaders") {
		if !setByProxy[strings.ToLower(h.key)] {
			add("request-header=", h.key, h.value)
		}
	}
	for _, h := range m.all("customresponseheaders") {
		add("response-header=", h.key, h.value)
	}
	for _, s := range securityHeaders {
		if m.on(s.option) && m.text(s.option) != "" {
			add("response-header=", s.header, cmp.Or(s.value, m.text(s.option)))
		}
	}
	if age := m.text("stsseconds"); age != "" && age != "0" && (p.tls || m.on("forcestsheader")) {
		if m.on("stsincludesubdomains") {
			age += "; includeSubDomains"
		}
		if m.on("stspreload") {
			age += "; preload"
		}
		add("response-header=", "Strict-Transport-Security", "max-age="+age)
	}
	if m.on("allowedhosts") {
		t.miss(m.place, text+".allowedHosts", "a route is for the host in its pattern: shop.example.org/")
	}
	if m.on("sslredirect") && !p.tls {
		p.toHTTPS(m, "443")
	}
	t.origins(m, text, p, add)
}

// origins translates the options for requests from pages of other sites.
func (t *traefik) origins(m *entry, text string, p *passage, add func(side, name, v string)) {
	origins := m.list("accesscontrolalloworiginlist")
	if len(origins) > 1 || m.on("accesscontrolalloworiginlistregex") || slices.Contains(origins, "*") && m.on("accesscontrolallowcredentials") {
		t.miss(m.place, text+".accessControlAllowOriginList", "response-header=Access-Control-Allow-Origin:https://app.example.org names one origin")
		return
	}
	var own []string // of answers to a browser that asks first
	both := func(name, v string) {
		if v != "" {
			add("response-header=", name, v)
			own = append(own, "response-header="+name+":"+value(v))
		}
	}
	both("Access-Control-Allow-Origin", strings.Join(origins, ""))
	if m.on("accesscontrolallowcredentials") {
		both("Access-Control-Allow-Credentials", "true")
	}
	both("Access-Control-Expose-Headers", strings.Join(m.list("accesscontrolexposeheaders"), ","))
	for _, o := range []struct{ option, header string }{{"accesscontrolallowheaders", "Access-Control-Allow-Headers"}, {"accesscontrolallowmethods", "Access-Control-Allow-Methods"}, {"accesscontrolmaxage", "Access-Control-Max-Age"}} {
		if list := strings.Join(m.list(o.option), ","); list != "" {
			own = append(own, "response-header="+o.header+":"+value(list))
		}
	}
	if own == nil {
		return
	}
	asks := []match{{options: []string{"if-method=OPTIONS", "if-header=Origin", "if-header=Access-Control-Request-Method"}}}
	if some, why := inside(p.some, asks); why == "" {
		p.early = append(p.early, p.rules(some, " answer=200", own)...)
	} else {
		t.miss(m.place, text, why)
	}
}
