package importer

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"pingd/cmd/pingd/config/conftext"
)

// isTraefik reports whether a service is a Traefik, whose configuration is in labels of the others.
func (s *service) isTraefik() bool { return s.image == "traefik" }

// traefikLabel begins the labels that Traefik reads.
const traefikLabel = "traefik."

// labeled translates the labels for Traefik in a compose file, and the settings of the Traefik that reads them: s, or
// nil if that is elsewhere.
func (c *composeFile) labeled(s *service) *traefik {
	t := &traefik{Result: &Result{Kind: Traefik}, with: c.with, conf: &entry{}}
	shared := dotEnv(c.with)
	value := func(name string) string { return cmp.Or(c.with.Env(name), shared[name]) }
	file := readYAML("", strings.Join(c.lines, "\n"))
	file.each(func(text *string) { *text = t.marked(*text, value) })
	if s != nil {
		files := map[string]string{}
		for _, source := range c.sources(s) {
			for _, pattern := range []string{"", "/*.yml", "/*.yaml", "/*.toml", "/*/*.yml", "/*/*.yaml", "/*/*.toml"} {
				maps.Copy(files, c.with.Include(source+pattern))
			}
		}
		for _, name := range slices.Sorted(maps.Keys(files)) {
			if conftext.KindOf(files[name]) == Traefik {
				t.read(name, files[name])
			}
		}
		own := file.at("services", s.key)
		for _, v := range assignments(own.at("environment")) {
			if name, ok := strings.CutPrefix(v.key, "TRAEFIK_"); ok {
				t.conf.set(v.place, strings.ReplaceAll(name, "_", "."), v.value)
			}
		}
		t.flags(own.at("command"))
	}
	for _, e := range file.all("services") {
		t.labels(c, e)
	}
	t.translate()
	return t
}

// assignments returns the variables or labels of a service, which are a table or a list.
func assignments(e *entry) (all []*entry) {
	if e == nil {
		return nil
	}
	for _, k := range e.kids {
		if k.isItem() {
			name, value, _ := strings.Cut(k.value, "=")
			k = &entry{place: k.place, key: strings.TrimSpace(name), value: strings.TrimSpace(value)}
		}
		all = append(all, k)
	}
	return all
}

// flags reads the command of Traefik.
func (t *traefik) flags(command *entry) {
	if command == nil {
		return
	}
	words := split(command.value)
	at := []place{command.place}
	for _, k := range command.kids {
		words, at = append(words, k.value), append(at, k.place)
	}
	for i, w := range words {
		name, value, ok := strings.Cut(strings.TrimLeft(w, "-"), "=")
		if !ok {
			value = "true"
		}
		if strings.HasPrefix(w, "-") {
			t.conf.set(at[max(0, i-len(words)+len(at))], name, value)
		}
	}
}

// labels adds what the labels of a service say.
func (t *traefik) labels(c *composeFile, e *entry) {
	own := &entry{}
	for _, l := range slices.Concat(assignments(e.at("labels")), assignments(e.at("deploy", "labels"))) {
		if name, ok := strings.CutPrefix(strings.ToLower(l.key[:min(len(l.key), len(traefikLabel))]), traefikLabel); ok {
			own.set(l.place, name+l.key[len(traefikLabel):], l.value)
		}
	}
	shown := t.known(cmp.Or(t.conf.text("providers", "docker", "exposedbydefault"), t.conf.text("providers", "swarm", "exposedbydefault")))
	if enabled := t.known(own.text("enable")); own.kids == nil || enabled == "false" || enabled == "" && shown == "false" {
		return
	}
	for _, old := range []string{"frontend", "port", "backend"} {
		if o := own.at(old); o != nil && own.at("http") == nil && own.at("tcp") == nil {
			t.miss(o.place, traefikLabel+old, "this is a label of Traefik 1: traefik.http.routers."+e.key+".rule=Host(`shop.example.org`) is one of Traefik 2 and 3")
			return
		}
	}
	if own.at("tcp") != nil {
		t.serve(c, e, own, "tcp")
	}
	if own.at("http") != nil || own.at("tcp") == nil {
		t.serve(c, e, own, "http")
	}
	t.conf.merge(&entry{kids: slices.DeleteFunc(own.kids, func(k *entry) bool {
		return !slices.Contains([]string{"http", "tcp", "udp", "tls"}, strings.ToLower(k.key))
	})})
}

// serve completes the routers and services that labels define, as Traefik does.
func (t *traefik) serve(c *composeFile, e, own *entry, protocol string) {
	if len(own.all(protocol, "services")) == 0 {
		own.put(e.place, []string{protocol, "services", e.key, "loadbalancer"})
	}
	services := own.all(protocol, "services")
	if len(own.all(protocol, "routers")) == 0 && protocol == "http" && own.at(protocol, "middlewares") == nil {
		own.put(e.place, []string{protocol, "routers", e.key})
	}
	for _, r := range own.all(protocol, "routers") {
		if r.text("service") == "" {
			r.put(r.place, []string{"service"}).value = services[0].key
		}
		if r.text("rule") == "" && protocol == "http" {
			r.put(r.place, []string{"rule"}).value = t.standardRule(e)
		}
	}
	for _, s := range services {
		lb := s.put(s.place, []string{"loadbalancer"})
		server := cmp.Or(lb.at("server"), lb.at("servers", "[0]"), &entry{})
		if server.text("url")+server.text("address") != "" || !t.isNamed(own, protocol, s.key) {
			continue
		}
		port := server.text("port")
		if port == "" {
			port = t.port(c, e)
		}
		addr := t.container(e) + ":" + port
		key := "address"
		if protocol == "http" {
			key, addr = "url", cmp.Or(server.text("scheme"), "http")+"://"+addr
		}
		lb.kids = append(slices.DeleteFunc(lb.kids, func(k *entry) bool { return strings.EqualFold(k.key, "servers") }),
			&entry{place: s.place, key: "servers", kids: []*entry{{place: s.place, kids: []*entry{{key: key, value: addr}}}}})
	}
}

// isNamed reports whether a router of these labels, or one elsewhere, may have a service.
func (t *traefik) isNamed(own *entry, protocol, name string) bool {
	routers := own.all(protocol, "routers")
	return len(routers) == 0 || slices.ContainsFunc(routers, func(r *entry) bool {
		return strings.EqualFold(trimProvider(r.text("service")), name) && !strings.HasSuffix(r.text("service"), "@internal")
	})
}

// standard are the parts of a template for rules that are known here.
var standard = regexp.MustCompile(`\{\{-?\s*(?:normalize|trimPrefix\s+\S+)?\s*\(?(\.Name|\.ContainerName|index \.Labels "com\.docker\.compose\.service")\)?\s*-?\}\}`)

// standardRule returns the rule of a router without one.
func (t *traefik) standardRule(e *entry) string {
	rule := cmp.Or(t.conf.text("providers", "docker", "defaultrule"), t.conf.text("providers", "swarm", "defaultrule"))
	return standard.ReplaceAllStringFunc(rule, func(found string) string {
		if strings.Contains(found, "com.docker") {
			return e.key
		}
		return cmp.Or(e.text("container_name"), e.key)
	})
}

// container returns the name under which others reach a service.
func (t *traefik) container(e *entry) string {
	mode := e.text("network_mode")
	if other, ok := strings.CutPrefix(mode, "service:"); ok {
		return other
	}
	if other, ok := strings.CutPrefix(mode, "container:"); ok {
		return other
	}
	if mode == "host" {
		t.miss(e.at("network_mode").place, e.key+": network_mode: host", "give the proxy extra_hosts: [\"host.docker.internal:host-gateway\"]")
		return "host.docker.internal"
	}
	return e.key
}

// exposed finds a port in a Dockerfile.
var exposed = regexp.MustCompile(`(?mi)^[ \t]*EXPOSE[ \t]+(\d+)`)

// ports are those that images expose which are often used without a label for it.
var ports = map[string]string{
	"whoami": "80", "nginx": "80", "httpd": "80", "wordpress": "80", "phpmyadmin": "80", "nextcloud": "80", "adminer": "8080", "ghost": "2368", "grafana": "3000",
}

// port returns the one of a service without a label for it.
func (t *traefik) port(c *composeFile, e *entry) string {
	for _, p := range slices.Concat(e.list("expose"), e.list("ports")) {
		p, _, _ = strings.Cut(p[strings.LastIndexByte(p, ':')+1:], "/")
		if p != "" {
			return p
		}
	}
	for _, p := range e.all("ports") {
		if target := p.text("target"); target != "" {
			return target
		}
	}
	for _, s := range c.services {
		if m := exposed.FindStringSubmatch(s.docker); s.key == e.key && m != nil {
			return m[1]
		} else if s.key == e.key && ports[s.image] != "" {
			return ports[s.image]
		}
	}
	t.miss(e.place, e.key, "Traefik takes the port that the image exposes, here it is 80; otherwise write it into the label traefik.http.services."+e.key+".loadbalancer.server.port=8000")
	return "80"
}

// finish puts variables back into the settings, as write says, and takes out what pingd would refuse.
func (t *traefik) finish(escape func(string) string, write func(composeText) string) {
	t.Settings = slices.DeleteFunc(t.Settings, func(s Setting) bool {
		known := &Result{Settings: []Setting{{s.Key, t.replaced(s.Value, func(v composeText) string { return cmp.Or(v.value, "{$"+v.name+"}") })}}}
		known.checkSettings()
		t.missing = append(t.missing, known.missing...)
		return len(known.Settings) == 0
	})
	for i := range t.Settings {
		t.Settings[i].Value = t.replaced(escape(t.Settings[i].Value), write)
	}
	for i := range t.Notes {
		t.Notes[i] = t.replaced(t.Notes[i], write)
	}
	for i := range t.missing {
		t.missing[i].text, t.missing[i].why = t.replaced(t.missing[i].text, write), t.replaced(t.missing[i].why, write)
	}
}

// fill puts the values of variables into the settings. Without one the name stays, and is told.
func (t *traefik) fill() {
	t.finish(func(s string) string { return s }, func(v composeText) string { return cmp.Or(v.value, "{$"+v.name+"}") })
	var names []string
	for _, v := range t.marks {
		if v.value == "" {
			names = append(names, v.name)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if slices.ContainsFunc(t.Settings, func(s Setting) bool { return strings.Contains(s.Value, "{$"+name+"}") }) {
			t.miss(place{line: 1}, "{$"+name+"}", "the variable "+name+" is not set: put its value there, or type "+name+"=... pingd import FILE")
		}
	}
}

// traefikSettings returns the settings of the pingd in place of a Traefik, as Compose reads them.
func (c *composeFile) traefikSettings(s *service) []Setting {
	t := c.labeled(s)
	if t.has("access-log") {
		t.set("access-log", "-") // the container has no directory for it
	}
	t.finish(forCompose, func(v composeText) string { return v.text })
	for _, n := range t.Notes {
		c.note(n)
	}
	c.missing = append(c.missing, t.missing...)
	return slices.DeleteFunc(t.Settings, func(v Setting) bool { return v.Key == "role" })
}

// hasLabels reports whether a service has labels for Traefik.
func (c *composeFile) hasLabels() bool {
	return slices.ContainsFunc(c.services, func(s *service) bool { return len(s.traefikLabels(c.lines)) > 0 })
}

// alone translates the labels of a file whose Traefik is elsewhere.
func (c *composeFile) alone() *Result {
	t := c.labeled(nil)
	t.fill()
	return t.Result
}

// traefikLabels returns the lines of a service that are for Traefik alone.
func (s *service) traefikLabels(lines []string) map[int]bool {
	drop := map[int]bool{}
	within := func(labels, n *node) {
		for i := n.from; i < n.to; i++ { // without a comment for what follows
			text := strings.TrimLeft(lines[i], " ")
			if indent := len(lines[i]) - len(text); i == n.from || text != "" && (indent > labels.indent || indent == labels.indent && i <= labels.kids[len(labels.kids)-1].from) {
				drop[i] = true
			}
		}
	}
	for _, labels := range []*node{s.child("labels"), s.child("deploy", "labels")} {
		others := slices.ContainsFunc(labels.kids, func(n *node) bool {
			return !strings.HasPrefix(strings.ToLower(cmp.Or(n.key, n.value)), traefikLabel)
		})
		if !others && len(labels.kids) > 0 {
			within(labels, labels)
			continue
		}
		for _, n := range labels.kids {
			if strings.HasPrefix(strings.ToLower(cmp.Or(n.key, n.value)), traefikLabel) {
				within(labels, n)
			}
		}
	}
	return drop
}
