package router

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"pingd/proxy/exchange"
)

// table maps the host and path of a request to a value of type T, like nginx's server_name and
// location. It is immutable after newTable, and therefore safe for concurrent use.
//
// The host takes precedence over the path. The table first tries the routes for the exact host,
// then the routes for wildcards from the longest to the shortest, and then the routes for any host.
// Among the routes of one host, the longest matching path prefix wins. A prefix matches only
// complete segments: /api matches /api and /api/x, but not /apix.
//
// Paths are compared byte for byte as received, without decoding or normalization.
// Router.disguisesProtectedRoute keeps clients from exploiting this.
type table[T any] struct {
	exact     map[string][]pathRoute[T]
	wildcards []wildcardHost[T] // longest first
	anyHost   []pathRoute[T]
}

// pathRoute is one route within the routes of a host.
type pathRoute[T any] struct {
	prefix string
	when   *Conditions // nil if the route has no conditions
	to     T
}

// wildcardHost holds the routes of a host pattern such as *.example.org.
type wildcardHost[T any] struct {
	suffix string // the pattern without the *, such as .example.org
	paths  []pathRoute[T]
}

// Route sends the requests that match Pattern to To.
type Route[T any] struct {
	Pattern Pattern
	To      T
	// If, when not nil, restricts the route. Routes with the same Pattern are tried in order,
	// except that the route without conditions comes last.
	If *Conditions
}

// ErrDuplicateRoute is returned if two routes without conditions have the same pattern.
var ErrDuplicateRoute = errors.New("two routes have the same host and path")

// newTable returns a table with the given routes.
func newTable[T any](entries []Route[T]) (*table[T], error) {
	t := &table[T]{exact: map[string][]pathRoute[T]{}}
	wild := map[string][]pathRoute[T]{}
	seen := map[Pattern]bool{}
	for _, e := range entries {
		if e.If == nil {
			if seen[e.Pattern] {
				return nil, fmt.Errorf("%s: %w", e.Pattern, ErrDuplicateRoute)
			}
			seen[e.Pattern] = true
		}
		p := pathRoute[T]{prefix: e.Pattern.Path, when: e.If, to: e.To}
		switch suffix, isWild := strings.CutPrefix(e.Pattern.Host, "*"); {
		case isWild:
			wild[suffix] = append(wild[suffix], p)
		case e.Pattern.Host == "":
			t.anyHost = append(t.anyHost, p)
		default:
			t.exact[e.Pattern.Host] = append(t.exact[e.Pattern.Host], p)
		}
	}
	for _, paths := range t.exact {
		sortByPrecedence(paths)
	}
	sortByPrecedence(t.anyHost)
	for suffix, paths := range wild {
		sortByPrecedence(paths)
		t.wildcards = append(t.wildcards, wildcardHost[T]{suffix: suffix, paths: paths})
	}
	slices.SortFunc(t.wildcards, func(a, b wildcardHost[T]) int { return cmp.Compare(len(b.suffix), len(a.suffix)) })
	return t, nil
}

// sortByPrecedence sorts the routes of one host by decreasing prefix length. Among equal prefixes,
// it moves the route without conditions to the end.
func sortByPrecedence[T any](paths []pathRoute[T]) {
	slices.SortStableFunc(paths, func(a, b pathRoute[T]) int {
		if a.prefix == b.prefix && (a.when == nil) != (b.when == nil) {
			if a.when == nil {
				return 1
			}
			return -1
		}
		return cmp.Compare(len(b.prefix), len(a.prefix))
	})
}

// maxHost is the length of the longest host name (RFC 1035 section 2.3.4) with a port.
const maxHost = 253 + len(":65535")

// Match returns the value of the route that matches host (the Host header) and the request target.
// ok is false if no route matches. q is used to evaluate conditions. Match does not allocate.
func (t *table[T]) Match(host, target []byte, q *exchange.Query) (to T, ok bool) {
	if i := slices.IndexFunc(target, func(c byte) bool { return c == '?' }); i >= 0 {
		target = target[:i]
	}
	var buf [maxHost]byte
	if name := appendCanonicalHost(buf[:0], host); len(name) > 0 {
		if to, ok := matchPath(t.exact[string(name)], target, q); ok {
			return to, true
		}
		for i := range t.wildcards {
			w := &t.wildcards[i]
			if len(name) > len(w.suffix) && string(name[len(name)-len(w.suffix):]) == w.suffix {
				if to, ok := matchPath(w.paths, target, q); ok {
					return to, true
				}
			}
		}
	}
	return matchPath(t.anyHost, target, q)
}

// matchPath returns the value of the first route in paths that matches the request.
func matchPath[T any](paths []pathRoute[T], target []byte, q *exchange.Query) (to T, ok bool) {
	for i := range paths {
		p := &paths[i]
		n := len(p.prefix)
		hasPrefix := len(target) >= n && string(target[:n]) == p.prefix
		matchesSegments := hasPrefix && (len(target) == n || target[n] == '/')
		if n != 0 && !matchesSegments {
			continue
		}
		if p.when == nil || p.when.match(q, target) {
			return p.to, true
		}
	}
	return to, false
}

// appendCanonicalHost appends host to dst in lower case, without the port and a trailing dot. It
// returns nil if host is too long.
func appendCanonicalHost(dst, host []byte) []byte {
	if len(host) > maxHost {
		return nil
	}
	if i := slices.Index(host, ':'); i >= 0 && host[0] != '[' {
		host = host[:i]
	} else if j := slices.Index(host, ']'); j >= 0 && host[0] == '[' { // an IPv6 address
		host = host[:j+1]
	}
	if n := len(host); n > 0 && host[n-1] == '.' {
		host = host[:n-1]
	}
	for _, c := range host {
		if c >= 'A' && c <= 'Z' {
			c += 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst
}
