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

// Service is a group of interchangeable servers.
type Service struct {
	// Name identifies the service in status, metrics and log.
	Name string
	// Set holds the servers.
	Set *upstream.Set
	// Balance is the load balancing algorithm.
	Balance Balance
	// Cookie is the name of the sticky session cookie (empty: none).
	Cookie string
	// Rules change the messages (nil: nothing does).
	Rules *exchange.Rules
	// Guard restricts who may use the route (nil: nothing does).
	Guard *Guard
	// Errors is a directory of pages, or a page, for failures of the route (empty: the general ones).
	Errors string
	// Files are served before the servers are asked (nil: none).
	Files *fileserver.Config

	guard *activeGuard
	files *fileserver.Server
	pages *exchange.Pages
}

// Config of a Router.
type Config struct {
	// Routes map hosts and paths to services.
	Routes []Route[*Service]
	// Default serves requests that match no route (nil: they get 404). If there are
	// routes, a Default without servers counts as nil.
	Default *Service
	// Limit is the rate limit for each client (nil: none).
	Limit *ratelimit.Limiter
	// RedirectPort redirects requests without TLS to https on that port (0: they are
	// served).
	RedirectPort int
	// Challenge returns the response to an ACME http-01 challenge (RFC 8555 section
	// 8.3; nil: there are none).
	Challenge func(token string) (answer string, ok bool)
	// Dial connects to auth servers (nil: TCP).
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Router routes requests. Create it with New. It is safe for concurrent use.
type Router struct {
	cfg    Config
	every  *every
	auth   *auth.Manager
	pages  map[string]*pages // by path
	files  []*fileserver.Server
	closed atomic.Pointer[closures]
	// protected is set if a route protects something.
	protected bool
	table     *table[*Service]
	https     string // ":port" behind a host, empty for the usual one
}

// New returns a Router. It fails if two routes have the same host and path.
func New(cfg Config) (*Router, error) {
	every := cfg.spread()
	table, err := newTable(cfg.Routes)
	if err != nil {
		return nil, err
	}
	r := &Router{cfg: cfg, every: every, table: table, auth: auth.NewManager(cfg.Dial), pages: map[string]*pages{}}
	for _, route := range cfg.Routes {
		r.protected = r.protected || route.To.protects()
		if route.To.guard, err = route.To.Guard.activate(r.auth); err != nil {
			return nil, fmt.Errorf("route %s: auth: %w", route.Pattern, err)
		}
		if route.To.pages, err = r.Pages(route.To.Errors); err != nil {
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
		r.https = ":" + strconv.Itoa(cfg.RedirectPort)
	}
	return r, nil
}

// Pages returns the pages at path, which Run keeps up to date; nil for an empty path. Call it before
// Run.
func (r *Router) Pages(path string) (*exchange.Pages, error) {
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

// refresh is how often files are looked at.
const refresh = time.Second

// Run reads changed files until ctx ends.
func (r *Router) Run(ctx context.Context, log *slog.Logger) {
	tick := time.NewTicker(refresh / 2) // users are read at the second look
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

// The proxy's own answers.
var (
	errTooOften = &http1.Error{Status: 429, Reason: "too many requests from this client"}
	errNoName   = &http1.Error{Status: 400, Reason: "a redirect to https needs a Host"}
	toHTTPS     = &http1.Error{Status: 308, Reason: "this site requires https"}
	challenged  = &http1.Error{Status: 200, Reason: "ACME challenge"}
)

// challengePath is the path of http-01 challenges (RFC 8555 section 8.3).
const challengePath = "/.well-known/acme-challenge/"

// Route implements exchange.Router.
func (r *Router) Route(q *exchange.Query, p *exchange.Plan) {
	r.route(q, p)
	if r.every.some != nil {
		p.Rules = r.every.add(p.Rules, q, q.Request.Path(q.Buf))
	}
}

func (r *Router) route(q *exchange.Query, p *exchange.Plan) {
	p.Rules = r.every.common
	path := q.Request.Path(q.Buf)
	if r.answer(q, p, path) {
		return
	}
	s, ok := r.table.Match(q.Request.Host(q.Buf), path, q)
	if ok {
		p.Rules, p.Pages = s.Rules, s.pages
	}
	if c := r.closed.Load(); c != nil && c.shut(q, path) {
		p.Own, p.RetryAfter = exchange.ErrMaintenance, 60
		return
	}
	if r.hides(s, path, q) {
		p.Own = errSpelling
		return
	}
	if ok && r.ends(s, q, p, path) {
		return
	}
	rest := r.cfg.Default
	if !ok {
		s = rest
	}
	if s == nil || rest != nil && s.Set == rest.Set && len(r.cfg.Routes) > 0 && s.Set.Empty() {
		p.Own = exchange.ErrNoService
		return
	}
	p.Service, p.Rules = s.Name, s.Rules
	if q.Plain && s.Set.Special() {
		p.HandOver = true
		return
	}
	if !r.limited(q, p) {
		choose(s, q, p)
	}
}

// ends reports whether a request for route s ends here: its visitor may not use the route, a file
// answers, or the route itself does.
func (r *Router) ends(s *Service, q *exchange.Query, p *exchange.Plan, path []byte) bool {
	if s.guard != nil {
		if p.Rules = s.Rules; q.Plain && s.Set.Special() {
			p.HandOver = true
			return true
		}
		if !s.guard.admit(q, p) {
			return true
		}
	}
	if s.files != nil && s.files.Serve(q, p, s.Rules.Target(path)) {
		p.Service, p.Rules = s.Name, s.Rules
		if !p.HandOver && r.limited(q, p) {
			p.File.Close()
		}
		return true
	}
	if s.Rules != nil && s.Rules.Own != nil {
		p.Rules = s.Rules
		s.Rules.Answer(p, path, bareHost(q.Request.Host(q.Buf)), q.Secure)
		return true
	}
	return false
}

// choose sets which servers may have the request, and which of them it should get.
func choose(s *Service, q *exchange.Query, p *exchange.Plan) {
	p.Set = s.Set
	if a := s.Balance.algorithm(); a.key != nil {
		p.Want.Key = hashKey(q, a.key(q, s.Balance.param))
	}
	if s.Cookie != "" {
		p.Cookie = s.Cookie
		mark := cookie(q, s.Cookie)
		if p.Want.Prefer = s.Set.ServerByMark(mark); p.Want.Prefer != nil {
			p.OldCookie = string(p.Want.Prefer.Mark()[:]) != string(mark)
		}
	}
}

// limited reports whether the client must wait.
func (r *Router) limited(q *exchange.Query, p *exchange.Plan) bool {
	return r.cfg.Limit != nil && tooOften(p, errTooOften, r.cfg.Limit.Take(clientOf(q), time.Duration(q.Now)))
}

// answer handles ACME challenges and redirections to https. It reports whether p holds the
// answer.
func (r *Router) answer(q *exchange.Query, p *exchange.Plan, path []byte) bool {
	if r.cfg.Challenge != nil && bytes.HasPrefix(path, []byte(challengePath)) {
		if text, ok := r.cfg.Challenge(string(path[len(challengePath):])); ok {
			p.Own, p.Text = challenged, text
			return true
		}
	}
	if r.cfg.RedirectPort == 0 || q.Secure {
		return false
	}
	host := bareHost(q.Request.Host(q.Buf))
	if host == "" {
		p.Own = errNoName
		return true
	}
	target := string(path)
	if !strings.HasPrefix(target, "/") {
		target = "/" + strings.TrimPrefix(target, "*")
	}
	p.Own, p.Location = toHTTPS, "https://"+host+r.https+target
	return true
}

// bareHost removes the port and the final dot from a valid host: no certificate has the dot.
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

// cookie returns the value of a cookie, nil if the request has none of that name.
func cookie(q *exchange.Query, name string) (value []byte) {
	q.Request.Each(q.Buf, func(n, v []byte) bool {
		if len(n) == len("cookie") && bytes.EqualFold(n, []byte("cookie")) {
			value = sticky.Find(v, name)
		}
		return value == nil
	})
	return value
}
