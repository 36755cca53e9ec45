package router

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"runtime"
	"strings"
	"time"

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
		if isURL(v) {
			g.Server = v
			return true, checkAuthURL(v)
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
		_, err = parseCopied(v)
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
	_, err := openUsers(g.Users)
	return err
}

// guards are what the guards of a Router's routes share.
type guards struct {
	files map[string]*users // by path
	asks  *http.Client      // for authServers; nil: there are none
	slots chan struct{}     // held while a password is checked
	// failures limits how often an address may be wrong: each time costs much more than it costs the
	// client.
	failures *ratelimit.Limiter
	// dial is Config.Dial.
	dial func(ctx context.Context, addr string) (net.Conn, error)
}

// checkWait is how long a request waits for its password to be checked.
const checkWait = 5 * time.Second

// failureRate lets a person try some passwords, and a program few.
var failureRate = ratelimit.Rate{Every: 3 * time.Second, Burst: 20}

// guard is a Guard at work.
type guard struct {
	*Guard
	users *users             // nil: all
	asks  *authServer        // nil: none
	limit *ratelimit.Limiter // nil: none
	realm string
}

// guard returns g at work.
func (a *guards) guard(g *Guard) (made *guard, err error) {
	if g == nil {
		return nil, nil
	}
	made = &guard{Guard: g, realm: cmp.Or(g.Realm, "Restricted")}
	if g.Rate != (ratelimit.Rate{}) {
		made.limit = ratelimit.NewLimiter(g.Rate, rand.Uint64(), time.Second, 1)
	}
	if g.Server != "" {
		if a.asks == nil {
			a.asks = newAuthClient(a.dial)
		}
		if made.asks, err = g.authServer(a.asks); err != nil {
			return nil, err
		}
	}
	if g.Users == "" {
		return made, nil
	}
	if a.files == nil {
		a.files, a.failures = map[string]*users{}, ratelimit.NewLimiter(failureRate, rand.Uint64(), time.Second, 1)
		a.slots = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/4))
	}
	if a.files[g.Users] == nil {
		if a.files[g.Users], err = openUsers(g.Users); err != nil {
			return nil, err
		}
	}
	made.users = a.files[g.Users]
	return made, nil
}

// The answers of guards.
var (
	errLogin     = &http1.Error{Status: 401, Reason: "this needs a name and a password"}
	errWrong     = &http1.Error{Status: 401, Reason: "name or password is wrong"}
	errAttempts  = &http1.Error{Status: 429, Reason: "too many wrong passwords from this client"}
	errLoginBusy = &http1.Error{Status: 503, Reason: "too many passwords are being checked"}
)

// admit reports whether the request may use the route. If not, p holds the answer, or hands the
// request over to the engine that may wait for the check of a password.
func (a *guards) admit(g *guard, q *exchange.Query, p *exchange.Plan) bool {
	if g.asks != nil && q.Plain {
		p.HandOver = true
		return false
	}
	var who *user
	var password []byte
	known, told := false, false
	if g.users != nil {
		var name []byte
		if name, password, told = credentials(q.Request.Value(q.Buf, "authorization")); told {
			who = g.users.find(name)
			if known = g.users.remembers(who, password); !known && q.Plain {
				p.HandOver = true
				return false
			}
		}
	}
	client, now := clientOf(q), time.Duration(q.Now)
	if g.limit != nil && tooOften(p, errTooOften, g.limit.Take(client, now)) {
		return false
	}
	switch {
	case g.users == nil:
		return g.asks == nil || g.asks.admit(q, p)
	case !told:
		p.Own, p.Realm = errLogin, g.realm
		return false
	case !known && !a.check(g.users, who, password, client, now, p):
		p.Realm = g.realm
		return false
	}
	p.User = who.name
	return g.asks == nil || g.asks.admit(q, p)
}

// check checks a password in its turn. If it is not right, p holds the answer.
func (a *guards) check(u *users, who *user, password []byte, client ratelimit.Client, now time.Duration, p *exchange.Plan) bool {
	if tooOften(p, errAttempts, a.failures.Wait(client, now)) {
		return false
	}
	late := time.NewTimer(checkWait)
	defer late.Stop()
	select {
	case a.slots <- struct{}{}:
		defer func() { <-a.slots }()
	case <-late.C:
		p.Own = errLoginBusy
		return false
	}
	if u.remembers(who, password) || u.check(who, password) {
		return true
	}
	a.failures.Take(client, now)
	p.Own = errWrong
	return false
}

// tooOften makes e the answer if the client must wait.
func tooOften(p *exchange.Plan, e *http1.Error, wait time.Duration) bool {
	if wait <= 0 {
		return false
	}
	p.Own, p.RetryAfter = e, int((wait+time.Second-1)/time.Second)
	return true
}

// clientOf returns the client to count a request for. Those with an unparsable address are one.
func clientOf(q *exchange.Query) ratelimit.Client {
	addr, _ := netip.ParseAddr(string(q.Client))
	return ratelimit.ClientOf(addr)
}

// stamp changes with a file.
type stamp struct{ modified, size int64 }

func stampOf(file string) (s stamp) {
	if info, err := os.Stat(file); err == nil {
		s = stamp{info.ModTime().UnixNano(), info.Size()}
	}
	return s
}
