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

// Guard restricts who may use a route, and how often.
type Guard struct {
	// Users is a file of htpasswd with the users who may (empty: all), Realm what browsers
	// show when they ask for a password.
	Users, Realm string
	// Server is the address of a program that decides about each request (empty: none). Copy names the headers of its
	// decision that servers get, Login is where it sends visitors with status 401.
	Server, Copy, Login string
	// Rate limits the requests of each client (zero: it does not).
	Rate ratelimit.Rate
}

// set applies an option; known is false if it is not one of a Guard.
func (g *Guard) set(key, v string) (known bool, err error) {
	switch key {
	case "auth":
		if auth.IsURL(v) {
			g.Server = v
			return true, auth.CheckURL(v)
		}
		if g.Users, err = url.PathUnescape(v); err != nil || v == "" {
			return true, fmt.Errorf("%q is not a file; auth=/etc/pingd/users names one of htpasswd -B", v)
		}
	case "auth-realm":
		if g.Realm, err = url.PathUnescape(v); err != nil || v == "" || !http1.IsValue(g.Realm) || strings.ContainsAny(g.Realm, `"\`) {
			return true, fmt.Errorf("%q is not a text without quotes and backslashes; %%20 is a space: auth-realm=Staff%%20only", v)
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

// Check reads the file of users and returns what is wrong with it.
func (g *Guard) Check() error {
	if g == nil || g.Users == "" {
		return nil
	}
	return auth.CheckUsersFile(g.Users)
}

// parseLogin parses the value of auth-login= into the rules of a redirect to the login page.
func parseLogin(v string) (r *exchange.Rules, err error) {
	r = &exchange.Rules{Redirect: true, Exact: true}
	r.Own, r.Location, err = redirect("302:" + v)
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
			login.Answer(p, q.Request.Path(q.Buf), bareHost(q.Request.Host(q.Buf)), q.Secure)
		}
	}
	active = new(activeGuard)
	if active.auth, err = manager.NewAuthenticator(cfg); err != nil {
		return nil, err
	}
	if g.Rate != (ratelimit.Rate{}) {
		active.limit = ratelimit.NewLimiter(g.Rate, rand.Uint64(), time.Second, 1)
	}
	return active, nil
}

// admit reports whether the request may use the route. If it may not, p holds the response or moves
// the request to the engine that may block. That engine routes the request again, so the rate
// limit is charged only after it is clear that the request stays in this engine.
func (g *activeGuard) admit(q *exchange.Query, p *exchange.Plan) bool {
	attempt := g.auth.Begin(q)
	if q.Plain && attempt.MayBlock() {
		p.HandOver = true
		return false
	}
	client := clientOf(q)
	if g.limit != nil && tooOften(p, errTooOften, g.limit.Take(client, time.Duration(q.Now))) {
		return false
	}
	return attempt.Admit(q, p, client)
}

// tooOften makes e the answer if the client must wait.
func tooOften(p *exchange.Plan, e *http1.Error, wait time.Duration) bool {
	if wait <= 0 {
		return false
	}
	p.Own, p.RetryAfter = e, ratelimit.RetryAfter(wait)
	return true
}

// clientOf returns the client to count a request for. Those with an unparsable address are one.
func clientOf(q *exchange.Query) ratelimit.Client {
	addr, _ := netip.ParseAddr(string(q.Client))
	return ratelimit.ClientOf(addr)
}
