package admin

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"pingd/cmd/pingd/node/certs"
)

// Handler returns the listener's handler, which checks the host, the method and the secret before
// it serves a path.
func (s *Server) Handler() http.Handler {
	private := http.NewServeMux()
	private.Handle("/metrics", withWriteTimeout(s.metricsHandler()))
	private.Handle("/status", withWriteTimeout(http.HandlerFunc(s.serveStatus)))
	private.Handle("/status/past", withWriteTimeout(http.HandlerFunc(s.servePast)))
	private.Handle("/log", withWriteTimeout(http.HandlerFunc(s.serveLog)))
	private.HandleFunc("/proxy/", s.serveProxy)
	private.HandleFunc("/program/", s.serveProgram)
	private.HandleFunc("/", s.serveRoot)

	mux := http.NewServeMux()
	mux.Handle("/healthz", withWriteTimeout(http.HandlerFunc(serveHealth)))
	mux.Handle("/readyz", withWriteTimeout(http.HandlerFunc(s.serveReady)))
	mux.Handle("/login", s.requireCert(withWriteTimeout(http.HandlerFunc(s.auth.serveLogin))))
	mux.Handle("/logout", s.requireCert(withWriteTimeout(http.HandlerFunc(s.auth.serveLogout))))
	// At the connection limit, new connections displace old ones, but not during an authenticated request.
	mux.Handle("/", s.requireCert(s.auth.require(protectFromEviction(private))))
	return s.guard(mux)
}

// guard sets the security headers, and checks the host and the method of every request.
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		if !s.isLocalHost(r.Host) {
			refuse(w, http.StatusMisdirectedRequest, "unknown host name: "+strings.ToValidUTF8(r.Host, "?"),
				"use an IP address, or start pingd with --admin-host=NAME")
			return
		}
		login := r.Method == http.MethodPost && (r.URL.Path == "/login" || r.URL.Path == "/logout")
		readOnly := r.Method == http.MethodGet || r.Method == http.MethodHead
		if !readOnly && !login && !s.allowsChange(r) {
			h.Set("Allow", "GET, HEAD")
			hint := "use GET"
			if strings.HasPrefix(r.URL.Path, "/api/") {
				hint = "changes need pingd --monitor-actions and a secret"
			}
			refuse(w, http.StatusMethodNotAllowed, "this listener accepts only GET here", hint)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// allowsChange reports whether a request with a method other than GET or HEAD may be passed to the
// page, the proxy or the program. The secret is checked afterwards.
//
// If no secret is configured, only this machine may change the proxy or the program. Requiring the
// JSON content type keeps out websites, because a browser does not send JSON to another origin
// without that origin's permission.
func (s *Server) allowsChange(r *http.Request) bool {
	if strings.HasPrefix(r.URL.Path, "/proxy/") || strings.HasPrefix(r.URL.Path, "/program/") {
		return r.Header.Get("Content-Type") == "application/json" && (len(s.cfg.Secrets) > 0 || fromLoopback(r))
	}
	return s.cfg.Actions && len(s.cfg.Secrets) > 0 && strings.HasPrefix(r.URL.Path, "/api/")
}

// fromLoopback reports whether a request came from this machine.
func fromLoopback(r *http.Request) bool {
	a, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && a.Addr().Unmap().IsLoopback()
}

// serveProxy forwards a request to the API of the proxy.
func (s *Server) serveProxy(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	proxy := s.proxy
	s.mu.Unlock()
	if proxy == nil {
		refuse(w, http.StatusNotFound, "this process has no proxy", "pingd servers --join=HOST:PORT finds the proxies of a cluster")
		return
	}
	withWriteTimeout(http.StripPrefix("/proxy", proxy)).ServeHTTP(w, r)
}

// serveProgram forwards a request to the API of "pingd run". There is no write timeout, because a
// reload takes as long as the instances need to start.
func (s *Server) serveProgram(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	program := s.program
	s.mu.Unlock()
	if program == nil {
		refuse(w, http.StatusNotFound, "this process runs no program", "pingd run -- PROGRAM starts one")
		return
	}
	program.ServeHTTP(w, r)
}

// requireCert refuses requests without a client certificate, if one is required.
func (s *Server) requireCert(next http.Handler) http.Handler {
	if !s.cfg.ClientCerts {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
			refuse(w, http.StatusForbidden, "a client certificate is required",
				"curl --cert client.crt --key client.key --cacert ca.crt; only /healthz and /readyz need none")
			return
		}
		if s.cfg.NodeCerts && !certs.IsNodeOrAnonymous(*r.TLS) {
			refuse(w, http.StatusForbidden, "this is the certificate of an application", "use a node certificate, which has serverAuth in its extended key usage")
			return
		}
		next.ServeHTTP(w, r)
	})
}

// withWriteTimeout limits how long a response may take. The page is not wrapped, because it streams
// and sets its own deadlines.
func withWriteTimeout(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// This fails only for the response recorders in tests.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(responseTimeout))
		next.ServeHTTP(w, r)
	})
}

// refuse sends an error response with a reason and a hint.
func refuse(w http.ResponseWriter, status int, reason, hint string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	fmt.Fprintf(w, "%s\nhint: %s\n", reason, hint)
}

func serveHealth(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintln(w, "ok")
}

func (s *Server) serveReady(w http.ResponseWriter, _ *http.Request) {
	var reasons []string
	roles, _, stopping := s.snapshot()
	if stopping {
		reasons = append(reasons, "stopping")
	}
	for _, r := range roles {
		if ready, ok := r.role.(Readier); ok {
			if err := ready.Ready(); err != nil {
				reasons = append(reasons, r.name+": "+err.Error())
			}
		}
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if reasons == nil {
		fmt.Fprintln(w, "ok")
		return
	}
	w.WriteHeader(http.StatusServiceUnavailable)
	fmt.Fprintln(w, strings.Join(reasons, "\n"))
}

// Addrs returns the bound addresses of all roles and of the server itself.
func (s *Server) Addrs() map[string]string {
	roles, _, _ := s.snapshot()
	addrs := map[string]string{"admin": s.Addr()}
	for _, r := range roles {
		for name, addr := range r.role.Addrs() {
			addrs[name] = addr
		}
	}
	return addrs
}

// serveStatus responds with the status of every role. Monitors add ?brief=1.
func (s *Server) serveStatus(w http.ResponseWriter, r *http.Request) {
	text, err := s.statusText(time.Now(), r.URL.Query().Has("brief"))
	if err != nil {
		s.cfg.Logger.Error("could not encode the status", "component", "admin", "err", err)
		refuse(w, http.StatusInternalServerError, "could not encode the status of a role", "see the log of this process")
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(append(text, '\n')) // the client may have left
}

// recordedStatus is one second of the status log. Each process keeps this log for the last hour, so
// that a monitor can fill gaps in its own data from /status/past.
type recordedStatus struct {
	Name    string         `json:"name"`
	Version string         `json:"version"`
	Started time.Time      `json:"started"`
	Now     time.Time      `json:"now"`
	Roles   map[string]any `json:"roles"`
}

// recordedStatus returns the status to record in the status log. It omits the monitor, which keeps
// its own history, and Sentinel.
func (s *Server) recordedStatus() recordedStatus {
	st := recordedStatus{Name: s.cfg.Name, Version: s.cfg.Version, Started: s.started, Now: time.Now(), Roles: map[string]any{}}
	roles, _, _ := s.snapshot()
	for _, r := range roles {
		if r.name != "monitor" && r.name != "sentinel" {
			st.Roles[r.name] = r.role.Status()
		}
	}
	return st
}

// servePast responds with a line for each recorded second between ?from= and ?to=, which are Unix
// times. A line holds the second and the status at that time.
func (s *Server) servePast(w http.ResponseWriter, r *http.Request) {
	var span [2]int64
	for i, key := range [...]string{"from", "to"} {
		n, err := strconv.ParseInt(r.URL.Query().Get(key), 10, 64)
		if err != nil {
			refuse(w, http.StatusBadRequest, key+" must be unix seconds", "/status/past?from=1767225600&to=1767225660")
			return
		}
		span[i] = n
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	var out io.Writer = w
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.Header().Set("Content-Encoding", "gzip")
		z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // fails only for an invalid level
		defer z.Close()                                //nolint:errcheck // the client may have left
		out = z
	}
	if err := s.history.write(out, span[0], span[1]); err != nil {
		s.cfg.Logger.Debug("could not send the status history", "component", "admin", "err", err)
	}
}

func (s *Server) metricsHandler() http.Handler {
	if s.cfg.Registry == nil {
		return http.NotFoundHandler()
	}
	return promhttp.InstrumentMetricHandler(s.cfg.Registry, promhttp.HandlerFor(s.cfg.Registry, promhttp.HandlerOpts{
		MaxRequestsInFlight: 4,
		Timeout:             10 * time.Second,
		ErrorHandling:       promhttp.ContinueOnError,
		Registry:            s.cfg.Registry,
	}))
}

const indexText = `pingd %s, node %s

/healthz  200 while this process is alive
/readyz   200 while every role is ready, 503 otherwise
/status   the status of every role, as JSON
          /status/past?from=&to= for the last hour, one line per second
/metrics  Prometheus metrics
/log      the last lines of the log; ?of=NAME for a program that pingd run started
/proxy/   servers and explain?id=ID, with role proxy
/logout   ends a browser's session, or all sessions

With role monitor, the monitor page is served here.
`

func (s *Server) serveRoot(w http.ResponseWriter, r *http.Request) {
	_, page, _ := s.snapshot()
	if page != nil {
		page.ServeHTTP(w, r)
		return
	}
	if r.URL.Path != "/" {
		refuse(w, http.StatusNotFound, "not found", "GET / lists the paths")
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintf(w, indexText, s.cfg.Version, s.cfg.Name)
}

// snapshot returns the roles and the page added so far, and whether the process is stopping.
func (s *Server) snapshot() (roles []namedRole, page http.Handler, stopping bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.roles[:len(s.roles):len(s.roles)], s.page, s.stopping
}
