package importer

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"pingd/cmd/pingd/config/conftext"
)

// redisCommand returns the options in the command of a Redis as lines of redis.conf, which they are.
func redisCommand(s *service) string {
	var conf strings.Builder
	for _, w := range s.child("command").list() {
		switch key, option := strings.CutPrefix(w, "--"); {
		case option:
			conf.WriteString("\n" + key)
		case conf.Len() > 0:
			conf.WriteString(` "` + strings.ReplaceAll(w, `"`, `\"`) + `"`)
		}
	}
	return conf.String()
}

// redisFiles calls do with each redis.conf that a service brings.
func (c *composeFile) redisFiles(s *service, do func(name, text string)) {
	for _, source := range c.sources(s) {
		files := c.with.Include(source)
		for _, name := range slices.Sorted(maps.Keys(files)) {
			if conftext.KindOf(files[name]) == Redis {
				do(name, files[name])
			}
		}
	}
}

// redisSettings translates the configuration of a Redis.
func (c *composeFile) redisSettings(s *service) (all []Setting) {
	known := len(c.missing)
	c.redisFiles(s, func(name, text string) { all = append(all, c.inner(s, Redis, text, name, place{})...) })
	// What the command sets comes later, and wins.
	all = append(all, c.inner(s, Redis, redisCommand(s), "", place{line: s.child("command").from + 1})...)
	if s.secret != "" {
		own := slices.DeleteFunc(c.missing[known:], func(m missing) bool { return m.text == "requirepass ..." || m.text == "masterauth ..." })
		c.missing = c.missing[:known+len(own)]
	}
	return all
}

// password returns that of a Redis, written as the value of a variable in the file. It is empty if there is
// none, or one that only a shell in the container knows.
func (c *composeFile) password(s *service) (secret string) {
	find := func(text string) {
		for _, d := range lines(text) {
			if strings.EqualFold(d.words[0], "requirepass") {
				secret = d.arg(1)
			}
		}
	}
	c.redisFiles(s, func(_, text string) { find(text) })
	secret = strings.ReplaceAll(secret, "$", "$$") // Compose replaces variables here, but not in that file
	set := s.variables()
	secret = cmp.Or(set["REDIS_PASSWORD"], set["VALKEY_PASSWORD"], secret)
	if command := redisCommand(s); !strings.Contains(command, "$$") {
		find(command)
	}
	return secret
}
