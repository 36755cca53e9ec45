package router

import (
	"bytes"
	"net/url"
	urlpath "path"
	"strings"

	"pingd/proxy/exchange"
	"pingd/proxy/http1"
)

// errDisguisedPath is the response to a request that would bypass a protected route.
var errDisguisedPath = &http1.Error{Status: 400, Reason: "the path is an ambiguous spelling of a protected path"}

// isProtected reports whether the route restricts access, with a Guard or with a fixed response
// such as answer=403.
func (s *Service) isProtected() bool {
	hasFixedResponse := s.Rules != nil && s.Rules.Own != nil && !s.Rules.Redirect
	return s.Guard != nil || hasFixedResponse
}

// disguisesProtectedRoute reports whether target, which matched the route s, would match a
// different, protected route after normalization.
//
// Routes match the path exactly as received, but many backends treat /%61dmin, //admin and
// /x/../admin as /admin. Without this check, such a request would bypass the route for /admin and
// still reach the backend's admin pages.
func (r *Router) disguisesProtectedRoute(s *Service, target []byte, q *exchange.Query) bool {
	target, _, _ = bytes.Cut(target, []byte("?"))
	if !r.hasProtectedRoute || !needsNormalizing(target) {
		return false
	}
	other, ok := r.table.Match(q.Request.Host(q.Buf), []byte(normalizePath(string(target))), q)
	return ok && other != s && other.isProtected()
}

// needsNormalizing reports whether normalizePath might change the path. It avoids allocations for
// ordinary paths. It need not look for a backslash, because package http1 refuses a path that
// contains one unless it is percent-encoded.
func needsNormalizing(target []byte) bool {
	for i, c := range target {
		emptyOrDotSegment := c == '/' && i+1 < len(target) && (target[i+1] == '/' || target[i+1] == '.')
		if c == '%' || c == ';' || emptyOrDotSegment {
			return true
		}
	}
	return false
}

// normalizePath returns the path as a lenient backend would interpret it: percent-decoded, with
// backslashes as slashes, and without ;parameters, dot segments or empty segments.
func normalizePath(target string) string {
	if plain, err := url.PathUnescape(target); err == nil {
		target = plain
	}
	segments := strings.Split(strings.ReplaceAll(target, `\`, "/"), "/")
	for i, s := range segments {
		segments[i], _, _ = strings.Cut(s, ";")
	}
	return urlpath.Clean("/" + strings.Join(segments, "/"))
}
