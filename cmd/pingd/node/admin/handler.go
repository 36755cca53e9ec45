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

// Handler returns the handler of the listener, which checks host, method and secret first.
func (s *Server) Handler() http.Handler {
	private := http.NewServeMux()
	private.Handle("/metrics", bounded(s.metrics()))
	private.Handle("/status", bounded(http.HandlerFunc(s.serveStatus)))
	private.Handle("/status/past", bounded(http.HandlerFunc(s.servePast)))
	private.Handle("/log", bounded(http.HandlerFunc(s.serveOutput)))
	private.HandleFunc("/proxy/", s.serveProxy)
	private.HandleFunc("/program/", s.serveProgram)
	private.HandleFunc("/", s.serveRoot)

	mux := http.NewServeMux()
	mux.Handle("/healthz", bounded(http.HandlerFunc(serveHealth)))
	mux.Handle("/readyz", bounded(http.HandlerFunc(s.serveReady)))
	mux.Handle("/login", s.requireCert(bounded(http.HandlerFunc(s.auth.serveLogin))))
	mux.Handle("/logout", s.requireCert(bounded(http.HandlerFunc(s.auth.serveLogout))))
	mux.Handle("/", s.requireCert(s.auth.require(keepConn(private))))
	return s.guard(mux)
}

// guard checks the host and the method of all requests.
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
		if r.Method != http.MethodGet && r.Method != http.MethodHead && !login && !s.mayAct(r) {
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

// mayAct reports whether a request that changes something may reach the page, the proxy or the
// program, which check it further; the secret is checked after this. Without a secret only this
// machine may change the latter two. The content type keeps out websites in a browser, which cannot send
// JSON to another origin without its permission.
func (s *Server) mayAct(r *http.Request) bool {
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
		refuse(w, http.StatusNotFound, "this process has no proxy", "pingd servers --join=HOST:PORT finds those of a cluster")
		return
	}
	bounded(http.StripPrefix("/proxy", proxy)).ServeHTTP(w, r)
}

// serveProgram forwards a request to the user's program as pingd run keeps it. Replacing all copies
// takes as long as they need to start.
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
		if s.cfg.NodeCerts && !certs.HasNode(*r.TLS) {
			refuse(w, http.StatusForbidden, "this is the certificate of an application", "use one with serverAuth in its extended key usage, as nodes have")
			return
		}
		next.ServeHTTP(w, r)
	})
}

// bounded limits the time of a response. The mounted page sets its own limits, because it
// streams.
func bounded(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Only the recorders of tests do not support deadlines.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(answerTimeout))
		next.ServeHTTP(w, r)
	})
}

// refuse answers with a reason and a hint.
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
	roles, _, closing := s.parts()
	if closing {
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
	roles, _, _ := s.parts()
	addrs := map[string]string{"admin": s.Addr()}
	for _, r := range roles {
		for name, addr := range r.role.Addrs() {
			addrs[name] = addr
		}
	}
	return addrs
}

// serveStatus answers with the status of every role; ?brief=1 is for monitors.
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

// recordedStatus is a line of the status log.
type recordedStatus struct {
	Name    string         `json:"name"`
	Version string         `json:"version"`
	Started time.Time      `json:"started"`
	Now     time.Time      `json:"now"`
	Roles   map[string]any `json:"roles"`
}

// recordedStatus returns the status for the status log. It leaves out the monitor, which has a
// history of its own.
func (s *Server) recordedStatus() recordedStatus {
	st := recordedStatus{s.cfg.Name, s.cfg.Version, s.started, time.Now(), map[string]any{}}
	roles, _, _ := s.parts()
	for _, r := range roles {
		if r.name != "monitor" && r.name != "sentinel" {
			st.Roles[r.name] = r.role.Status()
		}
	}
	return st
}

// servePast answers with a line for each recorded second between ?from= and ?to=, in unix
// seconds: the second and the status at that time.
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

func (s *Server) metrics() http.Handler {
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

const index = `pingd %s, node %s

/healthz  200 while this process lives
/readyz   200 while every role is ready, 503 otherwise
/status   the status of every role, JSON
          /status/past?from=&to= of the last hour, a line a second
/metrics  for Prometheus
/log      the last lines of the log; ?of=NAME those of a program that pingd run started
/proxy/   servers and explain?id=ID, with role proxy
/logout   ends the session of a browser, or all sessions

With role monitor its page is here.
`

func (s *Server) serveRoot(w http.ResponseWriter, r *http.Request) {
	_, page, _ := s.parts()
	if page != nil {
		page.ServeHTTP(w, r)
		return
	}
	if r.URL.Path != "/" {
		refuse(w, http.StatusNotFound, "not found", "GET / lists the paths")
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintf(w, index, s.cfg.Version, s.cfg.Name)
}

// parts returns the roles and the page that were added so far.
func (s *Server) parts() (roles []named, page http.Handler, closing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.roles[:len(s.roles):len(s.roles)], s.page, s.closing
}
