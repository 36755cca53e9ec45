package importer

import (
	"regexp"
	"strings"
)

// A path in which a part is replaced: %[path,regsub(^/api/,/)].
var replacedPath = regexp.MustCompile(`^%\[path,regsub\(["']?(\^[^,"']*)["']?,["']?([^,"')]*)["']?(?:,g)?\)\]$`)

// Groups in HAProxy's notation.
var oldReference = regexp.MustCompile(`\\(\d)`)

// newPath returns the option for replace-path and set-path of a backend, which are for all requests to it, or for those
// whose path begins as the expression does.
func (c *conditions) newPath(what string, args, test []string) (option, why string) {
	if c.list != nil || len(args) == 0 {
		return "", "a route names its servers and the new path: rewrite=^/old/(.*)$:/new/$1; in a backend this line is translated"
	}
	expr, to := "^(.*)$", strings.ReplaceAll(args[0], "%[path]", "$1")
	if m := replacedPath.FindStringSubmatch(args[0]); m != nil {
		expr, to = m[1]+"(.*)$", m[2]+"$1"
	}
	if what == "replace-path" && len(args) > 1 {
		expr, to = args[0], oldReference.ReplaceAllString(args[1], "$$$1")
	}
	if strings.Contains(to, "%") {
		return "", whyVariables
	}
	some, why := c.parse(test)
	if why != "" {
		return "", why
	}
	if begins := beginningOf("^" + strings.TrimPrefix(expr, "^")); len(some) != 1 || len(test) > 0 && (some[0].host != "" || len(some[0].options) != 1 || pathsOf(some[0]) == "" || !strings.HasPrefix(begins, onlyPath(some))) {
		return "", "the path changes for all requests to a backend whose path matches: give the others a backend of their own"
	}
	m, why := moveOf(directive{words: []string{"rewrite", expr, to, "break"}})
	return strings.TrimSpace(m.option()), why
}
