package importer

import (
	"cmp"
	"maps"
	"net"
	"path"
	"regexp"
	"slices"
	"strings"
)

// etcdSetting is one setting of an etcd service, from its command, its variables or its
// configuration file.
type etcdSetting struct {
	value string // with Compose's variables replaced
	raw   string // as it is written in the compose file
	at    place
	label string // the flag or variable as the user wrote it, without the value
}

// etcdConfig holds the settings of an etcd service by flag name, such as listen-client-urls.
type etcdConfig map[string]etcdSetting

func (e etcdConfig) isTrue(name string) bool {
	return slices.Contains([]string{"true", "yes", "1"}, strings.ToLower(e[name].value))
}

// imageVariables are the variables that the start scripts of Bitnami's and elcolio's images read,
// and that do not follow etcd's own naming.
var imageVariables = map[string]string{
	"CLIENT_URLS": "listen-client-urls", "PEER_URLS": "listen-peer-urls", "ALLOW_NONE_AUTHENTICATION": "allow-none-authentication",
}

// etcdFlagName returns the name of the flag that a variable sets, or "" if etcd does not read the
// variable.
func etcdFlagName(variable string) string {
	if name, ok := strings.CutPrefix(variable, "ETCD_"); ok {
		return strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(name, "CFG_")), "_", "-")
	}
	return imageVariables[variable]
}

// readEtcdConfig collects the settings of an etcd service. Later sources override earlier sources.
func (c *composeFile) readEtcdConfig(s *service) etcdConfig {
	config := etcdConfig{}
	shared := dotEnv(c.with)
	set := func(name, label, raw string, at place) {
		value := composeVariable.ReplaceAllStringFunc(raw, func(text string) string {
			m := composeVariable.FindStringSubmatch(text)
			return cmp.Or(c.with.Env(m[1]+m[2]), shared[m[1]+m[2]], m[3])
		})
		if name != "" {
			config[name] = etcdSetting{value: value, raw: raw, at: at, label: label}
		}
	}

	for _, file := range s.child("env_file").list() {
		file = unquote(strings.TrimPrefix(file, "path:"))
		found := c.with.Include(file)
		if len(found) == 0 {
			c.miss(place{line: s.child("env_file").from + 1}, "env_file: "+file, "the file is not here, so the settings of etcd in it were not read")
		}
		for _, text := range found {
			for variable, value := range parseEnvFile(text) {
				set(etcdFlagName(variable), variable, forCompose(value), place{line: s.child("env_file").from + 1})
			}
		}
	}

	environment := c.resolved(s.child("environment"))
	for variable, value := range (&service{node: &node{kids: []*node{environment}}}).variables() {
		line := environment.from
		for _, n := range environment.kids {
			if n.key == variable || strings.HasPrefix(n.value, variable+"=") {
				line = n.from
			}
		}
		// Compose takes a variable without a value from its own environment.
		set(etcdFlagName(variable), variable, cmp.Or(value, "${"+variable+"}"), place{line: line + 1})
	}

	arguments := c.arguments(s)
	for i, word := range arguments {
		if !etcdFlag.MatchString(word.text) {
			continue
		}
		label, value, hasValue := strings.Cut(word.text, "=")
		if !hasValue {
			value = "true"
			if i+1 < len(arguments) && !strings.HasPrefix(arguments[i+1].text, "-") {
				value = arguments[i+1].text
			}
		}
		set(strings.TrimLeft(label, "-"), label, value, word.at)
	}

	if file, ok := config["config-file"]; ok {
		texts := c.mountedFile(s, file.value)
		if len(texts) == 0 {
			c.miss(file.at, file.label, "the file is not here, so its settings were not read: check the port of --etcd-addr")
		}
		for name, text := range texts {
			for _, n := range yamlBlocks(strings.Split(text, "\n")).kids {
				for _, setting := range append([]*node{n}, n.kids...) {
					key := setting.key
					if n.key == "peer-transport-security" {
						key = "peer-" + key
					}
					if value := unquote(setting.value); value != "" {
						set(key, key, forCompose(value), place{file: name, line: setting.from + 1})
					}
				}
			}
		}
	}
	return config
}

// mountedFile returns the file that a service sees at a path, by its name on the host.
func (c *composeFile) mountedFile(s *service, inContainer string) map[string]string {
	for _, volume := range s.child("volumes").list() {
		parts := strings.Split(volume, ":")
		if len(parts) < 2 {
			continue
		}
		if rest, ok := strings.CutPrefix(inContainer, strings.TrimSuffix(parts[1], "/")); ok && (rest == "" || rest[0] == '/') {
			return c.with.Include(parts[0] + rest)
		}
	}
	return nil
}

// argument is one word of a service's command line.
type argument struct {
	text string
	at   place
}

var (
	// etcdFlag matches a flag with one or two dashes, but not the -c of a shell.
	etcdFlag = regexp.MustCompile(`^--?[a-z][a-z0-9-]{2,}(=|$)`)

	// quotedItemEnd matches the end of a quoted item in a list such as ["a","b"].
	quotedItemEnd = regexp.MustCompile(`["']\s*,`)
	withoutQuotes = strings.NewReplacer(`"`, "", "'", "", `\`, "")
)

// arguments returns the words of a service's entrypoint and command. It ignores quotes, because no
// flag of etcd has a value with spaces. A text, a list in either notation and the argument of
// "sh -c" therefore give the same words.
func (c *composeFile) arguments(s *service) (all []argument) {
	for _, key := range []string{"entrypoint", "command"} {
		n := c.resolved(s.child(key))
		for i := n.from; i < n.to; i++ {
			text := n.value
			if i > n.from {
				text = withoutComment(c.lines[i])
			}
			for word := range strings.FieldsSeq(withoutQuotes.Replace(quotedItemEnd.ReplaceAllString(text, " "))) {
				word = strings.Trim(word, "[],")
				isSyntax := strings.Trim(word, "->|+") == "" || word[0] == '&'
				if !isSyntax {
					all = append(all, argument{word, place{line: i + 1}})
				}
			}
		}
	}
	return all
}

// runsEtcd reports whether a service is a member of an etcd cluster. The image does not decide that
// alone: etcd's image also runs etcdctl and etcd's proxies, and the images of Patroni contain etcd.
func (c *composeFile) runsEtcd(s *service) bool {
	arguments := c.arguments(s)
	for i, word := range arguments {
		switch path.Base(word.text) {
		case "etcdctl", "etcdutl", "grpc-proxy", "gateway":
			if i == 0 || !etcdFlag.MatchString(arguments[i-1].text) { // not the value of --name
				return false
			}
		case "etcd":
			isProxy := i+1 < len(arguments) && (arguments[i+1].text == "grpc-proxy" || arguments[i+1].text == "gateway")
			if i == 0 || s.image == "etcd" {
				return !isProxy
			}
		}
	}
	return s.image == "etcd"
}

// etcdImage matches the names of etcd's images, without the registry and the version.
var etcdImage = regexp.MustCompile(`^(docker-|mirrored-coreos-|coreos-)?etcd(-(amd64|arm64|arm))?$`)

// urlPorts returns the ports of a list of URLs, without duplicates.
func urlPorts(urls string) (ports []string) {
	for url := range strings.SplitSeq(urls, ",") {
		scheme, address, _ := strings.Cut(url, "://")
		_, port, err := net.SplitHostPort(strings.TrimSuffix(address, "/"))
		if err == nil && port != "" && !strings.HasPrefix(scheme, "unix") && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	return ports
}

// clientPorts returns the ports on which the service listens for clients.
func (e etcdConfig) clientPorts(image string) []string {
	if ports := urlPorts(e["listen-client-urls"].value + "," + e["listen-client-http-urls"].value); ports != nil {
		return ports
	}
	// Before version 2.0, etcd had addresses instead of URLs.
	if ports := urlPorts("http://" + cmp.Or(e["bind-addr"].value, e["addr"].value)); ports != nil {
		return ports
	}
	if strings.Contains(image, "elcolio/") || strings.Contains(image, "microbox/") || strings.Contains(image, ":v2.") {
		return []string{defaultEtcdPort, "4001"}
	}
	return []string{defaultEtcdPort}
}

// initialMembers returns the sorted names of the members in --initial-cluster.
func (e etcdConfig) initialMembers() []string {
	names := map[string]bool{}
	for member := range strings.SplitSeq(e["initial-cluster"].value, ",") {
		if name, _, ok := strings.Cut(member, "="); ok {
			names[name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// portMapping is an item of a service's ports.
type portMapping struct {
	published string // "[HOST:]PORT:", or empty if the engine chooses the port
	target    string // the port in the container, or a range
}

// portMappings returns the ports of a service, written in the short or the long syntax.
func (c *composeFile) portMappings(s *service) (all []portMapping) {
	ports := c.resolved(s.child("ports"))
	if strings.HasPrefix(ports.value, "[") {
		for _, item := range ports.list() {
			all = append(all, parsePortMapping(item))
		}
	}
	for _, item := range ports.kids {
		if !strings.Contains(item.value, ": ") {
			all = append(all, parsePortMapping(unquote(strings.TrimSuffix(item.value, ","))))
			continue
		}
		fields := map[string]string{}
		for pair := range strings.SplitSeq(strings.Trim(item.value, "{}"), ",") {
			key, value, _ := strings.Cut(pair, ":")
			fields[strings.TrimSpace(key)] = unquote(value)
		}
		for _, n := range item.kids {
			fields[n.key] = unquote(n.value)
		}
		m := portMapping{target: fields["target"]}
		switch {
		case fields["host_ip"] != "":
			m.published = fields["host_ip"] + ":" + fields["published"] + ":"
		case fields["published"] != "":
			m.published = fields["published"] + ":"
		}
		all = append(all, m)
	}
	return all
}

func parsePortMapping(text string) portMapping {
	text = strings.TrimSuffix(text, "/tcp")
	end := len(text)
	if strings.HasSuffix(text, "}") { // ${PORT:-2379} contains a colon
		end = max(0, strings.LastIndex(text, "${"))
	}
	at := strings.LastIndexByte(text[:end], ':') + 1
	return portMapping{published: text[:at], target: text[at:]}
}
