package importer

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// caddyVariable is one of the environment: {$PORT}, {$PORT:80} or {env.PORT}.
var caddyVariable = regexp.MustCompile(`\{(?:\$(\w+)(:[^}]*)?|env\.(\w+))\}`)

// unsetMark stands for a variable without a value while the file is translated, since braces have a meaning then.
var unsetMark = regexp.MustCompile("\ue000(\\d+)\ue001")

// unset is a variable without a value, and the first line that needs it.
type unset struct {
	name string
	directive
}

// environment replaces variables in a text as Caddy does, before it is split into words. One without a value or
// default may stand in the file .env, from which Compose takes it.
func (c *caddy) environment(text string) string {
	return caddyVariable.ReplaceAllStringFunc(text, func(found string) string {
		m := caddyVariable.FindStringSubmatch(found)
		name := m[1] + m[3]
		if value := c.with.Env(name); value != "" {
			return value
		}
		if m[2] != "" {
			return m[2][1:]
		}
		if c.shared == nil {
			c.shared = dotEnv(c.with)
		}
		if value := c.shared[name]; value != "" {
			c.note(name + " = " + value + " is taken from the file .env")
			return value
		}
		i := slices.IndexFunc(c.unset, func(u unset) bool { return u.name == name })
		if i < 0 {
			i = len(c.unset)
			c.unset = append(c.unset, unset{name: name})
		}
		return fmt.Sprintf("\ue000%d\ue001", i)
	})
}

// read splits a Caddyfile into lines. One that consists of variables without a value is empty for Caddy.
func (c *caddy) read(file, text string) []directive {
	all := caddyLines(file, c.environment(text))
	first := true
	return slices.DeleteFunc(all, func(d directive) bool {
		empty := !first
		first = false
		for _, w := range d.words {
			empty = empty && isUnset(w)
			for _, m := range unsetMark.FindAllStringSubmatch(w, -1) {
				if i, err := strconv.Atoi(m[1]); err == nil && i < len(c.unset) && c.unset[i].words == nil {
					c.unset[i].directive = d
				}
			}
		}
		return empty
	})
}

// isUnset reports whether a word is nothing but variables without a value.
func isUnset(word string) bool { return word != "" && unsetMark.ReplaceAllString(word, "") == "" }

// name puts the variables without a value back into what the file has become, and tells those that it needs.
func (c *caddy) name() {
	needed := make([]bool, len(c.unset))
	named := func(text string, needs bool) string {
		return unsetMark.ReplaceAllStringFunc(text, func(mark string) string {
			i, err := strconv.Atoi(unsetMark.FindStringSubmatch(mark)[1])
			if err != nil || i >= len(c.unset) {
				return ""
			}
			needed[i] = needed[i] || needs
			return "{$" + c.unset[i].name + "}"
		})
	}
	for i := range c.Settings {
		c.Settings[i].Value = named(c.Settings[i].Value, true)
	}
	for i := range c.Notes {
		c.Notes[i] = named(c.Notes[i], true)
	}
	for i := range c.missing {
		c.missing[i].text, c.missing[i].why = named(c.missing[i].text, false), named(c.missing[i].why, false)
	}
	var spare []string
	for i, u := range c.unset {
		if needed[i] {
			c.miss(u.place, named(u.text(), false), "the variable "+u.name+" is not set: put its value in place of {$"+u.name+"} above, or type "+u.name+"=... pingd import FILE")
		} else if u.words != nil {
			spare = append(spare, u.name)
		}
	}
	if spare != nil {
		c.note("Not set, and taken as empty: " + strings.Join(spare, ", "))
	}
}
