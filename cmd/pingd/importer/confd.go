package importer

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"pingd/cmd/pingd/config/conftext"
)

// action is one of a template of confd.
var action = regexp.MustCompile(`\{\{-?\s*(.*?)\s*-?\}\}`)

// registered is a range over the keys under a prefix, whose values are servers: the prefix, what
// stands for the value, and the line.
var registered = regexp.MustCompile(`^(?:\$\w+\s*:?=\s*)?(gets|getvs)\s+"(/[^"*]*)\*?"$`)

// fromRegistry is the directive that stands for the servers registered under a prefix.
const fromRegistry = "servers-of-the-registry"

const noTemplate = "the proxies follow the registry themselves, without a template: route = shop.example.org/=/services/shop/ for the servers under that prefix"

// template replaces what a template of confd says by lines that mean the same. What it says in
// another way is reported with its first line, and left out.
func (r *Result) template(text string, env func(string) string) string {
	if !strings.Contains(text, "{{") {
		return text
	}
	var b strings.Builder
	for line := 1; text != ""; {
		at := action.FindStringSubmatchIndex(text)
		if at == nil {
			b.WriteString(text)
			break
		}
		what, end := text[at[2]:at[3]], at[1]
		b.WriteString(text[:at[0]])
		line += strings.Count(text[:at[0]], "\n")
		whole := text[at[0]:end]
		block := slices.Contains([]string{"range", "if", "with", "define", "block"}, strings.SplitN(what+" ", " ", 2)[0])
		if block {
			end = blockEnd(text, at[1])
			whole = text[at[0]:end]
		}
		servers, name := "", ""
		if over, ok := strings.CutPrefix(what, "range "); ok {
			servers = serversOf(strings.TrimSpace(over), text[at[1]:end])
		}
		if _, err := cutQuoted(what, "getenv ", &name); err {
			servers = env(name)
		}
		switch {
		case servers != "":
			b.WriteString(servers)
		case strings.HasPrefix(what, "/*"): // a comment
		default:
			r.miss(place{line: line}, firstLine(whole), cmp.Or(map[bool]string{true: "the variable " + name + " is not set: " + name + "=... pingd import FILE"}[name != ""], noTemplate))
			if !block { // nor does the rest of its line mean anything
				b.WriteString(unreadable)
			}
		}
		b.WriteString(strings.Repeat("\n", strings.Count(whole, "\n")))
		line += strings.Count(whole, "\n")
		text = text[end:]
	}
	lines := strings.Split(b.String(), "\n")
	for i := range lines {
		if strings.Contains(lines[i], unreadable) {
			lines[i] = ""
		}
	}
	return strings.Join(lines, "\n")
}

// unreadable marks a line whose text a template would make.
const unreadable = "\x03"

// cutQuoted reads the name behind a function: getenv "NAME".
func cutQuoted(what, function string, name *string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(what, function)
	if !ok || len(rest) < 3 || rest[0] != '"' {
		return "", false
	}
	*name, rest, ok = strings.Cut(rest[1:], `"`)
	return rest, ok && rest == ""
}

func firstLine(s string) string {
	s, _, _ = strings.Cut(s, "\n")
	return strings.TrimSpace(s)
}

// blockEnd returns where the block that begins before from ends.
func blockEnd(text string, from int) int {
	depth := 1
	for _, at := range action.FindAllStringSubmatchIndex(text[from:], -1) {
		switch word, _, _ := strings.Cut(text[from+at[2]:from+at[3]], " "); word {
		case "range", "if", "with", "define", "block":
			depth++
		case "end":
			if depth--; depth == 0 {
				return from + at[1]
			}
		}
	}
	return len(text)
}

// serversOf returns the line for a range whose body is one server for each key; empty for others.
func serversOf(over, body string) string {
	m := registered.FindStringSubmatch(over)
	body = strings.TrimSpace(body)
	i := strings.LastIndex(body, "{{")
	if m == nil || i < 0 || strings.Contains(body[:i], "\n") && strings.Contains(strings.TrimSpace(body[:i]), "\n") {
		return ""
	}
	before, semicolon := strings.CutSuffix(strings.TrimSpace(body[:i]), ";") // of nginx
	words := split(action.ReplaceAllStringFunc(before, func(a string) string {
		switch action.FindStringSubmatch(a)[1] {
		case ".Value", ".":
			return "VALUE"
		case "base .Key", ".Key":
			return "NAME"
		}
		return "?"
	}))
	if len(words) < 2 || words[0] != "server" || slices.Contains(words, "?") {
		return ""
	}
	rest := words[2:]
	if len(rest) > 0 && rest[0] == "VALUE" {
		rest = rest[1:]
	} else if words[1] != "VALUE" {
		return ""
	}
	return fromRegistry + " " + strings.TrimSuffix(m[2], "/") + "/ " + strings.Join(rest, " ") + map[bool]string{true: ";"}[semicolon]
}

// prefixed prepares a route to the servers under a prefix: it cannot be for those without a route.
func (r *Result) prefixed(prefix string) string {
	r.set("role", "proxy,store") // the store is the registry
	if prefix == defaultPrefix && !r.has("prefix") {
		r.set("prefix", "/app/unused/")
	}
	return prefix
}

// defaultPrefix is that of the servers without a route.
const defaultPrefix = "/app/servers/"

// registry returns the prefix of the keys of a backend whose servers register, and their options.
func (h *haproxy) registry(s *section) (prefix string) {
	for _, d := range s.all(fromRegistry) {
		prefix = d.arg(1)
		v := server{}
		h.options(&v, d, d.from(2), h.check(s))
		for _, o := range v.options {
			key, text, _ := strings.Cut(o, "=")
			if strings.HasPrefix(key, "check-") && key != "check-port" && key != "check-host" && key != "check-status" && key != "check-body" || key == "slowstart" {
				h.set(key, text) // for all servers
			} else {
				h.miss(d.place, "server ... "+strings.Join(d.from(2), " "), "servers bring their own options: SET "+prefix+"app1 'HOST:PORT "+o+"'")
			}
		}
	}
	return prefix
}

// confdNeedless are settings of confd's resources that pingd does not need.
var confdNeedless = words(`src dest owner group uid gid mode reload_cmd check_cmd stagesrc interval backend nodes confdir noop watch`)

// translateConfd translates the description of a template, and the template if it is there.
func translateConfd(r *Result, text string, with Surroundings) {
	prefix, src, keys := "", "", []directive{}
	open := false
	for _, d := range lines(strings.NewReplacer("=", " = ", "[", " [ ", "]", " ] ", ",", " ").Replace(text)) {
		switch {
		case open || d.is("keys", "="):
			for _, w := range d.words {
				if strings.HasPrefix(w, "/") || open && w != "]" {
					keys = append(keys, directive{place: d.place, words: []string{w}})
				}
			}
			open = !slices.Contains(d.words, "]")
		case d.is("prefix"):
			prefix = "/" + strings.Trim(d.arg(2), "/")
		case d.is("src"):
			src = d.arg(2)
		case d.is("[") || confdNeedless[d.arg(0)]:
		default:
			r.miss(d.place, d.text(), "there is no such setting")
		}
	}
	for _, where := range []string{"../templates/", "templates/", ""} {
		files := with.Include(where + src)
		for _, name := range slices.Sorted(maps.Keys(files)) {
			if conftext.KindOf(files[name]) == HAProxy && src != "" {
				translateHAProxy(r, files[name], with)
				for i := range r.missing {
					r.missing[i].at.file = cmp.Or(r.missing[i].at.file, name)
				}
				return
			}
		}
	}
	r.set("role", "proxy,store")
	for i, k := range keys {
		key := strings.TrimSuffix(strings.TrimSuffix(prefix, "/")+"/"+strings.TrimPrefix(k.arg(0), "/"), "/") + "/"
		if i == 0 {
			r.set("prefix", key)
		} else {
			r.miss(k.place, k.arg(0), "a route for the servers under it: route = shop.example.org/="+key)
		}
	}
}
