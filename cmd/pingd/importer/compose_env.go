package importer

import (
	"cmp"
	"maps"
	"regexp"
	"strings"
)

// composeVariable is one that Compose replaces: ${NAME}, ${NAME:-default}, ${NAME:?reason} or $NAME.
var composeVariable = regexp.MustCompile(`\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(?::?(?:-([^}]*)|[?+][^}]*))?\})`)

// variables returns what the file sets for a service, as it stands there.
func (s *service) variables() map[string]string {
	all := s.child("environment").kids
	if strings.HasPrefix(s.child("environment").value, "[") {
		for _, item := range s.child("environment").list() {
			all = append(all, &node{value: item})
		}
	}
	set := map[string]string{}
	for _, n := range all {
		name, v := n.key, unquote(n.value)
		if name == "" {
			name, v, _ = strings.Cut(v, "=")
		}
		set[name] = v
	}
	return set
}

// environment returns the variables that a service has: those of this process, else what the file sets for
// it, which may refer to the file .env or have a default.
func (c *composeFile) environment(s *service) func(string) string {
	shared := dotEnv(c.with)
	outside := func(name string) string { return cmp.Or(c.with.Env(name), shared[name]) }
	own := map[string]string{}
	for name, v := range s.variables() {
		own[name] = composeVariable.ReplaceAllStringFunc(v, func(text string) string {
			m := composeVariable.FindStringSubmatch(text)
			return cmp.Or(outside(m[1]+m[2]), m[3])
		})
	}
	return func(name string) string { return cmp.Or(c.with.Env(name), own[name], shared[name]) }
}

// dotEnv returns the variables in the file .env.
func dotEnv(with Surroundings) map[string]string {
	set := map[string]string{}
	for _, text := range with.Include(".env") {
		maps.Copy(set, parseEnvFile(text))
	}
	return set
}

// parseEnvFile returns the variables in a file of NAME=value lines.
func parseEnvFile(text string) map[string]string {
	set := map[string]string{}
	for line := range strings.SplitSeq(text, "\n") {
		name, v, ok := strings.Cut(line, "=")
		if name = strings.TrimSpace(strings.TrimPrefix(name, "export ")); ok && !strings.HasPrefix(name, "#") {
			set[name] = unquote(strings.TrimSpace(v))
		}
	}
	return set
}
