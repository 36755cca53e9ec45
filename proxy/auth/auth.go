package auth

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/http1"
	"pingd/proxy/ratelimit"
)

// Config describes how one route authenticates requests. The zero value admits every request.
type Config struct {
	// UsersFile is the path of an htpasswd file. If it is empty, no password is required.
	UsersFile string
	// Realm is the text that browsers show when they ask for a password. The default is "Restricted".
	Realm string
	// ServerURL is the URL of the auth server. If it is empty, there is no forward authentication.
	ServerURL string
	// CopyHeaders lists the headers of the auth server's response that are passed to the backend.
	CopyHeaders []HeaderCopy
	// RedirectToLogin, if not nil, sets the response when the auth server responds with status 401.
	RedirectToLogin func(*exchange.Query, *exchange.Plan)
}

// The responses to requests that fail basic authentication.
var (
	// ErrNoCredentials is the response to a request without a user name and password.
	ErrNoCredentials = &http1.Error{Status: 401, Reason: "a user name and password are required"}
	// ErrWrongPassword is the response to an unknown user or a wrong password.
	ErrWrongPassword = &http1.Error{Status: 401, Reason: "wrong user name or password"}
	// ErrTooManyFailures is the response to a client that has exceeded failureRate.
	ErrTooManyFailures = &http1.Error{Status: 429, Reason: "too many wrong passwords from this client"}
	// ErrBusy is the response to a request that waited too long for its turn to run bcrypt.
	ErrBusy = &http1.Error{Status: 503, Reason: "too many passwords are being checked"}
)

// bcryptQueueTimeout is how long a request waits for its turn to run bcrypt.
const bcryptQueueTimeout = 5 * time.Second

// failureRate limits the wrong passwords of each client. It is generous for a person who mistypes,
// and too slow for a program that guesses.
var failureRate = ratelimit.Rate{Every: 3 * time.Second, Burst: 20}

// Manager holds the state that the Authenticators of all routes share. Each part is created when
// the first route needs it.
type Manager struct {
	dial   func(ctx context.Context, addr string) (net.Conn, error)
	client *http.Client // for all auth servers

	files       map[string]*userFile // htpasswd files by path
	bcryptSlots chan struct{}        // semaphore, held while bcrypt runs
	failures    *ratelimit.Limiter   // counts wrong passwords per client
}

// NewManager returns a Manager that connects to auth servers with dial, or over TCP if dial is nil.
func NewManager(dial func(ctx context.Context, addr string) (net.Conn, error)) *Manager {
	return &Manager{dial: dial}
}

// NewAuthenticator returns the Authenticator for one route. It must not be called concurrently
// with any other use of m.
func (m *Manager) NewAuthenticator(cfg Config) (*Authenticator, error) {
	a := &Authenticator{manager: m, realm: cmp.Or(cfg.Realm, "Restricted")}
	if cfg.ServerURL != "" {
		if m.client == nil {
			m.client = newAuthClient(m.dial)
		}
		a.server = &authServer{url: cfg.ServerURL, client: m.client, copies: cfg.CopyHeaders, redirectToLogin: cfg.RedirectToLogin}
	}
	if cfg.UsersFile == "" {
		return a, nil
	}
	if m.files == nil {
		m.files = map[string]*userFile{}
		m.failures = ratelimit.NewLimiter(failureRate, rand.Uint64(), time.Second /* drainInterval */, 1 /* proxies */)
		m.bcryptSlots = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/4))
	}
	if m.files[cfg.UsersFile] == nil {
		file, err := openUserFile(cfg.UsersFile)
		if err != nil {
			return nil, err
		}
		m.files[cfg.UsersFile] = file
	}
	a.users = m.files[cfg.UsersFile]
	return a, nil
}

// InUse reports whether any route has an htpasswd file or an auth server.
func (m *Manager) InUse() bool { return len(m.files) > 0 || m.client != nil }

// Reload rereads the htpasswd files that have changed. Call it periodically: a change takes effect
// when two consecutive calls see the same file.
func (m *Manager) Reload(log *slog.Logger) {
	for _, file := range m.files {
		file.reload(log)
	}
}

// CloseIdleConnections closes the idle connections to auth servers.
func (m *Manager) CloseIdleConnections() {
	if m.client != nil {
		m.client.CloseIdleConnections()
	}
}

// CheckUsersFile reads an htpasswd file and returns an error that describes its problems, if any.
func CheckUsersFile(path string) error {
	_, err := openUserFile(path)
	return err
}

// Authenticator authenticates the requests of one route. It is safe for concurrent use.
type Authenticator struct {
	manager *Manager
	realm   string
	users   *userFile   // nil without basic authentication
	server  *authServer // nil without forward authentication
}

// Attempt is the authentication of one request, between Begin and Admit.
type Attempt struct {
	auth     *Authenticator
	user     *user // nil if the request has no credentials or the route needs none
	password []byte
	cached   bool // the password matches the user's cached password
}

// Begin performs the part of authentication that never blocks.
func (a *Authenticator) Begin(q *exchange.Query) Attempt {
	if a.users == nil {
		return Attempt{auth: a}
	}
	name, password, ok := parseBasicAuth(q.Request.Value(q.Buf, "authorization"))
	if !ok {
		return Attempt{auth: a}
	}
	user := a.users.find(name)
	return Attempt{auth: a, user: user, password: password, cached: a.users.matchesCache(user, password)}
}

// MayBlock reports whether Admit may have to run bcrypt or call an auth server.
func (t *Attempt) MayBlock() bool {
	return t.auth.server != nil || (t.user != nil && !t.cached)
}

// Admit reports whether the request is authenticated. If it is not, p holds the response: p.Own is
// a response that the proxy sends itself, instead of forwarding the request.
func (t *Attempt) Admit(q *exchange.Query, p *exchange.Plan, client ratelimit.Client) bool {
	a := t.auth
	if a.users != nil {
		if t.user == nil {
			p.Own, p.Realm = ErrNoCredentials, a.realm
			return false
		}
		if !t.cached && !t.verifyPassword(p, client, time.Duration(q.Now)) {
			p.Realm = a.realm
			return false
		}
		p.User = t.user.name
	}
	return a.server == nil || a.server.admit(q, p)
}

// verifyPassword waits for a bcrypt slot and reports whether the password is correct. If it returns
// false, p holds the response.
func (t *Attempt) verifyPassword(p *exchange.Plan, client ratelimit.Client, now time.Duration) bool {
	m, users := t.auth.manager, t.auth.users
	if wait := m.failures.Wait(client, now); wait > 0 {
		p.Own, p.RetryAfter = ErrTooManyFailures, ratelimit.RetryAfter(wait)
		return false
	}
	timeout := time.NewTimer(bcryptQueueTimeout)
	defer timeout.Stop()
	select {
	case m.bcryptSlots <- struct{}{}:
		defer func() { <-m.bcryptSlots }()
	case <-timeout.C:
		p.Own = ErrBusy
		return false
	}
	// Another request may have cached the same password while this request waited.
	if users.matchesCache(t.user, t.password) || users.checkBcrypt(t.user, t.password) {
		return true
	}
	m.failures.Take(client, now)
	p.Own = ErrWrongPassword
	return false
}
