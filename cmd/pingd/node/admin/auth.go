package admin

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/kv/resp/session"
)

const (
	cookieName = "pingd"
	cookieAge  = 24 * time.Hour

	// Logins are limited to maxLoginAttempts per loginWindow and client. That is faster than anyone
	// types, but slows down guessing.
	maxLoginAttempts = 10
	loginWindow      = 10 * time.Second

	// maxAddresses bounds the memory for counting attempts.
	maxAddresses = 10_000
)

// authenticator checks that requests carry the secret or a valid session cookie. If no secret is
// configured it allows all requests; in that case the listener is on loopback or --insecure is set.
type authenticator struct {
	secrets []string
	// keys sign the cookies. Each is derived from a secret, so cookies are valid on all nodes and
	// after restarts.
	keys [][]byte
	now  func() time.Time
	// sessions issues session IDs and knows which sessions a logout has ended. A signed cookie
	// would otherwise stay valid until it expires.
	sessions sessions

	wrongSecrets prometheus.Counter
	log          *slog.Logger

	mu          sync.Mutex
	lastLogged  time.Time      // when a wrong secret was last logged
	windowStart time.Time      // when the current loginWindow began
	attempts    map[string]int // logins in the current window, by client network
}

func newAuthenticator(secrets []string) *authenticator {
	var keys [][]byte
	for _, secret := range secrets {
		keys = append(keys, sign([]byte(secret), "pingd admin login"))
	}
	return &authenticator{
		secrets: secrets, keys: keys, now: time.Now,
		wrongSecrets: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "pingd_admin_wrong_passwords_total", Help: "Requests to the admin listener with a wrong secret.",
		}), log: slog.New(slog.DiscardHandler),
	}
}

// logInterval is the minimum time between log lines about wrong secrets, so that guessing
// cannot fill the log.
const logInterval = time.Second

// recordWrongSecret counts and logs a wrong secret. Unlike logins, requests with an Authorization
// header are not rate limited, because that would lock out other clients behind the same address.
func (a *authenticator) recordWrongSecret(r *http.Request) {
	a.wrongSecrets.Inc()
	a.mu.Lock()
	now := a.now()
	shouldLog := now.Sub(a.lastLogged) >= logInterval
	if shouldLog {
		a.lastLogged = now
	}
	a.mu.Unlock()
	if shouldLog {
		a.log.Warn("wrong secret at the admin listener", "component", "admin", "remote", r.RemoteAddr, "path", r.URL.Path)
	}
}

// require refuses requests that do not carry the secret as a Bearer token or as the password of
// Basic authentication, unless they have a session cookie.
func (a *authenticator) require(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if a.allows(r) {
			next.ServeHTTP(w, r)
			return
		}
		if r.Header.Get("Authorization") != "" {
			a.recordWrongSecret(r)
		}
		// Send a browser that opens the page to the login form.
		if r.URL.Path == "/" && strings.Contains(r.Header.Get("Accept"), "text/html") && r.Header.Get("Authorization") == "" {
			http.Redirect(w, r, "/login", http.StatusSeeOther)
			return
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="pingd", charset="UTF-8"`)
		refuse(w, http.StatusUnauthorized, "the cluster secret or the operator secret is required", "curl -u :SECRET, or the header Authorization: Bearer SECRET, or log in at /login")
	})
}

func (a *authenticator) allows(r *http.Request) bool {
	if len(a.secrets) == 0 {
		return true
	}
	if scheme, token, ok := strings.Cut(r.Header.Get("Authorization"), " "); ok && strings.EqualFold(scheme, "Bearer") {
		return a.matches(strings.TrimSpace(token))
	}
	if _, password, ok := r.BasicAuth(); ok {
		return a.matches(password)
	}
	return a.sessionOf(r) != ""
}

// sessionOf returns the ID of the request's session, or "" if it has no valid session.
func (a *authenticator) sessionOf(r *http.Request) string {
	for _, c := range r.CookiesNamed(cookieName) {
		if id, ok := a.verifyCookie(c.Value); ok && a.sessions.isActive(id) {
			return id
		}
	}
	return ""
}

// allowLoginAttempt counts a login attempt and reports whether the client is within its limit.
func (a *authenticator) allowLoginAttempt(remote string) bool {
	host := networkOf(remote)
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := a.now(); a.attempts == nil || now.Sub(a.windowStart) >= loginWindow || len(a.attempts) >= maxAddresses {
		a.windowStart, a.attempts = now, map[string]int{}
	}
	a.attempts[host]++
	return a.attempts[host] <= maxLoginAttempts
}

// networkOf returns a client's IPv4 address, or its /64 network for IPv6, because a single host can
// use all addresses of a /64.
func networkOf(remote string) string {
	at, err := netip.ParseAddrPort(remote)
	if err != nil {
		return remote
	}
	addr := at.Addr().Unmap().WithZone("")
	if addr.Is4() {
		return addr.String()
	}
	p, err := addr.Prefix(64)
	if err != nil {
		return addr.String()
	}
	return p.String()
}

func (a *authenticator) matches(given string) bool { return session.Matches([]byte(given), a.secrets) }

// newCookie starts a session and returns its cookie: "<expiry in Unix seconds>.<session
// ID>.<signature>". The proxy recognizes this format and does not forward such cookies to
// applications.
func (a *authenticator) newCookie(expiry time.Time) string {
	text := strconv.FormatInt(expiry.Unix(), 10) + "." + a.sessions.newID()
	return text + "." + base64.RawURLEncoding.EncodeToString(sign(a.keys[0], text))
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// verifyCookie returns a cookie's session ID, and whether the cookie is correctly signed and has
// not expired.
func (a *authenticator) verifyCookie(cookie string) (id string, ok bool) {
	dot := strings.LastIndexByte(cookie, '.')
	if dot < 0 {
		return "", false
	}
	text := cookie[:dot]
	got, err := base64.RawURLEncoding.DecodeString(cookie[dot+1:])
	if err != nil || !slices.ContainsFunc(a.keys, func(key []byte) bool { return hmac.Equal(got, sign(key, text)) }) {
		return "", false
	}
	seconds, id, _ := strings.Cut(text, ".")
	expiry, err := strconv.ParseInt(seconds, 10, 64)
	return id, err == nil && id != "" && a.now().Before(time.Unix(expiry, 0))
}

const htmlHead = `<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>pingd</title>
<style>
:root{color-scheme:light dark}
body{font:16px/1.5 system-ui,sans-serif;display:grid;place-items:center;min-height:90vh;margin:0}
form{display:grid;gap:.8rem;width:min(20rem,90vw)}
input,button{font:inherit;padding:.5rem .7rem}
</style>
`

// loginPage is the login form. serveLogin replaces "%%" with an error message, or with nothing.
const loginPage = htmlHead + `<form method="post" action="/login">
<label for="secret">Operator secret of this cluster</label>
<input id="secret" name="secret" type="password" autocomplete="current-password" required autofocus>
<button>Log in</button>
%%
</form>
`

func setPageHeader(h http.Header) {
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
}

// serveLogin shows the login form, and sets a session cookie if the correct secret is posted.
func (a *authenticator) serveLogin(w http.ResponseWriter, r *http.Request) {
	setPageHeader(w.Header())
	if r.Method != http.MethodPost {
		_, _ = io.WriteString(w, strings.Replace(loginPage, "%%", "", 1))
		return
	}
	if !a.allowLoginAttempt(r.RemoteAddr) {
		w.WriteHeader(http.StatusTooManyRequests)
		_, _ = io.WriteString(w, strings.Replace(loginPage, "%%", `<p role="alert">Too many attempts; wait a little.</p>`, 1))
		return
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 4<<10))
	form, err2 := url.ParseQuery(string(body))
	if err != nil || err2 != nil || !a.matches(form.Get("secret")) {
		a.recordWrongSecret(r)
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, strings.Replace(loginPage, "%%", `<p role="alert">Wrong secret.</p>`, 1))
		return
	}
	expiry := a.now().Add(cookieAge)
	http.SetCookie(w, &http.Cookie{
		Name: cookieName, Value: a.newCookie(expiry), Path: "/", Expires: expiry,
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: r.TLS != nil,
	})
	http.Redirect(w, r, "/", http.StatusSeeOther)
}
