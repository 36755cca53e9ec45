package router

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"pingd/proxy/auth"
	"pingd/proxy/exchange"
	"pingd/proxy/fileserver"
	"pingd/proxy/http1"
	"pingd/proxy/ratelimit"
	"pingd/proxy/sticky"
	"pingd/proxy/upstream"
)

// Service is a group of interchangeable backends, together with the options of the route that leads
// to them.
type Service struct {
	// Name identifies the service in the status, in metrics and in the log.
	Name string
	// Set holds the backends.
	Set *upstream.Set
	// Balance is the load balancing algorithm.
	Balance Balance
	// Cookie is the name of the sticky session cookie, or empty.
	Cookie string
	// Rules modify requests and responses, or replace the backends with a redirect or a fixed
	// response. Rules may be nil.
	Rules *exchange.Rules
	// Guard, if not nil, restricts who may use the route.
	Guard *Guard
	// Errors is the path of the route's error pages. If it is empty, the proxy-wide pages are used.
	Errors string
	// Files, if not nil, configures static files, which take precedence over the backends.
	Files *fileserver.Config

	// New creates these from Guard, Files and Errors.
	guard *activeGuard
	files *fileserver.Server
	pages *exchange.Pages
}

// Config configures a Router.
type Config struct {
	// Routes map hosts and paths to services.
	Routes []Route[*Service]
	// Default serves the requests that match no route. They get status 404 if Default is nil, or if
	// there are routes and Default has no backends.
	Default *Service
	// Limit, if not nil, limits the request rate of each client across all routes.
	Limit *ratelimit.Limiter
	// RedirectPort, if not 0, is the HTTPS port to which requests without TLS are redirected.
	RedirectPort int
	// Challenge, if not nil, returns the response to an ACME http-01 challenge (RFC 8555 section
	// 8.3).
	Challenge func(token string) (answer string, ok bool)
	// Dial connects to auth servers. If it is nil, TCP is used.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Router routes requests. Create it with New. It is safe for concurrent use.
type Router struct {
	cfg    Config
	global *globalRules
	auth   *auth.Manager
	pages  map[string]*errorPages // by path
	files  []*fileserver.Server
	closed atomic.Pointer[closureSet] // nil unless something is closed for maintenance
	// hasProtectedRoute is true if isProtected holds for any route.
	hasProtectedRoute bool
	table             *table[*Service]
	httpsPortSuffix   string // ":port" for redirects to HTTPS; empty for port 443
}

// New returns a Router. It fails if two routes have the same host and path.
func New(cfg Config) (*Router, error) {
	global := cfg.extractGlobalRules()
	table, err := newTable(cfg.Routes)
	if err != nil {
		return nil, err
	}
	r := &Router{cfg: cfg, global: global, table: table, auth: auth.NewManager(cfg.Dial), pages: map[string]*errorPages{}}
	for _, route := range cfg.Routes {
		r.hasProtectedRoute = r.hasProtectedRoute || route.To.isProtected()
		if route.To.guard, err = route.To.Guard.activate(r.auth); err != nil {
			return nil, fmt.Errorf("route %s: auth: %w", route.Pattern, err)
		}
		if route.To.pages, err = r.LoadPages(route.To.Errors); err != nil {
			return nil, fmt.Errorf("route %s: errors: %w", route.Pattern, err)
		}
		if f := withoutScripts(route.To.Files, cfg.Routes); f != nil {
			if route.To.files, err = fileserver.Open(f, len(route.Pattern.Path)); err != nil {
				return nil, fmt.Errorf("route %s: files: %w", route.Pattern, err)
			}
			r.files = append(r.files, route.To.files)
		}
	}
	if cfg.RedirectPort != 0 && cfg.RedirectPort != 443 {
		r.httpsPortSuffix = ":" + strconv.Itoa(cfg.RedirectPort)
	}
	return r, nil
}

// LoadPages loads the error pages at path, which Run then keeps up to date. It returns nil for an
// empty path. LoadPages must be called before Run.
func (r *Router) LoadPages(path string) (*exchange.Pages, error) {
	if path == "" {
		return nil, nil
	}
	if r.pages[path] == nil {
		p, err := openPages(path)
		if err != nil {
			return nil, err
		}
		r.pages[path] = p
	}
	return &r.pages[path].Pages, nil
}

// reloadInterval is how often error pages and htpasswd files are checked for changes. A changed
// htpasswd file is loaded on the second check, so a change takes effect within a second.
const reloadInterval = 500 * time.Millisecond

// Run starts the goroutines of the file servers, and then reloads changed error pages and htpasswd
// files. All of this stops when ctx is done. Run returns early if there is nothing to reload, and
// the file servers keep running.
func (r *Router) Run(ctx context.Context, log *slog.Logger) {
	tick := time.NewTicker(reloadInterval)
	defer tick.Stop()
	for _, f := range r.files {
		go f.Run(ctx, log)
	}
	defer r.auth.CloseIdleConnections()
	for len(r.pages) > 0 || r.auth.InUse() {
		select {
		case <-tick.C:
			r.auth.Reload(log)
			for _, p := range r.pages {
				p.reload(log)
			}
		case <-ctx.Done():
			return
		}
	}
}

// Responses that the router generates itself. An http1.Error can carry any status.
var (
	errRateLimited    = &http1.Error{Status: 429, Reason: "too many requests from this client"}
	errNoHost         = &http1.Error{Status: 400, Reason: "a Host header is required for the redirect to https"}
	redirectToHTTPS   = &http1.Error{Status: 308, Reason: "this site requires https"}
	challengeResponse = &http1.Error{Status: 200, Reason: "ACME challenge"}
)

// challengePath is the path of http-01 challenges (RFC 8555 section 8.3).
const challengePath = "/.well-known/acme-challenge/"

// maintenanceRetryAfter is the Retry-After value, in seconds, of a site that is closed for maintenance.
const maintenanceRetryAfter = 60

// Route implements exchange.Router.
func (r *Router) Route(q *exchange.Query, p *exchange.Plan) {
	r.route(q, p)
	if r.global.conditional != nil {
		p.Rules = r.global.addConditional(p.Rules, q, q.Request.Path(q.Buf))
	}
}

// route performs the steps listed in the package comment. It leaves one of four results in p: the
// backends (Set), a response of the proxy's own (Own), a static file (File), or the request to move
// from an event loop to the general engine (SwitchEngine).
func (r *Router) route(q *exchange.Query, p *exchange.Plan) {
	p.Rules = r.global.unconditional
	path := q.Request.Path(q.Buf)
	if r.respondBeforeRouting(q, p, path) {
		return
	}
	s, ok := r.table.Match(q.Request.Host(q.Buf), path, q)
	if ok {
		p.Rules, p.Pages = s.Rules, s.pages
	}
	if c := r.closed.Load(); c != nil && c.blocks(q, path) {
		p.Own, p.RetryAfter = exchange.ErrMaintenance, maintenanceRetryAfter
		return
	}
	if r.disguisesProtectedRoute(s, path, q) {
		p.Own = errDisguisedPath
		return
	}
	if ok && r.respondLocally(s, q, p, path) {
		return
	}
	defaultService := r.cfg.Default
	if !ok {
		s = defaultService
	}
	// With routes configured, default backends are optional. If there are none, the request is for an unknown site.
	usesDefault := s != nil && defaultService != nil && s.Set == defaultService.Set
	if s == nil || (usesDefault && len(r.cfg.Routes) > 0 && s.Set.Empty()) {
		p.Own = exchange.ErrNoService
		return
	}
	p.Service, p.Rules = s.Name, s.Rules
	// An event loop cannot serve backends with special protocols, such as TLS or FastCGI.
	if q.InEventLoop && s.Set.NeedsGeneralEngine() {
		p.SwitchEngine = true
		return
	}
	if !r.rejectOverLimit(q, p) {
		selectBackends(s, q, p)
	}
}

// respondLocally applies the parts of a route that come before its backends: the guard, static
// files, and a redirect or fixed response. It returns true if p is complete.
func (r *Router) respondLocally(s *Service, q *exchange.Query, p *exchange.Plan, path []byte) bool {
	if s.guard != nil {
		p.Rules = s.Rules
		// Switch engines before the guard charges the rate limit, or the request would count twice.
		if q.InEventLoop && s.Set.NeedsGeneralEngine() {
			p.SwitchEngine = true
			return true
		}
		if !s.guard.admit(q, p) {
			return true
		}
	}
	if s.files != nil && s.files.Serve(q, p, s.Rules.Target(path)) {
		p.Service, p.Rules = s.Name, s.Rules
		if !p.SwitchEngine && r.rejectOverLimit(q, p) {
			p.File.Close()
		}
		return true
	}
	if s.Rules != nil && s.Rules.Own != nil {
		p.Rules = s.Rules
		s.Rules.FillOwnResponse(p, path, bareHost(q.Request.Host(q.Buf)), q.Secure)
		return true
	}
	return false
}

// selectBackends directs the request to the backends of s, and records the hash key and the sticky
// backend that the balancer needs to pick one of them.
func selectBackends(s *Service, q *exchange.Query, p *exchange.Plan) {
	p.Set = s.Set
	if a := s.Balance.algorithm(); a.key != nil {
		p.Want.Key = hashKey(q, a.key(q, s.Balance.param))
	}
	if s.Cookie != "" {
		p.Cookie = s.Cookie
		// A mark is the cookie value that identifies a backend. A client whose mark is not the
		// backend's current mark, because the secret has changed since, needs a new cookie.
		mark := cookieValue(q, s.Cookie)
		p.Want.Prefer = s.Set.ServerByMark(mark)
		if p.Want.Prefer != nil {
			p.OldCookie = string(p.Want.Prefer.Mark()[:]) != string(mark)
		}
	}
}

// rejectOverLimit counts the request against the proxy-wide rate limit. If the client is over the
// limit, it sets a 429 response and returns true.
func (r *Router) rejectOverLimit(q *exchange.Query, p *exchange.Plan) bool {
	return r.cfg.Limit != nil && rejectIfWaiting(p, r.cfg.Limit.Take(clientOf(q), time.Duration(q.Now)))
}

// respondBeforeRouting handles ACME challenges and redirects to HTTPS. It returns true if it has
// set a response in p.
func (r *Router) respondBeforeRouting(q *exchange.Query, p *exchange.Plan, path []byte) bool {
	if r.cfg.Challenge != nil && bytes.HasPrefix(path, []byte(challengePath)) {
		if text, ok := r.cfg.Challenge(string(path[len(challengePath):])); ok {
			p.Own, p.Text = challengeResponse, text
			return true
		}
	}
	if r.cfg.RedirectPort == 0 || q.Secure {
		return false
	}
	host := bareHost(q.Request.Host(q.Buf))
	if host == "" {
		p.Own = errNoHost
		return true
	}
	target := string(path)
	if !strings.HasPrefix(target, "/") {
		target = "/" + strings.TrimPrefix(target, "*")
	}
	p.Own, p.Location = redirectToHTTPS, "https://"+host+r.httpsPortSuffix+target
	return true
}

// bareHost removes the port and a trailing dot from a valid Host header. The dot would not match
// any certificate after a redirect to HTTPS.
func bareHost(host []byte) string {
	if i := bytes.LastIndexByte(host, ':'); i > 0 && bytes.IndexByte(host[i:], ']') < 0 {
		host = host[:i]
	}
	return string(bytes.TrimSuffix(host, []byte(".")))
}

// hashKey hashes value or, if it is empty, the client's address.
func hashKey(q *exchange.Query, value []byte) uint64 {
	if len(value) > 0 {
		return xxhash.Sum64(value)
	}
	return xxhash.Sum64(q.Client)
}

// cookieValue returns the value of the named cookie, or nil if the request has no such cookie.
func cookieValue(q *exchange.Query, name string) (value []byte) {
	q.Request.Each(q.Buf, func(n, v []byte) bool {
		if len(n) == len("cookie") && bytes.EqualFold(n, []byte("cookie")) {
			value = sticky.Find(v, name)
		}
		return value == nil
	})
	return value
}
