package importer

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"pingd/cmd/pingd/config/conftext"
)

// errNoService is returned for a compose file without anything that pingd replaces.
var errNoService = errors.New("names no service that pingd replaces: HAProxy, nginx, Caddy, Traefik, Redis, Sentinel, etcd, confd or netdata")

// errTab is returned for a file with tabs where YAML has none.
var errTab = errors.New("YAML is indented by spaces, and here is a tab")

// What the services of a compose file are, by their images and commands.
const (
	aProxy    = "proxy"
	aStore    = "store"
	aSentinel = "sentinel"
	anEtcd    = "etcd"
	aConfd    = "confd"
	aMonitor  = "monitor"
)

// images are those that pingd replaces.
var images = map[string]string{
	"haproxy": aProxy, "nginx": aProxy, "caddy": aProxy, "traefik": aProxy, "openresty": aProxy, "redis": aStore, "valkey": aStore, "keydb": aStore, "dragonfly": aStore,
	"redis-sentinel": aSentinel, "valkey-sentinel": aSentinel, "confd": aConfd, "netdata": aMonitor,
}

// service is one of a compose file.
type service struct {
	*node
	is     string // "" for all others, which stay
	image  string // without registry and version
	docker string // the Dockerfile that it is built from
	dir    string // of that
	gone   bool
	secret string // the password of a Redis, as it stands in the file
	keeps  bool   // it has a volume for its data

	etcd            *etcdMember // set if it is anEtcd
	followsRegistry bool        // it is a proxy whose backends came from etcd
}

// composeFile translates one.
type composeFile struct {
	*Result
	with     Surroundings
	root     *node
	lines    []string
	services []*service
	store    *service // the one that becomes the stores

	sharedEtcd *service         // the etcd service that store also replaces, or nil
	anchors    map[string]*node // YAML anchors by name
}

// from is the last image that a Dockerfile begins with.
var from = regexp.MustCompile(`(?mi)^[ \t]*FROM[ \t]+(?:--\S+[ \t]+)*(\S+)`)

func translateCompose(r *Result, text string, with Surroundings) error {
	c := &composeFile{Result: r, with: with, lines: strings.Split(strings.TrimRight(text, "\n"), "\n")}
	for i, line := range c.lines {
		if strings.HasPrefix(strings.TrimLeft(line, " "), "\t") && strings.TrimSpace(line) != "" {
			return fmt.Errorf("%s: %w", place{line: i + 1}, errTab)
		}
	}
	root := yamlBlocks(c.lines)
	c.root, c.anchors = root, map[string]*node{}
	findAnchors(root, c.anchors)
	for _, n := range root.child("services").kids {
		if n.key != "" {
			s := &service{node: n}
			c.classify(s)
			c.services = append(c.services, s)
		}
	}
	if !slices.ContainsFunc(c.services, func(s *service) bool { return s.is != "" }) {
		if !c.hasLabels() {
			return errNoService
		}
		*r = *c.alone()
		return nil
	}
	if c.hasLabels() && !slices.ContainsFunc(c.services, (*service).isTraefik) {
		r.note("The labels for Traefik stay, as it is in another file. For a pingd in its place they are:")
		for _, s := range c.alone().Settings {
			if s.Key == "route" || s.Key == "proxy-tcp" {
				r.note(s.Key + " = " + s.Value)
			}
		}
	}
	for _, s := range c.services {
		if s.is == aStore {
			s.secret = c.password(s)
		}
		if s.is == aStore && !s.replica() && c.store == nil {
			c.store = s
		}
	}
	hasProxy := slices.ContainsFunc(c.services, func(s *service) bool { return s.is == aProxy })
	for _, s := range c.services {
		s.gone = s.replica() && c.store != nil || s.is == aSentinel && c.store != nil || s.is == aConfd && hasProxy && !c.isUsed(s)
		if s.is == aSentinel && s.gone && c.store.secret != "" {
			c.miss(place{line: s.from + 1}, s.key, "the stores ask clients of Sentinel for the password, too: in Python sentinel_kwargs={'password': ...}")
		}
	}
	c.readEtcdServices()
	c.write(root)
	return nil
}

// classify finds out what a service is.
func (c *composeFile) classify(s *service) {
	// The members of an etcd cluster often share their image and command through an anchor.
	merged := &service{node: c.resolved(s.node)}
	merged.image = imageName(unquote(merged.child("image").value))
	if c.runsEtcd(merged) {
		s.node, s.image, s.is = merged.node, merged.image, anEtcd
		return
	}
	image := unquote(s.child("image").value)
	if build := s.child("build"); build.key != "" {
		if s.dir = cmp.Or(unquote(build.child("context").value), "."); len(build.kids) == 0 {
			s.dir = cmp.Or(unquote(build.value), ".")
		}
		for _, text := range c.with.Include(path.Join(s.dir, cmp.Or(unquote(build.child("dockerfile").value), "Dockerfile"))) {
			s.docker = text
			if all := from.FindAllStringSubmatch(text, -1); all != nil {
				image = all[len(all)-1][1]
			}
		}
	}
	s.image = imageName(image)
	s.is = images[s.image]
	if c.runsEtcd(s) && !strings.Contains(s.docker, "etcdctl") { // its Dockerfile begins with etcd's image
		s.is = anEtcd
	}
	if s.is == aProxy && strings.Contains(s.docker, "--from=") {
		s.is = "" // a web server with the application's files in it
	}
	if s.is == aStore && strings.Contains(strings.Join(s.child("command").list(), " ")+s.docker, "sentinel") {
		s.is = aSentinel
	}
}

// imageName returns the name of an image without its registry and version.
func imageName(image string) string {
	name, _, _ := strings.Cut(path.Base(image), ":")
	name, _, _ = strings.Cut(name, "@")
	if etcdImage.MatchString(name) {
		return "etcd"
	}
	return strings.ToLower(name)
}

// replica reports whether a service is a Redis that follows another one.
func (s *service) replica() bool {
	text := strings.Join(s.child("command").list(), " ")
	return s.is == aStore && (strings.Contains(text, "slaveof") || strings.Contains(text, "replicaof"))
}

// isUsed reports whether a service that stays mentions another one.
func (c *composeFile) isUsed(other *service) bool {
	return slices.ContainsFunc(c.services, func(s *service) bool {
		return s.is == "" && slices.ContainsFunc(s.child("environment").kids, func(n *node) bool { return strings.Contains(n.value, other.key) }) ||
			s.is == "" && strings.Contains(strings.Join(s.child("command").list(), " "), other.key)
	})
}

// write writes the file with the services that pingd brings in place of others.
func (c *composeFile) write(root *node) {
	out := []string{"# Images: in pingd's directory docker build --target store -t pingd-store . and so on, for each pingd-... below."}
	next := 0
	until := func(line int) {
		out = append(out, c.lines[next:max(next, line)]...)
		next = max(next, line)
	}
	for _, s := range c.services {
		until(s.from)
		var text []string
		switch {
		case s.gone:
			text = []string{c.indent(s, 0) + "# " + s.key + ": " + map[string]string{
				aStore: "the copies of " + c.name() + " are its replicas", aSentinel: "each store answers Sentinel's protocol, on port 26379", aConfd: "the store is the registry, and the proxies follow it themselves",
				anEtcd: "the stores of " + c.name() + " serve etcd's API under this name",
			}[s.is]}
		case s.is == aStore:
			text = c.storeService(s)
		case s.is == anEtcd:
			text = c.etcdService(s)
		case s.is == aProxy:
			text = c.proxyService(s)
		case s.is == aMonitor:
			text = slices.Insert(c.head(s, "monitor"), 3, c.indent(s, 4)+"HOST_PROC: /host/proc", c.indent(s, 4)+"HOST_SYS: /host/sys",
				c.indent(s, 4)+"PINGD_ADMIN_HOST: "+s.key+" # and any other name in its address")
			text = append(text, c.indent(s, 2)+"volumes: [\"/proc:/host/proc:ro\", \"/sys:/host/sys:ro\"]")
		}
		if text == nil {
			text = c.without(s)
		}
		out = append(out, text...)
		next = max(next, s.to)
		for blank := s.to; blank > s.from && strings.TrimSpace(c.lines[blank-1]) == ""; blank-- {
			out = append(out, "")
		}
	}
	volumes, indent := root.child("volumes"), "  "
	until(max(next, min(volumes.from+1, len(c.lines)*len(volumes.key))))
	if len(volumes.kids) > 0 {
		indent = strings.Repeat(" ", volumes.kids[0].indent)
	} else if volumes.key == "" {
		until(len(c.lines))
	}
	for _, s := range c.services {
		if (s.is == aStore || s.is == anEtcd) && !s.gone || s.keeps {
			if volumes.key == "" {
				out = append(out, "", "volumes:")
				volumes.key = "volumes"
			}
			out = append(out, indent+s.volume()+": {}")
		}
	}
	until(len(c.lines))
	c.checkAnchors(out)
	for i := range out {
		out[i] = printable(out[i])
	}
	c.Text = strings.Join(out, "\n") + "\n"
}

func (c *composeFile) name() string {
	if c.store == nil {
		return ""
	}
	return c.store.key
}

// indent returns the space in front of a line of a service; deeper is 0 for its name.
func (c *composeFile) indent(s *service, deeper int) string {
	return strings.Repeat(" ", max(0, s.indent)+deeper)
}

// kept are the parts of a service that stay as they are.
var kept = words(`container_name restart ports expose networks logging extra_hosts labels profiles mem_limit mem_reservation cpus ulimits hostname deploy`)

// replaced are the parts for which pingd's images have their own, or no need.
var replaced = words(`image build command entrypoint healthcheck environment env_file configs secrets ipc volumes links depends_on cap_add tmpfs user working_dir
	stdin_open tty pull_policy platform init stop_grace_period stop_signal sysctls privileged security_opt pid network_mode userns_mode scale`)

// head returns the beginning of a service of pingd.
func (c *composeFile) head(s *service, role string) []string {
	text := []string{c.indent(s, 0) + s.key + ":", c.indent(s, 2) + "image: pingd-" + role, c.indent(s, 2) + "environment:", c.indent(s, 4) + `PINGD_INSECURE: "true" # within the network of this file; or PINGD_SECRET`}
	if store := c.storeOf(s); store != nil {
		if s.is != anEtcd || len(s.etcd.cluster) > 1 {
			text = append(text, c.indent(s, 4)+"PINGD_JOIN: "+store.joinList())
		}
		if store.secret != "" {
			text[3] = c.indent(s, 4) + "PINGD_SECRET: '" + strings.ReplaceAll(store.secret, "'", "''") + "'"
			if s.is == aMonitor {
				text[3] += " # the page asks for it"
			}
		}
	}
	for _, n := range s.kids {
		switch {
		case n.key == "deploy" && s.is == aStore && n.child("replicas").key != "":
			c.miss(place{line: n.from + 1}, "deploy: replicas", "scale: 3 of "+s.key+" is the number of stores")
		case n.key == "ports" && (s.is == anEtcd || s == c.store && c.sharedEtcd != nil): // see etcdPorts
		case kept[n.key]:
			if s.is != aStore || n.key != "networks" && n.key != "container_name" { // see storeService
				text = append(text, shifted(c.kept(s, n), s.indent+2-n.indent)...)
			}
		case n.key != "" && !replaced[n.key]:
			c.miss(place{line: n.from + 1}, firstLine(c.lines[n.from]), "add it to "+s.key+" if it is for any image")
		}
	}
	for _, n := range s.child("environment").kids {
		if name, value, _ := strings.Cut(cmp.Or(n.key, n.value), "="); s.secret == "" && !s.isTraefik() && s.is != anEtcd && strings.Contains(strings.ToUpper(name), "PASSWORD") && name != "ALLOW_EMPTY_PASSWORD" && (value != "" || n.value != "") {
			c.miss(place{line: n.from + 1}, name, "PINGD_APP_SECRET is the password of applications, PINGD_SECRET that of the nodes")
		}
	}
	return text
}

// storeOf returns a service of the cluster that s joins, or nil.
func (c *composeFile) storeOf(s *service) *service {
	etcd := c.firstEtcd(s)
	switch {
	case s.is == aStore || s.is == anEtcd:
		return s
	case etcd != nil && (s.followsRegistry && c.sharedEtcd == nil || s.is == aMonitor && c.store == nil):
		return etcd
	case c.store != nil && s.sharesNetwork(c.store):
		return c.store
	}
	return nil
}

func (s *service) sharesNetwork(other *service) bool {
	return slices.ContainsFunc(s.networks(), func(n string) bool { return slices.Contains(other.networks(), n) })
}

// dropped returns the lines of a service that are for a Traefik that is gone.
func (c *composeFile) dropped(s *service) map[int]bool {
	if !slices.ContainsFunc(c.services, (*service).isTraefik) {
		return map[int]bool{}
	}
	return s.traefikLabels(c.lines)
}

// kept returns the lines of a part that stays.
func (c *composeFile) kept(s *service, n *node) (lines []string) {
	drop := c.dropped(s)
	for i := n.from; i < n.to; i++ {
		if !drop[i] {
			lines = append(lines, c.lines[i])
		}
	}
	return lines
}

// shifted moves lines to the right or left.
func shifted(lines []string, by int) (all []string) {
	for _, l := range lines {
		if strings.TrimSpace(l) == "" {
			continue
		}
		if by >= 0 {
			l = strings.Repeat(" ", by) + l
		} else {
			l = l[min(-by, len(l)-len(strings.TrimLeft(l, " "))):]
		}
		all = append(all, l)
	}
	return all
}

// volume returns the name of the volume for the data of the stores.
func (s *service) volume() string { return "pingd-" + s.key }

// storeService returns the stores in place of Redis, under all names that they had.
func (c *composeFile) storeService(s *service) []string {
	text := c.head(s, "store")
	text = slices.Insert(text, 4, c.indent(s, 4)+`PINGD_DATA_SLOTS: "true" # the copies share the volume`)
	settings := c.redisSettings(s)
	if s == c.store && c.sharedEtcd != nil {
		text = append(text, c.portsBlock(s, append(c.portMappings(s), c.etcdPorts(c.sharedEtcd)...))...)
		settings = append(settings, c.etcdSettings(c.sharedEtcd)...)
	}
	if s.child("ports").key == "" {
		text = append(text, c.indent(s, 2)+"scale: 3")
	} else {
		text = append(text, c.indent(s, 2)+"scale: 1 # three of them need a range of ports, such as 6379-6381:6379")
	}
	text = append(text, c.indent(s, 2)+"volumes: [\""+s.volume()+":/data\"]")
	var aliases []string
	for _, other := range c.services {
		replaces := s == c.store && other.gone && other.is != aConfd
		if replaces {
			aliases = append(aliases, other.key)
		}
		if name := unquote(other.child("container_name").value); name != "" && (replaces || other == s) {
			aliases = append(aliases, name) // several containers cannot have it, but all answer to it
		}
		if name := unquote(other.child("hostname").value); name != "" && replaces && !slices.Contains(aliases, name) {
			aliases = append(aliases, name)
		}
	}
	if s.child("networks").key != "" || aliases != nil {
		text = append(text, c.indent(s, 2)+"networks:")
		for _, n := range s.networks() {
			text = append(text, fmt.Sprintf("%s%s: {aliases: [%s]}", c.indent(s, 4), n, strings.Join(aliases, ", ")))
		}
	}
	return append(text, c.command(s, settings)...)
}

// networks returns the names of the networks of a service.
func (s *service) networks() []string {
	all := s.child("networks").list()
	for _, n := range s.child("networks").kids {
		if n.key != "" {
			all = append(all, n.key)
		}
	}
	if len(all) == 0 {
		return []string{"default"}
	}
	return all
}

// inner translates a configuration that a service brings. Its settings are for this service.
func (c *composeFile) inner(s *service, kind Kind, text, name string, at place) []Setting {
	r := &Result{Kind: kind}
	with := c.with
	with.Env = c.environment(s)
	if err := r.translate(text, with); err != nil {
		c.miss(at, name, err.Error())
	}
	for _, n := range r.Notes {
		c.note(n)
	}
	for i := range r.Settings { // Compose puts in what its file .env has by then
		v := &r.Settings[i].Value
		if name != "" { // and the text does not stand in its own file
			*v = forCompose(*v)
		}
		*v = ofCaddy.ReplaceAllString(*v, "$${$1}")
	}
	for _, m := range r.missing {
		m.why = ofCaddy.ReplaceAllString(m.why, "$${$1}")
		if name == "" {
			m.at = at
		} else {
			m.at.file = cmp.Or(m.at.file, name)
		}
		c.missing = append(c.missing, m)
	}
	return slices.DeleteFunc(r.Settings, func(s Setting) bool { return s.Key == "role" || s.Key == "data" || s.Key == "join" || s.Key == "bind" })
}

// ofCaddy is a variable without a value in what a Caddyfile became.
var ofCaddy = regexp.MustCompile(`\{\${1,2}(\w+)\}`)

// forCompose returns a text as it has to stand in a compose file, where $ begins a variable.
func forCompose(text string) string { return strings.ReplaceAll(text, "$", "$$") }

// command returns settings as arguments of a service.
func (c *composeFile) command(s *service, settings []Setting) (text []string) {
	for _, v := range settings {
		if text == nil {
			text = []string{c.indent(s, 2) + "command:"}
		}
		text = append(text, c.indent(s, 4)+"- '--"+strings.ReplaceAll(printable(v.Key+"="+v.Value), "'", "''")+"'")
	}
	return text
}

// sources returns where the configuration of a service may be: in what it mounts, or what its
// Dockerfile copies.
func (c *composeFile) sources(s *service) (all []string) {
	shared := dotEnv(c.with)
	for _, v := range s.child("volumes").list() {
		v = composeVariable.ReplaceAllStringFunc(v, func(text string) string {
			m := composeVariable.FindStringSubmatch(text)
			if m[1]+m[2] == "PWD" { // where Compose is started: beside the file
				return "."
			}
			return cmp.Or(c.with.Env(m[1]+m[2]), shared[m[1]+m[2]], m[3])
		})
		source, _, _ := strings.Cut(v, ":")
		all = append(all, source, path.Join(source, "*.conf"), path.Join(source, "*.cfg"), path.Join(source, "Caddyfile"))
	}
	for _, item := range s.child("configs").kids {
		name := unquote(strings.TrimPrefix(item.value, "source:"))
		all = append(all, unquote(c.root.child("configs", name, "file").value))
	}
	for line := range strings.Lines(s.docker) {
		if words := strings.Fields(line); len(words) > 2 && (strings.EqualFold(words[0], "COPY") || strings.EqualFold(words[0], "ADD")) {
			for _, w := range words[1 : len(words)-1] {
				all = append(all, path.Join(s.dir, w))
			}
		}
	}
	return all
}

// proxyService returns a proxy with the configuration of the one that it replaces; nil if that is
// not there.
func (c *composeFile) proxyService(s *service) []string {
	if s.isTraefik() {
		return c.proxy(s, c.traefikSettings(s))
	}
	var plain []Setting
	for _, source := range c.sources(s) {
		files := c.with.Include(source)
		for _, name := range slices.Sorted(maps.Keys(files)) {
			kind := conftext.KindOf(files[name])
			if kind != HAProxy && kind != Nginx && kind != Caddy {
				continue
			}
			s.followsRegistry = s.followsRegistry || strings.Contains(files[name], "{{")
			before := len(c.missing)
			settings := c.inner(s, kind, files[name], name, place{line: s.from + 1})
			if strings.Contains(files[name], "{{") || plain == nil { // a template says more than the file that it was made from
				plain = settings
			} else {
				c.missing = c.missing[:before]
			}
		}
	}
	if plain == nil && (s.docker != "" && !configured.MatchString(s.docker) || len(s.traefikLabels(c.lines)) > 0) {
		return nil // a web server with pages in it, or behind another proxy
	}
	if plain == nil {
		c.miss(place{line: s.from + 1}, s.key, "its configuration is not here: pingd import FILE translates that, and the image is pingd-proxy")
		return nil
	}
	text := c.proxy(s, plain)
	if !slices.ContainsFunc(plain, func(v Setting) bool { return slices.Contains([]string{"backend", "route", "proxy-tcp"}, v.Key) }) {
		for _, app := range c.services {
			if app.is == "" && app.docker != "" {
				text = append(text, c.indent(s, 4)+"# - '--backend="+app.key+":PORT' # each address of the name is a server; or it registers, see docs/application.md")
			}
		}
	}
	return text
}

// proxy returns a proxy with these settings.
func (c *composeFile) proxy(s *service, plain []Setting) []string {
	text := c.head(s, "proxy")
	files := append(c.files(s, plain), c.users(s, plain)...)
	if slices.ContainsFunc(plain, func(v Setting) bool { return v.Key == "proxy-acme" }) && c.store == nil && c.storeOf(s) == nil {
		plain = slices.Insert(plain, 0, Setting{"role", "proxy,store"}) // which keeps the certificates
		files = append(files, c.indent(s, 4)+"- "+s.volume()+":/data")
		s.keeps = true
	}
	if files != nil {
		text = append(append(text, c.indent(s, 2)+"volumes:"), files...)
	}
	return append(text, c.command(s, plain)...)
}

// users returns the volumes for the files of users that notes say how to write: beside the compose file.
func (c *composeFile) users(s *service, settings []Setting) (text []string) {
	for _, v := range settings {
		for _, w := range strings.Fields(v.Value) {
			file, ok := strings.CutPrefix(w, "auth="+usersFile)
			line := c.indent(s, 4) + "- './users" + file + ":" + usersFile + file + ":ro'"
			if ok && !slices.Contains(text, line) {
				text = append(text, line)
			}
		}
	}
	for i, n := range c.Notes {
		c.Notes[i] = strings.Replace(n, " > "+usersFile, " > users", 1)
	}
	return text
}

// configured finds a configuration in a Dockerfile.
var configured = regexp.MustCompile(`(?i)\.(conf|cfg|tmpl|template|toml|lua)\b|Caddyfile|/etc/|RUN `)

// files returns the volumes that the settings of a proxy mention.
func (c *composeFile) files(s *service, settings []Setting) (text []string) {
	for _, v := range s.child("volumes").list() {
		parts := strings.Split(v, ":")
		if len(parts) > 1 && slices.ContainsFunc(settings, func(v Setting) bool { return strings.Contains(v.Value, strings.TrimSuffix(parts[1], "/")) }) {
			text = append(text, c.indent(s, 4)+"- '"+strings.ReplaceAll(v, "'", "''")+"'")
		}
	}
	return text
}

// isGone reports whether a reference is to a service that is no longer there.
func (c *composeFile) isGone(reference string) bool {
	name, _, _ := strings.Cut(reference, ":")
	return slices.ContainsFunc(c.services, func(o *service) bool { return o.gone && o.key == name })
}

// without returns a service that stays, without what refers to those that are gone.
func (c *composeFile) without(s *service) (text []string) {
	drop := c.dropped(s)
	for _, key := range []string{"links", "depends_on"} {
		list := s.child(key)
		// update returns the new form of an item, or "" if the item goes. The stores may now be
		// named twice, which Compose would refuse.
		seen := map[string]bool{}
		update := func(reference string) string {
			reference = c.renameSharedEtcd(reference)
			if c.isGone(reference) || seen[reference] {
				return ""
			}
			seen[reference] = true
			return reference
		}
		if strings.HasPrefix(list.value, "[") {
			var names []string
			for _, old := range list.list() {
				if name := update(old); name != "" {
					names = append(names, name)
				}
			}
			c.lines[list.from] = strings.Repeat(" ", list.indent) + key + ": [" + strings.Join(names, ", ") + "]"
			drop[list.from] = names == nil
		}
		left := len(list.kids)
		for _, n := range list.kids {
			old := cmp.Or(n.key, n.value)
			if name := update(old); name != "" {
				c.lines[n.from] = strings.Replace(c.lines[n.from], old, name, 1)
			} else {
				left--
				for i := n.from; i < n.to; i++ {
					drop[i] = true
				}
			}
		}
		if len(list.kids) > 0 && left == 0 {
			drop[list.from] = true
		}
	}
	end := s.to
	for end > s.from && strings.TrimSpace(c.lines[end-1]) == "" {
		end--
	}
	for i := s.from; i < end; i++ {
		if !drop[i] {
			text = append(text, c.lines[i])
		}
	}
	return text
}
