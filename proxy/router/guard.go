package router

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"pingd/proxy/auth"
	"pingd/proxy/exchange"
	"pingd/proxy/http1"
	"pingd/proxy/ratelimit"
)

// Guard holds the options that restrict who may use a route, and how often. Package auth
// describes the two kinds of authentication.
type Guard struct {
	// Users is the path of an htpasswd file (auth=FILE). If it is empty, no password is required.
	Users string
	// Realm is the text that browsers show when they ask for a password (auth-realm=).
	Realm string
	// Server is the URL of an auth server (auth=URL), or empty.
	Server string
	// Copy lists the headers of the auth server's response that are passed to the backend (auth-copy=).
	Copy string
	// Login is where clients are redirected when the auth server responds with 401 (auth-login=).
	Login string
	// Rate limits the requests of each client to this route. The zero value is no limit.
	Rate ratelimit.Rate
}

// setOption applies one option of a route. known is false if key is not an authentication option.
func (g *Guard) setOption(key, v string) (known bool, err error) {
	switch key {
	case "auth":
		if auth.IsURL(v) {
			g.Server = v
			return true, auth.CheckURL(v)
		}
		g.Users, err = url.PathUnescape(v)
		if err != nil || v == "" {
			return true, fmt.Errorf("%q is not a file name; use a file created by htpasswd -B, such as auth=/etc/pingd/users", v)
		}
	case "auth-realm":
		g.Realm, err = url.PathUnescape(v)
		if err != nil || v == "" || !http1.IsValue(g.Realm) || strings.ContainsAny(g.Realm, `"\`) {
			return true, fmt.Errorf("%q must be text without quotes or backslashes; write %%20 for a space: auth-realm=Staff%%20only", v)
		}
	case "auth-copy":
		g.Copy = v
		_, err = auth.ParseHeaderCopies(v)
	case "auth-login":
		g.Login = v
		_, err = parseLogin(v)
	default:
		return false, nil
	}
	return true, err
}

// Check reads the htpasswd file, if there is one, and returns an error if it is invalid. g may be
// nil.
func (g *Guard) Check() error {
	if g == nil || g.Users == "" {
		return nil
	}
	return auth.CheckUsersFile(g.Users)
}

// parseLogin parses the value of auth-login= into the rules of a redirect to the login page.
func parseLogin(v string) (r *exchange.Rules, err error) {
	r = &exchange.Rules{Redirect: true, Exact: true} // Exact: the request's path is not appended to the URL
	r.Own, r.Location, err = parseRedirect("302:" + v)
	return r, err
}

// activeGuard enforces the Guard of one route.
type activeGuard struct {
	auth  *auth.Authenticator
	limit *ratelimit.Limiter // nil if the route has no rate limit of its own
}

// activate returns an activeGuard that enforces g, or nil if g is nil.
func (g *Guard) activate(manager *auth.Manager) (active *activeGuard, err error) {
	if g == nil {
		return nil, nil
	}
	cfg := auth.Config{UsersFile: g.Users, Realm: g.Realm, ServerURL: g.Server}
	if g.Copy != "" {
		if cfg.CopyHeaders, err = auth.ParseHeaderCopies(g.Copy); err != nil {
			return nil, err
		}
	}
	if g.Login != "" {
		login, err := parseLogin(g.Login)
		if err != nil {
			return nil, err
		}
		cfg.RedirectToLogin = func(q *exchange.Query, p *exchange.Plan) {
			login.FillOwnResponse(p, q.Request.Path(q.Buf), bareHost(q.Request.Host(q.Buf)), q.Secure)
		}
	}
	active = new(activeGuard)
	if active.auth, err = manager.NewAuthenticator(cfg); err != nil {
		return nil, err
	}
	if g.Rate != (ratelimit.Rate{}) {
		active.limit = ratelimit.NewLimiter(g.Rate, rand.Uint64(), time.Second /* drainInterval */, 1 /* proxies */)
	}
	return active, nil
}

// admit reports whether the request may use the route. If it may not, p holds the response or moves
// the request to the engine that may block. That engine routes the request again, so the rate
// limit is charged only after it is clear that the request stays in this engine.
func (g *activeGuard) admit(q *exchange.Query, p *exchange.Plan) bool {
	attempt := g.auth.Begin(q)
	if q.InEventLoop && attempt.MayBlock() {
		p.SwitchEngine = true
		return false
	}
	client := clientOf(q)
	if g.limit != nil && rejectIfWaiting(p, g.limit.Take(client, time.Duration(q.Now))) {
		return false
	}
	return attempt.Admit(q, p, client)
}

// rejectIfWaiting sets a 429 response and returns true if a rate limiter has asked the client to wait.
func rejectIfWaiting(p *exchange.Plan, wait time.Duration) bool {
	if wait <= 0 {
		return false
	}
	p.Own, p.RetryAfter = errRateLimited, ratelimit.RetryAfter(wait)
	return true
}

// clientOf returns the client that a request counts against. All unparsable addresses count as one
// client.
func clientOf(q *exchange.Query) ratelimit.Client {
	addr, _ := netip.ParseAddr(string(q.Client))
	return ratelimit.ClientOf(addr)
}
