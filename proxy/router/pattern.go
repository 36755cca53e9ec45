package router

import (
	"fmt"
	"strings"
)

// Pattern selects requests by host and path. The zero value matches every request.
type Pattern struct {
	// Host is a host name in lower case, a wildcard such as "*.example.org" for all subdomains, or
	// empty for any host.
	Host string
	// Path is a prefix that consists of complete path segments and has no trailing slash. It is
	// empty for any path.
	Path string
}

// GlobalPattern is the pattern of the special route "*". Its Rules apply to every request, in
// addition to the rules of the route that matches.
var GlobalPattern = Pattern{Host: "*"}

// ParsePattern parses "host/path", for example "shop.example.org/", "/api", "*.example.org/static"
// or "[::1]/".
func ParsePattern(text string) (p Pattern, err error) {
	host, path, slash := strings.Cut(text, "/")
	if !slash {
		return p, fmt.Errorf("%q has no path; use %s/ to match the entire host, or / to match everything", text, text)
	}
	p.Host = strings.ToLower(strings.TrimSuffix(host, "."))
	if problem := hostProblem(p.Host); problem != "" {
		return Pattern{}, fmt.Errorf("%q: %s", host, problem)
	}
	invalidInPath := func(r rune) bool {
		printableASCII := r > ' ' && r < 0x7f
		return !printableASCII || r == '?' || r == '#'
	}
	if i := strings.IndexFunc(path, invalidInPath); i >= 0 {
		return Pattern{}, fmt.Errorf("path %q contains the invalid character %q; routes do not match the query or fragment", "/"+path, path[i])
	}
	path = strings.TrimRight(path, "/")
	if path != "" {
		p.Path = "/" + path
	}
	return p, nil
}

// hostProblem explains why host is invalid in a pattern. It returns "" for a valid host.
func hostProblem(host string) string {
	name, wild := strings.CutPrefix(host, "*.")
	switch {
	case host == "":
		return ""
	case strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]"):
		return "" // an IPv6 address
	case strings.Contains(name, ":"):
		return "a route cannot have a port; it matches on all ports"
	case strings.Contains(name, "*"):
		return "a wildcard must be the entire first label, as in *.example.org"
	case wild && !strings.Contains(name, "."):
		return "a wildcard needs a domain with at least two labels, as in *.example.org"
	}
	for i := range len(name) {
		c := name[i]
		alphanumeric := ('a' <= c && c <= 'z') || ('0' <= c && c <= '9')
		if !alphanumeric && c != '-' && c != '.' && c != '_' {
			return fmt.Sprintf("%q is not allowed in a host name", c)
		}
	}
	return ""
}

// String returns p in the form that ParsePattern accepts.
func (p Pattern) String() string { return p.Host + p.Path + "/" }
