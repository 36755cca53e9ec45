package api

import (
	"net"
	"net/http"
	"slices"
	"strings"
)

// contentPolicy lets the page load only its own files and run no inline code, so that a
// name that became markup could do no harm.
const contentPolicy = "default-src 'self'; img-src 'self' data:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"

// guard checks each request: the Host header, authorization, and whether it may change
// something. It sends no CORS headers, so that other origins cannot read responses.
func (s *Server) guard(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header := w.Header()
		header.Set("Content-Security-Policy", contentPolicy)
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Referrer-Policy", "no-referrer")
		header.Set("Cross-Origin-Resource-Policy", "same-origin")
		if !s.hostAllowed(r.Host) {
			replyError(w, http.StatusMisdirectedRequest, "unknown host name", "use the address, or add the name to --admin-host")
			return
		}
		if s.cfg.Authorize != nil && !s.cfg.Authorize(r) {
			header.Set("WWW-Authenticate", `Basic realm="pingd"`)
			replyError(w, http.StatusUnauthorized, "this requires the secret", "")
			return
		}
		if r.Method != http.MethodGet && r.Method != http.MethodHead && !s.mayAct(r) {
			header.Set("Allow", "GET, HEAD")
			replyError(w, http.StatusMethodNotAllowed, "read only", "start pingd with --monitor-actions and a secret to allow changes")
			return
		}
		h.ServeHTTP(w, r)
	})
}

// mayAct reports whether a request that changes something comes from our page or from a
// tool. A page of another site can make a browser send a request with a stored password,
// but neither as JSON, which needs a CORS preflight, nor with our origin.
func (s *Server) mayAct(r *http.Request) bool {
	if s.cfg.Operator == nil || !strings.HasPrefix(r.URL.Path, "/api/v1/") {
		return false
	}
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" && site != "same-origin" && site != "none" {
		return false
	}
	if origin := r.Header.Get("Origin"); origin != "" {
		_, host, ok := strings.Cut(origin, "://")
		if !ok || !strings.EqualFold(host, r.Host) {
			return false
		}
	}
	kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	return strings.TrimSpace(kind) == "application/json"
}

// hostAllowed reports whether a Host header cannot belong to another site. An attacker can
// point a public name at any address, but cannot use an address, localhost or a name
// without a dot.
func (s *Server) hostAllowed(hostport string) bool {
	name := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		name = h
	}
	name = strings.TrimSuffix(strings.Trim(name, "[]"), ".")
	if net.ParseIP(name) != nil || !strings.Contains(name, ".") || strings.HasSuffix(name, ".localhost") {
		return true
	}
	return strings.EqualFold(name, s.state.Name) ||
		slices.ContainsFunc(s.cfg.Hosts, func(h string) bool { return strings.EqualFold(h, name) })
}
