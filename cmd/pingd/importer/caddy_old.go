package importer

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// firstCaddy are directives that only Caddy 1 has.
var firstCaddy = words(`fastcgi proxy internal status gzip browse ext errors timeouts limits websocket expires minify markdown`)

// isFirstCaddy reports whether a site is written for Caddy 1.
func isFirstCaddy(site []directive) bool {
	return slices.ContainsFunc(site, func(d directive) bool {
		return firstCaddy[d.arg(0)] || d.is("rewrite") && len(d.words) < 3 && d.block != nil
	})
}

// modernSite returns the lines of a site for Caddy 1 as Caddy 2 has them. Paths are beginnings there, files need no
// directive, and a rewrite may have conditions. What cannot be said stays, and is told.
func modernSite(site []directive) (all []directive) {
	front := ""
	refused := map[string]string{} // the status for a path to which rewrites lead
	for _, d := range site {
		for _, r := range refusals(d) {
			refused[strings.TrimSuffix(r.arg(1), "*")] = r.arg(2)
			all = append(all, r)
		}
		if d.is("rewrite") && d.block != nil {
			front = orDefault(frontOf(d), front)
		}
	}
	files := slices.ContainsFunc(site, func(d directive) bool { return d.is("root") || d.is("browse") })
	for i, d := range site {
		line := func(words ...string) directive { return directive{place: d.place, words: words} }
		switch {
		case d.is("internal") || d.is("status"):
		case d.is("rewrite") && d.block != nil && frontOf(d) != "":
		case d.is("rewrite") && d.block != nil:
			all = append(all, refusedRewrite(d, i, refused)...)
		case d.is("fastcgi"):
			php := line("php_fastcgi", d.arg(1)+"*", oldAddress(d.arg(2)))
			if php.block = []directive{line("try_files", orDefault(front, "{path}"))}; d.arg(1) == "/" {
				php.words = slices.Delete(php.words, 1, 2)
			}
			for _, o := range d.block {
				if o.is("env") || o.is("root") || o.is("index") && len(o.words) == 2 {
					php.block = append(php.block, o)
				}
			}
			all, front = append(all, php), ""
		case d.is("proxy"):
			all = append(all, oldProxy(d, i)...)
		case d.is("browse"):
			all = append(all, line("file_server", "browse"))
		case d.is("header") && strings.HasPrefix(d.arg(1), "/"):
			d.words = slices.Clone(d.words)
			d.words[1] += "*"
			all = append(all, d)
		case strings.HasPrefix(d.arg(0), "basic") && d.block == nil && len(d.words) == 4:
			auth := line(d.arg(0), d.arg(1)+"*")
			auth.block = []directive{line(d.arg(2), "(its password)")}
			all = append(all, auth)
		default:
			all = append(all, d)
		}
	}
	if front != "" { // without FastCGI
		all = append(all, directive{place: site[0].place, words: []string{"try_files", "{path}", front}})
	}
	if files {
		all = append(all, directive{place: site[0].place, words: []string{"file_server"}})
	}
	return all
}

// refusals returns the answers that "status" and "internal" mean.
func refusals(d directive) (all []directive) {
	status, paths := d.arg(1), d.from(2)
	if d.is("internal") {
		status, paths = "404", d.from(1)
	} else if !d.is("status") {
		return nil
	}
	for _, o := range d.block {
		paths = append(slices.Clip(paths), o.arg(0))
	}
	for _, p := range paths {
		all = append(all, directive{place: d.place, words: []string{"respond", "/" + strings.TrimPrefix(p, "/") + "*", status}})
	}
	return all
}

// frontOf returns the page or script that a rewrite has for requests without a file; empty if it does something else.
func frontOf(d directive) string {
	to := last(d.block, "to")
	page := to.arg(len(to.words) - 1)
	if len(to.words) < 3 || to.arg(1) != "{path}" && to.arg(1) != "{uri}" || len(d.words) > 1 && d.arg(1) != "/" || !strings.HasPrefix(page, "/") {
		return ""
	}
	for _, o := range d.block {
		if !o.is("to") && !(o.is("if", "{path}") && strings.HasPrefix(o.arg(2), "not_")) { // what is left out has files
			return ""
		}
	}
	page = strings.NewReplacer("?{query}", "", "&{query}", "", "={uri}", "={path}").Replace(page)
	if strings.Contains(strings.Replace(page, "{path}", "", 1), "{") {
		return ""
	}
	return page
}

// refusedRewrite returns the answer to the requests that a rewrite leads to a path that is refused, else the rewrite.
func refusedRewrite(d directive, number int, refused map[string]string) []directive {
	status := refused[last(d.block, "to").arg(1)]
	var exprs []string
	for _, o := range d.block {
		switch {
		case o.is("to"):
		case o.is("r"):
			exprs = append(exprs, o.arg(1))
		case o.is("if", "{path}", "match"):
			exprs = append(exprs, o.arg(3))
		default:
			status = ""
		}
	}
	if to := last(d.block, "to"); status == "" && len(exprs) == 1 && len(d.words) == 1 && len(to.words) == 2 {
		return []directive{{place: d.place, words: []string{"rewrite_regexp", exprs[0], oldGroup.ReplaceAllString(to.arg(1), "$$$1")}}}
	}
	if status == "" || len(exprs) != 1 || len(d.words) > 1 {
		return []directive{d}
	}
	name := "@refused" + strconv.Itoa(number)
	return []directive{{place: d.place, words: []string{name, "path_regexp", exprs[0]}}, {place: d.place, words: []string{"respond", name, status}}}
}

// oldGroup is what a group of an expression has matched, in Caddy 1.
var oldGroup = regexp.MustCompile(`\{(\d)\}`)

// oldAddress returns the address of a server as Caddy 2 has it.
func oldAddress(a string) string {
	file := strings.TrimPrefix(strings.TrimPrefix(a, "unix:"), "//")
	if strings.HasPrefix(file, "/") {
		return "unix/" + file
	}
	return a
}

// oldProxy returns reverse_proxy for "proxy PATH SERVER ...", with "without" and "except".
func oldProxy(d directive, number int) []directive {
	proxy := directive{place: d.place, words: []string{"reverse_proxy"}, block: []directive{}}
	for _, a := range d.from(2) {
		proxy.words = append(proxy.words, oldAddress(a))
	}
	without, but := "", []string{"not", "path"}
	for _, o := range d.block {
		switch {
		case o.is("without"):
			without = o.arg(1)
		case o.is("except"):
			for _, p := range o.from(1) {
				but = append(but, "/"+strings.TrimPrefix(p, "/")+"*")
			}
		case o.is("insecure_skip_verify"):
			proxy.block = append(proxy.block, directive{place: o.place, words: []string{"tls_insecure_skip_verify"}})
		case o.is("upstream"):
			proxy.words = append(proxy.words, oldAddress(o.arg(1)))
		default:
			proxy.block = append(proxy.block, o)
		}
	}
	path := d.arg(1) + "*"
	switch {
	case without != "" && strings.Trim(without, "/") == strings.Trim(d.arg(1), "/"):
		return []directive{{place: d.place, words: []string{"handle_path", path}, block: []directive{proxy}}}
	case without != "" && d.arg(1) == "/": // the path is that of the site's address
		return []directive{{place: d.place, words: []string{"uri", "strip_prefix", without}}, proxy}
	case without != "":
		return []directive{d}
	case len(but) > 2:
		name := "@proxied" + strconv.Itoa(number)
		some := directive{place: d.place, words: []string{name}, block: []directive{{place: d.place, words: []string{"path", path}}, {place: d.place, words: but}}}
		if d.arg(1) == "/" {
			some.block = some.block[1:]
		}
		proxy.words = slices.Insert(proxy.words, 1, name)
		return []directive{some, proxy}
	case d.arg(1) != "/":
		proxy.words = slices.Insert(proxy.words, 1, path)
	}
	return []directive{proxy}
}
