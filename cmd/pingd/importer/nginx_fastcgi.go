package importer

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
)

// oneScript reports whether an application runs one script for all paths.
func oneScript(in scope) bool {
	return slices.ContainsFunc(in.all("fastcgi_param"), func(d directive) bool {
		return d.is("fastcgi_param", "SCRIPT_FILENAME") && !strings.Contains(d.text(), "$")
	})
}

// isApplication reports whether a block passes requests to an application with FastCGI.
func isApplication(block []directive) bool { return last(block, "fastcgi_pass").words != nil }

func isProxied(block []directive) bool {
	return last(block, "proxy_pass").words != nil || last(block, "grpc_pass").words != nil
}

// runs reports whether a regular expression is for all of these paths.
func runs(expr string, paths ...string) bool {
	re, err := regexp.Compile(expr)
	return err == nil && !slices.ContainsFunc(paths, func(p string) bool { return !re.MatchString(p) })
}

// hides reports whether a location only refuses names that begin with a dot, which pingd serves neither as files nor
// as scripts.
func (l *location) hides(s *virtual) bool {
	if !strings.HasPrefix(strings.TrimPrefix(l.path, "(^|/)"), `/\.`) && !strings.HasPrefix(l.path, `(^|/)\.`) || isProxied(l.block) || isApplication(l.block) {
		return false
	}
	return l.refuses() && !slices.ContainsFunc(s.block, func(d directive) bool { return d.is("location") && isProxied(d.block) })
}

// refuses reports whether a location answers each request with an error.
func (l *location) refuses() bool {
	return slices.ContainsFunc(l.block, func(d directive) bool { return d.is("deny", "all") || d.is("return", "403") || d.is("return", "404") })
}

// scripts finds the location for all scripts in a block, or for those that others have as front controller.
func scripts(block []directive) (all, front *location) {
	for _, d := range block {
		if !d.is("location") || !isApplication(d.block) || !strings.HasPrefix(d.arg(1), "~") {
			continue
		}
		l := &location{directive: d, path: d.arg(2), paths: []string{"*.php", "*.php/*"}}
		l.block = slices.DeleteFunc(slices.Clone(d.block), prepares)
		if all == nil && runs(l.path, "/index.php", "/a/b.php") {
			all = l
		}
		if front == nil && runs(l.path, "/index.php") {
			front = l
		}
	}
	return all, cmp.Or(all, front)
}

// prepares reports whether a directive only makes the parameters that pingd makes by itself.
func prepares(d directive) bool {
	if d.is("if") {
		return !slices.ContainsFunc(d.block, func(inner directive) bool { return !inner.is("break") && !inner.is("rewrite") && !prepares(inner) })
	}
	return d.is("set") || d.is("try_files") || d.is("fastcgi_param") && d.arg(2) == ""
}

// withScripts returns a location for files with what the one for scripts says: a route has both. Within a location
// the one for its scripts may stand.
func (l location) withScripts(php *location) location {
	if i := slices.IndexFunc(l.block, func(d directive) bool { return d.is("location") && isApplication(d.block) }); i >= 0 {
		own := l.block[i]
		php = &location{directive: directive{place: own.place, words: own.words, block: slices.DeleteFunc(slices.Clone(own.block), prepares)}}
	} else if last(l.block, "root").words != nil || last(l.block, "alias").words != nil {
		return l // which nginx does not look for scripts in
	}
	if php == nil || l.how == "^~" && last(l.block, "location").words == nil || isProxied(l.block) || isApplication(l.block) || last(l.block, "return").words != nil {
		return l
	}
	l.block = slices.Clone(l.block)
	for _, d := range php.block {
		switch {
		case d.is("root"):
			d.words = []string{"fastcgi_root", d.arg(1)}
		case d.is("index"), d.is("internal"), slices.ContainsFunc(l.block, func(own directive) bool { return own.text() == d.text() }):
			continue
		}
		l.block = append(l.block, d)
	}
	return l
}

// isNeedless reports whether nothing in a block changes what visitors get, except for root in a location that has the same.
func isNeedless(block []directive) bool {
	return !slices.ContainsFunc(block, func(d directive) bool { return !nginxNeedless[d.words[0]] && !d.is("root") })
}

// knownParameters are those that pingd sets itself.
var knownParameters = words(`SCRIPT_FILENAME SCRIPT_NAME PATH_INFO PATH_TRANSLATED DOCUMENT_ROOT DOCUMENT_URI QUERY_STRING REQUEST_METHOD REQUEST_URI REQUEST_SCHEME
	CONTENT_TYPE CONTENT_LENGTH GATEWAY_INTERFACE SERVER_SOFTWARE SERVER_PROTOCOL SERVER_NAME SERVER_ADDR SERVER_PORT REMOTE_ADDR REMOTE_PORT REMOTE_USER HTTPS REDIRECT_STATUS`)

// application returns the servers of fastcgi_pass as a route has them.
func (n *nginx) application(in scope, l location) (target string, ok bool) {
	pass := last(l.block, "fastcgi_pass")
	to := strings.TrimPrefix(pass.arg(1), "fastcgi://")
	if strings.Contains(to, "$") {
		n.miss(pass.place, pass.text(), "servers are host:port or unix:FILE: there are no variables")
		return "", false
	}
	addrs, options := n.upstream("fastcgi", to)
	files := strings.TrimSuffix(cmp.Or(last(l.block, "alias").arg(1), in.last("root").arg(1)), "/")
	root := strings.TrimSuffix(cmp.Or(last(l.block, "fastcgi_root").arg(1), files, "/usr/share/nginx/html"), "/")
	given := in.all("fastcgi_param")
	for _, d := range given {
		if file := d.arg(2); d.arg(1) == "SCRIPT_FILENAME" {
			dir, _, all := strings.Cut(file, "$")
			if !all { // one script for all paths
				dir = path.Dir(file)
				options += " fastcgi-script=/" + path.Base(file) + " fastcgi-param=SCRIPT_FILENAME:" + value(file)
			}
			root = cmp.Or(strings.TrimSuffix(dir, "/"), root)
		}
	}
	for _, d := range given {
		options += n.parameter(d, root)
	}
	if root != files {
		options += " fastcgi-root=" + value(root)
	}
	index := strings.FieldsFunc(strings.Join(in.last("index").from(1), " "), func(r rune) bool { return r == ' ' || r == ',' })
	if i := slices.IndexFunc(index, func(w string) bool { return path.Ext(w) == ".php" }); i >= 0 && !slices.Contains(index, "index.php") {
		options += " fastcgi-index=" + index[i]
	}
	return "=" + addrs + " proto=fastcgi" + options, true
}

// parameter returns the option for a fastcgi_param, empty for one that pingd sets by itself; root is the directory of
// the scripts.
func (n *nginx) parameter(d directive, root string) string {
	name, text := d.arg(1), strings.Join(slices.DeleteFunc(slices.Clone(d.from(2)), func(w string) bool { return w == "if_not_empty" }), " ")
	option, variable := " fastcgi-param="+name+":", strings.Contains(text, "$")
	switch {
	case text == "" || name == "SCRIPT_FILENAME" || strings.HasPrefix(name, "HTTP_") && variable:
	case name == "DOCUMENT_ROOT" && strings.TrimSuffix(text, "/") == root:
	case !variable:
		return option + value(text)
	case strings.Contains("$uri $document_uri $fastcgi_script_name", text) && name != "SCRIPT_NAME" && name != "DOCUMENT_URI":
		return option + "{path}"
	case !knownParameters[name]:
		n.miss(d.place, d.text(), "fastcgi-param=NAME:VALUE of a route has a fixed text, or {path}")
	}
	return ""
}

// frontController returns the script that try_files or error_page have for requests without a file, as fallback= has
// it; empty if there is none.
func (n *nginx) frontController(in scope) string {
	tried := last(in[0], "try_files")
	for _, d := range in.all("error_page") {
		if d.arg(1) == "404" && strings.Contains(d.arg(len(d.words)-1), ".php") && !strings.Contains(tried.text(), ".php") {
			tried = d
		}
	}
	for i := len(tried.words) - 1; i > 0; i-- {
		to := tried.words[i]
		at := strings.Index(to, ".php")
		if at < 0 {
			continue
		}
		script, rest := "/"+strings.TrimPrefix(to[:at+4], "/"), to[at+4:]
		if strings.Contains(script, "$") {
			return ""
		}
		info, query, _ := strings.Cut(strings.Replace(rest, "$is_args", "?", 1), "?")
		if strings.Trim(info, "/") == "$uri" || strings.Trim(info, "/") == "$request_uri" {
			script += "{path}"
		}
		var fixed []string
		for pair := range strings.SplitSeq(query, "&") {
			name, v, _ := strings.Cut(pair, "=")
			switch v = strings.TrimPrefix(v, "/"); {
			case name == "" || name[0] == '$': // the visitor's own
			case v == "$uri" || v == "$request_uri" || v == "$document_uri":
				fixed = append(fixed, name+"={path}")
			case strings.Contains(v, "$"):
				n.miss(tried.place, tried.text(), "fallback=/index.php?q={path} of a route puts the path into the query; there are no other variables")
			default:
				fixed = append(fixed, pair)
			}
		}
		if fixed != nil {
			script += "?" + strings.Join(fixed, "&")
		}
		return script
	}
	return ""
}

// isFrontController reports whether an error_page names a script for requests without a file: see frontController.
func (n *nginx) isFrontController(d directive) bool {
	return d.is("error_page", "404") && strings.Contains(d.arg(len(d.words)-1), ".php") && slices.ContainsFunc(n.servers, func(s *virtual) bool {
		_, front := scripts(s.block)
		return front != nil
	})
}

// missingFile matches the test of an "if" for requests without a file.
var missingFile = regexp.MustCompile(`^\(?\s*!-[efd]\s+\$request_filename\s*\)?$`)

// triedFiles returns the try_files that means the same as an "if" of this kind with a rewrite in it.
func triedFiles(d directive) directive {
	if !d.is("if") || !missingFile.MatchString(strings.Join(d.from(1), " ")) {
		return d
	}
	if to := rewritten(last(d.block, "rewrite")); to != "" {
		return directive{place: d.place, words: []string{"try_files", "$uri", "$uri/", to}}
	}
	return d
}

// rewritten returns the path that a rewrite makes of all others; empty if it does something else.
func rewritten(d directive) string {
	if d.words == nil || !strings.HasPrefix(d.arg(2), "/") {
		return ""
	}
	switch strings.TrimSuffix(d.arg(1), "$") {
	case "^(.*)", "^(.+)", "(.*)", "^/(.*)", "^/(.+)", "/(.*)":
		return strings.NewReplacer("/$1", "$uri", "$1", "$uri").Replace(d.arg(2))
	case "^", ".*", "^.*", "^/", ".", "^.+", "^/.*":
		return d.arg(2)
	}
	return ""
}

// withoutNames replaces the name of a location that only leads to a script, in try_files, by the path of the script.
func withoutNames(block, server []directive) []directive {
	all := slices.Clone(block)
	for i := range all {
		d := &all[i]
		if d.is("location") {
			d.block = withoutNames(d.block, server)
		}
		name := d.arg(len(d.words) - 1)
		if !d.is("try_files") || !strings.HasPrefix(name, "@") {
			continue
		}
		for _, named := range server {
			if to := rewritten(last(named.block, "rewrite")); named.is("location", name) && to != "" && !isProxied(named.block) {
				d.words = append(slices.Clone(d.words[:len(d.words)-1]), to)
			}
		}
	}
	return all
}
