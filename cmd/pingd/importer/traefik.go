package importer

import (
	"cmp"
	"maps"
	"net"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"pingd/cmd/pingd/config/conftext"
)

// traefik translates the static and the dynamic configuration of one Traefik, wherever their parts stand.
type traefik struct {
	*Result
	with      Surroundings
	conf      *entry
	beside    *entry // other files, which may have middlewares and services; nil until one is needed
	points    []*entryPoint
	assumed   bool // the entry points are in a file that is not here
	rules     []traefikRule
	userFiles userFiles
	names     []string // that get a certificate from an authority
	dashboard bool
	marks     []composeText
}

// entryPoint is a port at which Traefik listens.
type entryPoint struct {
	*entry
	name, addr, port string
	tls, tcp         bool
}

// traefikRule is a rule for some requests to some ports. The one with the highest priority counts.
type traefikRule struct {
	caddyRule
	priority int
	ports    []string
	secure   bool // it sends visitors to https, and does nothing else
}

func translateTraefik(r *Result, text string, with Surroundings) {
	t := &traefik{Result: r, with: with, conf: &entry{}}
	t.read("", text)
	t.files()
	t.translate()
	t.fill()
}

// isDefaultRule finds the rule for containers whose labels have none; those are named where their labels are.
var isDefaultRule = regexp.MustCompile(`(?i)^\s*defaultRule\s*[:=]`)

// read adds a file in YAML or TOML.
func (t *traefik) read(file, text string) {
	text = t.filled(text)
	for i, line := range strings.Split(text, "\n") {
		if strings.Contains(withoutComment(line), "{{") && !isDefaultRule.MatchString(line) {
			t.miss(place{file, i + 1}, strings.TrimSpace(line), "a template has to be filled in before: here stands what Traefik would make of it")
		}
	}
	t.conf.merge(t.parsed(file, text))
}

// parsed returns what stands in a file.
func (t *traefik) parsed(file, text string) *entry {
	if text = t.filled(text); isTOML.MatchString(text) {
		return readTOML(file, text)
	}
	return readYAML(file, text)
}

// isStatic finds what only the static configuration has, which may be in the directory that it names.
var isStatic = regexp.MustCompile(`(?mi)^(providers:|\[+providers\b)`)

// files adds those that the static configuration names.
func (t *traefik) files() {
	from := t.conf.at("providers", "file")
	for _, name := range []string{from.text("filename"), from.text("directory")} {
		if name == "" {
			continue
		}
		found := map[string]string{}
		places := []string{name, path.Base(name)} // on this machine, or beside the file
		if path.Clean(name) == "/etc/traefik" {   // where the file itself is
			places = append(places, ".")
		}
		for _, place := range places {
			for _, pattern := range []string{"", "/*.yml", "/*.yaml", "/*.toml"} {
				if len(found) == 0 || pattern != "" {
					maps.Copy(found, t.with.Include(place+pattern))
				}
			}
			if len(found) > 0 {
				break
			}
		}
		for _, file := range slices.Sorted(maps.Keys(found)) {
			if conftext.KindOf(found[file]) == Traefik && !isStatic.MatchString(found[file]) {
				t.read(file, found[file])
			}
		}
		if len(found) == 0 {
			t.miss(from.place, name, "the routers in it are not here: pingd import FILE translates them")
		}
	}
}

// named returns what stands at a path, such as a middleware with its name. It may be in another file beside this one.
func (t *traefik) named(keys ...string) *entry {
	if e := t.conf.at(keys...); e != nil {
		return e
	}
	if t.beside == nil {
		t.beside = &entry{}
		for _, pattern := range []string{"*.yml", "*.yaml", "*.toml"} {
			files := t.with.Include(pattern)
			for _, file := range slices.Sorted(maps.Keys(files)) {
				if conftext.KindOf(files[file]) == Traefik {
					t.beside.merge(t.parsed(file, files[file]))
				}
			}
		}
	}
	return t.beside.at(keys...)
}

// translate translates everything in t.conf.
func (t *traefik) translate() {
	t.set("role", "proxy")
	t.listen()
	t.static()
	for _, r := range t.conf.all("tcp", "routers") {
		t.forward(r)
	}
	for _, r := range t.conf.all("udp", "routers") {
		t.miss(r.place, "udp "+r.key, "the proxy forwards HTTP and TCP")
	}
	for _, r := range t.conf.all("http", "routers") {
		t.router(r)
	}
	t.certificates()
	t.write()
	if t.dashboard {
		t.note("In place of Traefik's dashboard there is the page of pingd: http://HOST:19999/")
	}
	if !t.has("route") && !t.has("proxy-tcp") {
		t.add("route", "/ answer=404") // as Traefik does
		t.note("There are no routers here. pingd import prints those in other files too, also in labels of a compose file")
	}
}

// quietPoints are entry points for what pingd has at its own port.
func (t *traefik) isQuiet(name string) bool {
	for _, what := range []string{"ping", "metrics.prometheus"} {
		if strings.EqualFold(t.conf.text(append(strings.Split(what, "."), "entrypoint")...), name) {
			return true
		}
	}
	return strings.EqualFold(name, "traefik") || strings.EqualFold(name, "metrics") || strings.EqualFold(name, "ping")
}

// listen finds the entry points.
func (t *traefik) listen() {
	for _, e := range t.conf.all("entrypoints") {
		address, protocol, _ := strings.Cut(e.text("address"), "/")
		host, port, err := net.SplitHostPort(address)
		switch {
		case strings.EqualFold(protocol, "udp"):
			t.miss(e.place, e.key+" "+e.text("address"), "the proxy forwards HTTP and TCP")
		case t.isQuiet(e.key) && !t.isUsed(e.key):
		case err != nil || port == "":
			t.miss(e.place, e.key+" "+e.text("address"), "write the address itself, such as :80")
		default:
			t.points = append(t.points, &entryPoint{entry: e, name: e.key, addr: net.JoinHostPort(orDefault(host, "0.0.0.0"), port), port: port, tls: e.on("http", "tls") || port == "443"})
		}
	}
	if t.points == nil {
		t.assume()
		return
	}
	for _, p := range t.points {
		named, secure := 0, 0
		for _, r := range t.conf.all("http", "routers") {
			if slices.ContainsFunc(r.list("entrypoints"), func(n string) bool { return strings.EqualFold(n, p.name) }) {
				if named++; r.on("tls") {
					secure++
				}
			}
		}
		p.tls = p.tls || named > 0 && secure == named
	}
}

// isUsed reports whether a router names an entry point.
func (t *traefik) isUsed(name string) bool {
	return slices.ContainsFunc(slices.Concat(t.conf.all("http", "routers"), t.conf.all("tcp", "routers")), func(r *entry) bool {
		return slices.ContainsFunc(r.list("entrypoints"), func(n string) bool { return strings.EqualFold(n, name) })
	})
}

// assume makes the entry points that routers name, whose ports stand in another file.
func (t *traefik) assume() {
	t.assumed = true
	for _, r := range t.conf.all("http", "routers") {
		names := r.list("entrypoints")
		if names == nil {
			names = []string{map[bool]string{true: "websecure", false: "web"}[r.on("tls")]}
		}
		for _, name := range names {
			tls := strings.Contains(strings.ToLower(name), "secure") || strings.Contains(strings.ToLower(name), "https") || strings.Contains(name, "443")
			tls = tls || r.on("tls") && !strings.EqualFold(name, "web") && !strings.EqualFold(name, "http")
			port := map[bool]string{true: "443", false: "80"}[tls]
			if t.point(name) == nil {
				t.points = append(t.points, &entryPoint{entry: &entry{place: r.place}, name: name, addr: "0.0.0.0:" + port, port: port, tls: tls})
			}
		}
	}
	if t.points != nil {
		t.note("The entry points are in another file: here they are the ports 80 and 443")
	}
}

func (t *traefik) point(name string) *entryPoint {
	i := slices.IndexFunc(t.points, func(p *entryPoint) bool { return strings.EqualFold(p.name, name) })
	if i < 0 {
		return nil
	}
	return t.points[i]
}

// pointsOf returns the entry points of a router.
func (t *traefik) pointsOf(r *entry) (all []*entryPoint) {
	names := r.list("entrypoints")
	if names == nil && t.assumed {
		names = []string{map[bool]string{true: "websecure", false: "web"}[r.on("tls")]}
	}
	for _, name := range names {
		if p := t.point(name); p != nil {
			all = append(all, p)
			continue
		}
		why := "there is no entry point " + name
		if t.assumed {
			why = "the port of the entry point " + name + " is in another file: proxy-tcp = :5432=10.0.0.5:5432"
		}
		t.miss(r.place, r.key+": "+name, why)
	}
	if names != nil {
		return all
	}
	for _, p := range t.points {
		if p.entry.on("asdefault") {
			all = append(all, p)
		}
	}
	if all == nil {
		all = slices.DeleteFunc(slices.Clone(t.points), func(p *entryPoint) bool { return p.tcp })
	}
	return all
}

// static translates what is neither a router nor what a router names.
func (t *traefik) static() {
	for _, e := range t.conf.kids {
		switch strings.ToLower(e.key) {
		case "accesslog":
			if e.value != "false" {
				t.set("access-log", cmp.Or(e.text("filepath"), "-"))
				if strings.EqualFold(e.text("format"), "json") {
					t.set("access-log-format", "json")
				}
			}
		case "api":
			t.dashboard = t.dashboard || e.value != "false"
		case "providers":
			for _, p := range e.kids {
				if !slices.Contains([]string{"docker", "swarm", "file", "providersthrottleduration"}, strings.ToLower(p.key)) {
					t.miss(p.place, "providers."+p.key, "a route names its servers, or a prefix of keys in the store under which they register")
				}
			}
		case "tracing":
			t.miss(e.place, "tracing", "pingd explain ID shows the steps of a request")
		}
	}
	for _, p := range t.points {
		t.pointOptions(p)
	}
}

// pointOptions translates what an entry point says about its connections.
func (t *traefik) pointOptions(p *entryPoint) {
	if trusted := p.list("forwardedheaders", "trustedips"); trusted != nil {
		for _, network := range trusted {
			t.join("proxy-trusted", network)
		}
	} else if p.on("forwardedheaders", "insecure") {
		t.set("proxy-trusted", "0.0.0.0/0,::/0")
	}
	if networks := p.list("proxyprotocol", "trustedips"); networks != nil {
		p.addr += " proxy-protocol=" + strings.Join(networks, " proxy-protocol=")
	} else if p.on("proxyprotocol", "insecure") {
		p.addr += " proxy-protocol=on"
	}
	if p.on("http3") {
		t.set("proxy-http3", cmp.Or(p.text("http3", "advertisedport"), "on"))
	}
	if limit, ok := duration(p.text("transport", "respondingtimeouts", "readtimeout")); ok {
		t.set("timeout-client", limit)
	}
}

// router translates one for HTTP.
func (t *traefik) router(r *entry) {
	if r.value != "" && r.kids == nil {
		return
	}
	name, service := r.key, trimProvider(r.text("service"))
	if strings.HasSuffix(r.text("service"), "@internal") && service != "noop" {
		t.dashboard = t.dashboard || service == "api" || service == "dashboard"
		return
	}
	text := r.text("rule")
	c := parseRule(t.known(text))
	if c == nil {
		why := whyRule
		if name := t.unknown(text); name != "" {
			why = "the variable " + name + " is not set: " + name + "='Host(`shop.example.org`)' pingd import FILE"
		}
		if text == "" {
			why = "Traefik makes the rule from the name of the container: write it into the label traefik.http.routers." + name + ".rule=Host(`shop.example.org`)"
		}
		t.miss(r.place, name+": "+text, why)
		return
	}
	c = parseRule(text)
	if c == nil { // the variable is more than a name
		c = parseRule(t.known(text))
	}
	all, why := c.requests(false)
	if why != "" {
		t.miss(r.at("rule").place, text, why)
		return
	}
	priority, err := strconv.Atoi(r.text("priority"))
	if err != nil || priority == 0 {
		priority = len(t.known(text))
	}
	points, reached := t.pointsOf(r), false
	for _, tls := range []bool{false, true} {
		var ports, middlewares []string
		for _, p := range points {
			if p.tls == tls && (t.assumed || p.on("http", "tls") || r.on("tls") == tls) && !slices.Contains(ports, p.port) {
				ports = append(ports, p.port)
				middlewares = p.list("http", "middlewares")
			}
		}
		if ports == nil {
			continue
		}
		if reached = true; tls {
			t.certify(r, all)
			middlewares = append(t.visitors(r), middlewares...)
		}
		for _, q := range all {
			t.route(r, q, slices.Concat(middlewares, r.list("middlewares")), traefikRule{priority: priority, ports: ports})
		}
	}
	if !reached && points != nil {
		t.miss(r.place, name+": "+text, "nobody reaches it: of the router and its entry point one is for TLS, and the other is not")
	}
}

// trimProvider removes who provides a middleware or service from its name.
func trimProvider(name string) string {
	name, _, _ = strings.Cut(name, "@")
	return name
}
