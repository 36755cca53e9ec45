package importer

import (
	"cmp"
	"slices"
	"strings"
)

// rules returns those that answer some requests of p.
func (p *passage) rules(some []match, rest string, extras []string) (all []traefikRule) {
	for _, m := range some {
		r := p.traefikRule
		r.match, r.rest, r.extras, r.but = m, rest, slices.Clone(extras), p.requests.but
		all = append(all, r)
	}
	return all
}

// route adds the rules for some requests of a router.
func (t *traefik) route(r *entry, q requests, middlewares []string, rule traefikRule) {
	rule.place, rule.text = r.place, r.key+": "+r.text("rule")
	p := &passage{traefikRule: rule, requests: q, tls: t.isTLS(rule.ports[0])}
	t.pass(r, middlewares, p, 0)
	all := p.early
	if !p.done {
		all = append(all, t.served(r, p)...)
	}
	for _, one := range all {
		i := slices.IndexFunc(t.rules, func(o traefikRule) bool {
			return o.place == one.place && o.text == one.text && o.host == one.host && o.dir == one.dir && o.before == one.before && o.rest == one.rest && o.secure == one.secure &&
				slices.Equal(o.options, one.options) && slices.Equal(o.extras, one.extras) && slices.EqualFunc(o.but, one.but, match.equal)
		})
		if i < 0 {
			t.rules = append(t.rules, one)
		} else {
			t.rules[i].ports = slices.Concat(t.rules[i].ports, one.ports)
		}
	}
}

func (m match) equal(o match) bool { return m.host == o.host && slices.Equal(m.options, o.options) }

func (t *traefik) isTLS(port string) bool {
	return slices.ContainsFunc(t.points, func(p *entryPoint) bool { return p.port == port && p.tls })
}

// served returns the rules for requests that get to the service.
func (t *traefik) served(r *entry, p *passage) (all []traefikRule) {
	rest := ""
	switch service := r.text("service"); {
	case slices.Contains(p.extras, closed):
		rest, p.extras = " "+closed, nil
	case service == "noop@internal":
		rest, p.extras = " answer=404", responses(p.extras)
	default:
		if rest = t.target(r, service, 0); rest == "" {
			return nil
		}
	}
	left := p.some
	if strings.HasPrefix(rest, "=") {
		for _, prefix := range p.strip {
			stripped := t.stripped(p, prefix, rest)
			all = append(all, stripped...)
		}
		left = slices.DeleteFunc(slices.Clone(left), func(m match) bool { return beginWith(pathsOf(m), p.strip) })
	}
	all = append(all, p.rules(left, rest, p.extras)...)
	if p.allow == nil {
		return all
	}
	var guarded []traefikRule
	for _, one := range all {
		few, why := both([]match{one.match}, []match{{options: []string{"if-client=" + strings.Join(p.allow, ",")}}})
		if why != "" {
			t.miss(r.place, one.text, why)
			few = nil
		}
		for _, m := range few {
			in := one
			in.match = m
			guarded = append(guarded, in)
		}
	}
	return append(guarded, p.rules(p.some, " answer="+p.refuse, responses(p.extras))...)
}

// beginWith reports whether all paths of a list begin with one of these.
func beginWith(paths string, beginnings []string) bool {
	if paths == "" || strings.HasPrefix(paths, expression) {
		return false
	}
	for p := range strings.SplitSeq(paths, ",") {
		if !slices.ContainsFunc(beginnings, func(b string) bool { return strings.HasPrefix(p, escapePattern.Replace(b)) }) {
			return false
		}
	}
	return true
}

// stripped returns the rules for the requests whose paths begin with a text that the server does not see.
func (t *traefik) stripped(p *passage, prefix, rest string) (all []traefikRule) {
	dir := strings.TrimRight(prefix, "/")
	if dir == "" {
		return nil
	}
	some, why := inside(p.some, []match{{options: []string{"if-path=" + escapePattern.Replace(prefix) + "*"}}})
	if why != "" {
		t.miss(p.place, p.text, why)
	}
	for _, one := range p.rules(some, rest, p.extras) {
		one.dir = dir
		if pathsOf(one.match) == escapePattern.Replace(prefix)+"*" && dir == prefix {
			one.options = slices.DeleteFunc(slices.Clone(one.options), func(o string) bool { return strings.HasPrefix(o, "if-path=") })
			t.note("a route for " + dir + "/ is for " + dir + " and what is below it; PathPrefix(`" + dir + "`) is for " + dir + "x, too")
		}
		all = append(all, one)
	}
	return all
}

// write writes the listeners and routes.
func (t *traefik) write() {
	slices.SortStableFunc(t.rules, func(a, b traefikRule) int { return cmp.Compare(b.priority, a.priority) })
	t.rules = t.except(t.rules)
	t.redirectHTTPS()
	var ports []string
	for _, p := range t.points {
		if p.tcp {
			continue
		}
		t.join(map[bool]string{true: "proxy-tls-addr", false: "proxy-addr"}[p.tls], p.addr)
		if !slices.Contains(ports, p.port) && !(t.has("redirect-https") && !p.tls) {
			ports = append(ports, p.port)
		}
	}
	for i := range t.rules {
		r := &t.rules[i]
		own := slices.DeleteFunc(slices.Clone(ports), func(p string) bool { return !slices.Contains(r.ports, p) })
		if len(own) < len(ports) {
			r.options = append(slices.Clip(r.options), "if-listener="+strings.Join(own, ","))
		}
	}
	t.places()
}

// redirectHTTPS sends visitors without TLS to https for all routes at once, if no router serves them otherwise.
func (t *traefik) redirectHTTPS() {
	port, plain := "", false
	for _, p := range t.points {
		if p.tls && port == "" && !p.tcp {
			port = p.port
		}
		plain = plain || !p.tls && !p.tcp
	}
	if port == "" {
		return
	}
	if t.assumed && !plain {
		t.points = append(t.points, &entryPoint{entry: &entry{}, name: "web", addr: "0.0.0.0:80", port: "80"})
	}
	redirects := func(port string) bool {
		return slices.ContainsFunc(t.points, func(p *entryPoint) bool {
			return p.port == port && !p.tls && p.at("http", "redirections", "entrypoint") != nil
		})
	}
	all := true
	for i := range t.rules {
		r := &t.rules[i]
		r.ports = slices.DeleteFunc(slices.Clone(r.ports), redirects)
		all = all && (r.secure || !slices.ContainsFunc(r.ports, func(p string) bool { return !t.isTLS(p) }))
	}
	t.rules = slices.DeleteFunc(t.rules, func(r traefikRule) bool { return len(r.ports) == 0 || all && r.secure })
	if all {
		t.set("redirect-https", port)
		t.note(status308)
		return
	}
	for _, p := range t.points {
		if redirects(p.port) {
			to := t.point(p.text("http", "redirections", "entrypoint", "to"))
			if to != nil {
				port = to.port
			}
			t.rules = append([]traefikRule{{caddyRule: caddyRule{rest: " location=308:https://{host}" + strings.TrimSuffix(":"+port, ":443") + "{uri}"}, ports: []string{p.port}}}, t.rules...)
		}
	}
}

// except puts what follows a rule for all but some requests in front of it, for these: routes have no negations.
func (t *traefik) except(rules []traefikRule) []traefikRule {
	for i, r := range rules {
		if r.but == nil {
			continue
		}
		behind := t.except(rules[i+1:])
		but, why := inside([]match{r.match}, r.but)
		last := traefikRule{caddyRule: caddyRule{rest: " answer=404", match: match{host: r.host}}, ports: r.ports}
		before, why2 := amongExceptions(but, append(slices.Clip(behind), last), func(r *traefikRule) *match { return &r.match }, inside)
		if why = cmp.Or(why, why2); why != "" {
			t.miss(r.place, r.text, why)
			return slices.Concat(rules[:i], behind)
		}
		r.but = nil
		return slices.Concat(rules[:i], before, []traefikRule{r}, behind)
	}
	return rules
}
