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

	// Faster than anyone types; it slows down guessing.
	attempts    = 10
	attemptsPer = 10 * time.Second

	// maxAddresses bounds the memory for counting attempts.
	maxAddresses = 10_000
)

// authenticator checks the secret. Without a secret it allows all requests: the listener is on
// loopback then, or --insecure is set.
type authenticator struct {
	secrets  []string
	keys     [][]byte // sign cookies: one derived from each secret, so that cookies are valid at all nodes and after restarts
	now      func() time.Time
	sessions sessions

	wrong prometheus.Counter // counts wrong secrets
	log   *slog.Logger

	mu     sync.Mutex
	logged time.Time      // when a wrong secret was last logged
	since  time.Time      // when counting the attempts began
	tried  map[string]int // logins since then, by the client's network
}

func newAuthenticator(secrets []string) *authenticator {
	var keys [][]byte
	for _, secret := range secrets {
		keys = append(keys, sign([]byte(secret), "pingd admin login"))
	}
	return &authenticator{
		secrets: secrets, keys: keys, now: time.Now,
		wrong: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "pingd_admin_wrong_passwords_total", Help: "Requests to the admin listener with a wrong secret.",
		}), log: slog.New(slog.DiscardHandler),
	}
}

// logInterval is the minimum time between log lines about wrong secrets, so that guessing
// cannot fill the log.
const logInterval = time.Second

// wrongSecret counts and logs a wrong secret. It does not slow down requests with a header,
// because that would lock out others behind the same address.
func (a *authenticator) wrongSecret(r *http.Request) {
	a.wrong.Inc()
	a.mu.Lock()
	now := a.now()
	log := now.Sub(a.logged) >= logInterval
	if log {
		a.logged = now
	}
	a.mu.Unlock()
	if log {
		a.log.Warn("wrong secret at the admin listener", "component", "admin", "remote", r.RemoteAddr, "path", r.URL.Path)
	}
}

// require refuses requests without the secret: as "Authorization: Bearer", as the password of
// Basic authentication, or by the cookie of a login.
func (a *authenticator) require(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if a.allows(r) {
			next.ServeHTTP(w, r)
			return
		}
		if r.Header.Get("Authorization") != "" {
			a.wrongSecret(r)
		}
		if r.URL.Path == "/" && strings.Contains(r.Header.Get("Accept"), "text/html") && r.Header.Get("Authorization") == "" {
			http.Redirect(w, r, "/login", http.StatusSeeOther)
			return
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="pingd", charset="UTF-8"`)
		refuse(w, http.StatusUnauthorized, "this needs the secret of the cluster or its operators", "curl -u :SECRET, or the header Authorization: Bearer SECRET, or log in at /login")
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

// sessionOf returns the ID of the session that a request belongs to, "" if there is none.
func (a *authenticator) sessionOf(r *http.Request) string {
	for _, c := range r.CookiesNamed(cookieName) {
		if id, ok := a.signed(c.Value); ok && a.sessions.lives(id) {
			return id
		}
	}
	return ""
}

// mayTry counts a login and reports whether its address may try it now. Other addresses are
// not affected.
func (a *authenticator) mayTry(remote string) bool {
	host := networkOf(remote)
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := a.now(); a.tried == nil || now.Sub(a.since) >= attemptsPer || len(a.tried) >= maxAddresses {
		a.since, a.tried = now, map[string]int{}
	}
	a.tried[host]++
	return a.tried[host] <= attempts
}

// networkOf returns the IPv4 address of a client, or its IPv6 network of 64 bits: a host has
// all addresses of that.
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

// cookie returns "<unix seconds of its end>.<ID of the session>.<signature>". The proxy knows this
// form, and keeps it from applications.
func (a *authenticator) cookie(end time.Time) string {
	text := strconv.FormatInt(end.Unix(), 10) + "." + a.sessions.begin()
	return text + "." + base64.RawURLEncoding.EncodeToString(sign(a.keys[0], text))
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// signed returns the session of a cookie, and whether the cookie has a valid signature and has not
// expired.
func (a *authenticator) signed(cookie string) (id string, ok bool) {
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
	end, err := strconv.ParseInt(seconds, 10, 64)
	return id, err == nil && id != "" && a.now().Before(time.Unix(end, 0))
}

const pageHead = `<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>pingd</title>
<style>
:root{color-scheme:light dark}
body{font:16px/1.5 system-ui,sans-serif;display:grid;place-items:center;min-height:90vh;margin:0}
form{display:grid;gap:.8rem;width:min(20rem,90vw)}
input,button{font:inherit;padding:.5rem .7rem}
</style>
`

const loginPage = pageHead + `<form method="post" action="/login">
<label for="secret">The secret of this cluster's operators</label>
<input id="secret" name="secret" type="password" autocomplete="current-password" required autofocus>
<button>Log in</button>
%%
</form>
`

func setPageHeader(h http.Header) {
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
}

// serveLogin shows the form, and sets a cookie for the right secret.
func (a *authenticator) serveLogin(w http.ResponseWriter, r *http.Request) {
	setPageHeader(w.Header())
	if r.Method != http.MethodPost {
		_, _ = io.WriteString(w, strings.Replace(loginPage, "%%", "", 1))
		return
	}
	if !a.mayTry(r.RemoteAddr) {
		w.WriteHeader(http.StatusTooManyRequests)
		_, _ = io.WriteString(w, strings.Replace(loginPage, "%%", `<p role="alert">Too many attempts; wait a little.</p>`, 1))
		return
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 4<<10))
	form, err2 := url.ParseQuery(string(body))
	if err != nil || err2 != nil || !a.matches(form.Get("secret")) {
		a.wrongSecret(r)
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, strings.Replace(loginPage, "%%", `<p role="alert">This is not the secret.</p>`, 1))
		return
	}
	end := a.now().Add(cookieAge)
	http.SetCookie(w, &http.Cookie{
		Name: cookieName, Value: a.cookie(end), Path: "/", Expires: end,
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: r.TLS != nil,
	})
	http.Redirect(w, r, "/", http.StatusSeeOther)
}
