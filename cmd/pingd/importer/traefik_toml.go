package importer

import (
	"regexp"
	"strings"

	"pingd/cmd/pingd/config/conftext"
)

// isTOML finds a table, which YAML has not.
var isTOML = regexp.MustCompile(`(?mi)` + conftext.TraefikTOMLTable + `|^[ \t]*\[+[\w.-]+\]+[ \t]*(#.*)?$`)

// readTOML reads a file in TOML as far as Traefik uses it: tables, lists of them, texts and lists.
func readTOML(file, text string) *entry {
	root := &entry{}
	table := root
	v := &values{place: place{file, 1}, text: text, between: "="}
	for v.space(); v.text != ""; v.space() {
		at := v.place
		if strings.HasPrefix(v.text, "[") {
			line, rest, _ := strings.Cut(v.text, "\n")
			v.text = "\n" + rest
			line = withoutComment(line)
			path := tomlPath(strings.Trim(line, "[] \t"))
			if strings.HasPrefix(line, "[[") {
				list := root.put(at, path[:len(path)-1]).kid(at, path[len(path)-1])
				table = &entry{place: at}
				list.kids = append(list.kids, table)
			} else {
				table = root.put(at, path)
			}
			continue
		}
		line, _, _ := strings.Cut(v.text, "\n")
		name, _, ok := strings.Cut(line, "=")
		if !ok {
			v.text = v.text[len(line):]
			continue
		}
		v.text = v.text[len(name)+1:]
		v.text = strings.TrimLeft(v.text, " \t")
		path := tomlPath(strings.TrimSpace(name))
		e, read := table.put(at, path), v.value()
		e.value, e.kids = read.value, read.kids
		if rest, _, found := strings.Cut(v.text, "\n"); found {
			v.text = v.text[len(rest):]
		} else {
			v.text = ""
		}
	}
	return root
}

// tomlPath splits a name such as http.routers."my.app", which may have no more than maxDepth parts.
func tomlPath(name string) (path []string) {
	for len(path) < maxDepth {
		name = strings.TrimLeft(name, " \t")
		if name != "" && (name[0] == '"' || name[0] == '\'') {
			v := &values{text: name, between: "="}
			path, name = append(path, v.quoted()), v.text
			_, name, _ = strings.Cut(name, ".")
		} else {
			var key string
			key, name, _ = strings.Cut(name, ".")
			path = append(path, strings.TrimSpace(key))
		}
		if name == "" {
			break
		}
	}
	return path
}
