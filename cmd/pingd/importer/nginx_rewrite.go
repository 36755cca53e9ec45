package importer

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Variables in a file of nginx: its own have small letters, those of the environment, which the image's
// templates hold, have capitals.
var (
	environmentVariable = regexp.MustCompile(`\$(?:([A-Z][A-Z0-9_]*)\b|\{([A-Z][A-Z0-9_]*)\})`)
	nginxVariable       = regexp.MustCompile(`\$(?:(\w+)|\{(\w+)\})`)
)

// onlyBeginning matches the expression of a location that is for all paths with one beginning.
var onlyBeginning = regexp.MustCompile(`^\^(/[\w/-]*\w)/?$`)

// environment replaces the variables of the environment in a text, and reports each that is not set once.
func (r *Result) environment(text string, env func(string) string) string {
	if !strings.Contains(text, "$") {
		return text
	}
	told := map[string]bool{}
	var b strings.Builder
	end := 0
	for _, at := range environmentVariable.FindAllStringSubmatchIndex(text, -1) {
		name := strings.Trim(text[at[0]:at[1]], "${}")
		value := env(name)
		if name == "DOLLAR" { // how templates of envsubst write the sign itself
			value = cmp.Or(value, "$")
		}
		if value == "" && !told[name] {
			told[name] = true
			r.miss(place{line: 1 + strings.Count(text[:at[0]], "\n")}, text[at[0]:at[1]], "the variable "+name+" is not set: "+name+"=... pingd import FILE")
		}
		if value == "" {
			value = unreadable
		}
		b.WriteString(text[end:at[0]] + value)
		end = at[1]
	}
	return b.String() + text[end:]
}

// plainer replaces what "set" and "rewrite" say by what means the same: the values of variables, "return",
// and a path behind the address in proxy_pass. What it cannot replace stays.
func plainer(block []directive, outer map[string]string) (all []directive) {
	vars := map[string]string{}
	for name, v := range outer {
		vars[name] = v
	}
	for _, d := range block {
		if d.is("set") && len(d.words) == 3 && !strings.Contains(d.arg(2), "$") {
			vars[strings.TrimPrefix(d.arg(1), "$")] = d.arg(2)
		}
	}
	for _, d := range withPage(block) {
		d.words = slices.Clone(d.words)
		for i := range d.words[1:] {
			d.words[i+1] = nginxVariable.ReplaceAllStringFunc(d.words[i+1], func(v string) string {
				if to, ok := vars[strings.Trim(v, "${}")]; ok {
					return to
				}
				return v
			})
		}
		if d.is("set") && len(d.words) == 3 && !strings.Contains(d.arg(2), "$") || strings.Contains(d.text(), unreadable) && d.block == nil {
			continue
		}
		if d.block != nil {
			d.block = plainer(d.block, vars)
		}
		if beginning := onlyBeginning.FindStringSubmatch(d.arg(2)); beginning != nil && d.is("location", "~") {
			d.words = []string{"location", "^~", beginning[1]}
		}
		if d.is("location") && (len(d.words) == 2 || d.arg(1) == "^~") {
			d.block = withoutRewrite(d)
		}
		if d = triedFiles(d); d.is("rewrite") {
			if strings.HasSuffix(d.arg(2), "$host$uri/") { // to a directory, as the proxy does by itself
				continue
			}
			d = redirection(d)
		}
		all = append(all, d)
	}
	return all
}

// withPage replaces an error_page that answers with one page in place of files that are missing by try_files.
func withPage(block []directive) []directive {
	i := slices.IndexFunc(block, func(d directive) bool {
		return d.is("error_page", "404") && strings.HasPrefix(d.arg(2), "=") && strings.HasSuffix(d.text(), ".html") && (d.arg(2) == "=" || d.arg(2) == "=200")
	})
	if i < 0 || isProxied(block) || isApplication(block) || last(block, "try_files").words != nil {
		return block
	}
	block = slices.Clone(block)
	block[i].words = []string{"try_files", "$uri", "$uri/", "/" + strings.TrimPrefix(block[i].arg(3), "/")}
	return block
}

// withoutRewrite returns the block of a location without a rewrite that replaces the beginning of the path.
func withoutRewrite(l directive) []directive {
	i := slices.IndexFunc(l.block, func(d directive) bool { return d.is("rewrite") })
	at := slices.IndexFunc(l.block, func(d directive) bool { return d.is("proxy_pass") })
	if i < 0 || at < 0 || slices.ContainsFunc(l.block[i+1:], func(d directive) bool { return d.is("rewrite") }) {
		return l.block
	}
	from := strings.TrimSuffix(strings.TrimPrefix(l.block[i].arg(1), "^"), "$")
	to, pass := l.block[i].arg(2), l.block[at].arg(1)
	before, _, rest := strings.Cut(from, "(.*)")
	after, ok := strings.CutSuffix(to, "$1")
	if !rest {
		before, _, rest = strings.Cut(from, "(/.*)")
		before, after = before+"/", after+"/"
	}
	scheme, address, _ := strings.Cut(pass, "://")
	address, _, _ = strings.Cut(address, "/") // of which the path does not count then
	if !rest || !ok || !strings.HasPrefix(after, "/") || strings.Trim(before, "/") != strings.Trim(l.arg(len(l.words)-1), "/") || strings.ContainsAny(before, `\[(.*+`) || address == "" {
		return l.block
	}
	block := slices.Clone(l.block)
	block[at].words = []string{"proxy_pass", scheme + "://" + strings.TrimSuffix(address, "$request_uri") + after}
	return slices.Delete(block, i, i+1)
}

// redirection returns the "return" that a rewrite of all paths to another address means.
func redirection(d directive) directive {
	to := strings.TrimSuffix(d.arg(2), "?")
	switch strings.TrimSuffix(d.arg(1), "$") {
	case "^(.*)", "(.*)":
		to = strings.Replace(to, "$1", "$request_uri", 1)
	case "^/(.*)", "/(.*)":
		to = strings.Replace(to, "/$1", "$request_uri", 1)
	case "^", ".*", "^.*", "^/":
	default:
		return d
	}
	status := map[string]string{"permanent": "301", "redirect": "302", "": "302"}[d.arg(3)]
	if !strings.Contains(to, "://") || status == "" || strings.Contains(to, "$1") {
		return d
	}
	d.words = []string{"return", status, to}
	return d
}

// withMoves replaces each rewrite of a server that sends visitors elsewhere by a location that does, and in a location
// for one path by "return".
func withMoves(server []directive) []directive {
	all := slices.Clone(server)
	for i, d := range all {
		if d.is("rewrite") {
			all[i] = moved(d)
		}
		if !d.is("location", "=") {
			continue
		}
		all[i].block = slices.Clone(d.block)
		for j, inner := range d.block {
			if to := moved(inner); inner.is("rewrite") && to.is("location", "~") {
				all[i].block[j] = to.block[0]
			}
		}
	}
	return all
}

// moved returns the location that a rewrite to another address means, or the rewrite.
func moved(d directive) directive {
	to := strings.TrimSuffix(d.arg(2), "?")
	status := map[string]string{"permanent": "301", "redirect": "302"}[d.arg(3)]
	if status == "" && strings.Contains(to, "://") {
		status = "302"
	}
	if status == "" {
		return d
	}
	location := func(how, path, to string) directive {
		back := directive{place: d.place, words: []string{"return", status, to}}
		return directive{place: d.place, words: []string{"location", how, path}, block: []directive{back}}
	}
	if !strings.Contains(to, "$") && ofRegexp(d.arg(1)) != nil {
		return location("~", d.arg(1), to)
	}
	dir, ok := strings.CutSuffix(strings.TrimSuffix(d.arg(1), "$"), "/(.*)")
	dir, fixed := strings.CutPrefix(dir, "^/")
	to, rest := strings.CutSuffix(to, "/$1")
	if ok && fixed && rest && dir != "" && !strings.ContainsAny(dir, `\[(.*+?|`) && !strings.Contains(to, "$") {
		return location("^~", "/"+dir+"/", to+restOfPath)
	}
	return d
}

// restOfPath stands for what follows the path of a location, in the address of a "return".
const restOfPath = "$rest_of_path"
