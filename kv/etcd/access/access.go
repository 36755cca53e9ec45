package access

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"

	"pingd/kv/acl"
	"pingd/kv/resp/session"
)

// These errors have the texts of the corresponding errors of etcd. Clients react to them: after
// ErrNotEnabled they go on without a token, and after ErrNoCredentials or ErrInvalidToken they log in
// again.
var (
	ErrNotEnabled       = errors.New("authentication is not enabled")
	ErrNoCredentials    = errors.New("user name is empty")
	ErrWrongPassword    = errors.New("authentication failed, invalid user ID or password")
	ErrInvalidToken     = errors.New("invalid auth token")
	ErrPermissionDenied = errors.New("permission denied")
)

// rootName is etcd's name for the administrator. It stands for the user default.
const rootName = "root"

// maxCredential limits the bytes of a user name and of a password, as on the Redis port.
const maxCredential = 16 << 10

// Users gives access to the ACL users of a node. The node's Redis server implements it.
type Users interface {
	Accounts() *acl.Accounts
	// RefreshAccounts waits until Accounts has every change that was made before the call, or gives up.
	RefreshAccounts(ctx context.Context)
	ACLLog() *acl.Log
}

// Config configures an Authority. All fields are optional.
type Config struct {
	Passwords session.Passwords // of the user default
	Users     Users
	Logger    *slog.Logger
}

// Authority identifies the clients of one node. It is safe for concurrent use.
type Authority struct {
	cfg          Config
	secretHashes []string // of cfg.Passwords, in the form of acl.User.Passwords
	keys         tokenKeys

	wrongPasswords atomic.Int64
	logLimit       session.LogLimiter // keeps clients from flooding the log
}

// New returns an Authority.
func New(cfg Config) *Authority {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	a := &Authority{cfg: cfg, keys: tokenKeys{iterations: keyIterations}}
	for _, secret := range slices.Concat(cfg.Passwords.Full, cfg.Passwords.Apps) {
		a.secretHashes = append(a.secretHashes, acl.HashPassword([]byte(secret)))
	}
	return a
}

// Open returns an Authority that lets everybody do everything.
func Open() *Authority { return New(Config{}) }

// Enabled reports whether clients must authenticate. Even if they need not, they may log in as an
// ACL user.
func (a *Authority) Enabled() bool { return !a.cfg.Passwords.None() }

// WrongPasswords returns the number of failed logins so far.
func (a *Authority) WrongPasswords() int64 { return a.wrongPasswords.Load() }

type peerKey struct{}

// WithPeer returns a context that carries the address of a client, which the logs of refusals show.
func WithPeer(ctx context.Context, addr string) context.Context {
	return context.WithValue(ctx, peerKey{}, addr)
}

func peerOf(ctx context.Context) string {
	addr, _ := ctx.Value(peerKey{}).(string)
	return addr
}

// Login implements Authenticate. The token is valid on every node. In a cluster without secrets,
// the error is ErrNotEnabled unless user is an ACL user.
func (a *Authority) Login(ctx context.Context, user, password string) (token string, err error) {
	client, err := a.checkLogin(ctx, user, password)
	if err != nil {
		return "", err
	}
	if client.passwordHash == anyPassword {
		password = ""
	}
	return sealToken(a.keys.get(user, client.passwordHash), user, password), nil
}

// Credentials are what a request carries. All fields are optional.
type Credentials struct {
	Token          string
	User, Password string // HTTP basic authentication of the v2 API
	TLS            *tls.ConnectionState
}

// Identify is called for each request. It is cheap unless the credentials are wrong.
func (a *Authority) Identify(ctx context.Context, c Credentials) (Client, error) {
	var client Client
	err := ErrNotEnabled
	switch {
	case c.Token != "":
		client, err = a.checkToken(ctx, c.Token)
	case c.User != "" || c.Password != "":
		client, err = a.checkLogin(ctx, c.User, c.Password)
	case a.Enabled():
		err = ErrNoCredentials
	}
	// Like etcd, a cluster without secrets ignores credentials that mean nothing to it.
	if errors.Is(err, ErrNotEnabled) {
		client, err = a.clientOfCertificate(c.TLS), nil
	}
	if err != nil {
		return Client{}, err
	}
	if client.role == aclUser {
		client.log, client.peer = a.cfg.Users.ACLLog(), peerOf(ctx)
	}
	return client, nil
}

// clientOfCertificate returns a client that has not logged in to a cluster without secrets.
func (a *Authority) clientOfCertificate(state *tls.ConnectionState) Client {
	if limited := a.cfg.Passwords.Limited; limited != nil && state != nil && limited(securedConn{state: state}) {
		return Client{role: application}
	}
	return Client{role: operator}
}

// securedConn presents the TLS state of a request to session.Passwords.Limited, which expects a
// connection and looks only at its certificates.
type securedConn struct {
	net.Conn
	state *tls.ConnectionState
}

func (c securedConn) ConnectionState() tls.ConnectionState { return *c.state }

// checkLogin returns the client that has a user name and a password, and records a failure.
func (a *Authority) checkLogin(ctx context.Context, user, password string) (Client, error) {
	client, ok := a.tryPassword(user, password)
	if !ok && a.refreshAccounts(ctx) {
		client, ok = a.tryPassword(user, password)
	}
	switch {
	case ok:
		return client, nil
	case !a.Enabled() && a.findAccount(user) == nil:
		return Client{}, ErrNotEnabled
	}
	a.recordFailedLogin(ctx, "wrong password", user)
	return Client{}, ErrWrongPassword
}

// checkToken returns the client that has a token, and records a failure.
func (a *Authority) checkToken(ctx context.Context, token string) (Client, error) {
	user, sealed, wellFormed := parseToken(token)
	if !a.Enabled() && (!wellFormed || user == acl.DefaultName) {
		return Client{}, ErrNotEnabled // from etcd, or from a time when the cluster had a secret
	}
	if !wellFormed {
		return Client{}, ErrInvalidToken
	}
	client, ok := a.tryToken(user, sealed)
	if !ok && a.refreshAccounts(ctx) {
		client, ok = a.tryToken(user, sealed)
	}
	if !ok {
		// Somebody may be guessing passwords by making tokens from them.
		a.recordFailedLogin(ctx, "invalid token", user)
		return Client{}, ErrInvalidToken
	}
	return client, nil
}

// refreshAccounts brings the accounts up to date, because a user may have just been created or
// changed through another node. It returns false if there are no accounts.
func (a *Authority) refreshAccounts(ctx context.Context) bool {
	if a.cfg.Users == nil {
		return false
	}
	a.cfg.Users.RefreshAccounts(ctx)
	return true
}

// tryPassword checks a password against the secrets and the users that this node currently knows.
// The secrets are always valid, whatever rules the user default has.
func (a *Authority) tryPassword(user, password string) (client Client, ok bool) {
	if len(user) > maxCredential || len(password) > maxCredential {
		return Client{}, false
	}
	client.passwordHash = acl.HashPassword([]byte(password))
	if ownsSecrets(user) {
		switch {
		case session.Matches([]byte(password), a.cfg.Passwords.Full):
			client.role = operator
			return client, true
		case session.Matches([]byte(password), a.cfg.Passwords.Apps):
			client.role = application
			return client, true
		}
	}
	client.role, client.account = aclUser, a.findAccount(user)
	rules := rulesOf(client.account)
	if rules == nil || !rules.Accepts([]byte(password)) {
		return Client{}, false
	}
	if rules.NoPass {
		client.passwordHash = anyPassword
	}
	return client, true
}

// tryToken decrypts the password in a token with the key of each of the user's current passwords,
// and checks the result.
func (a *Authority) tryToken(user string, sealed []byte) (client Client, ok bool) {
	var hashes []string
	if ownsSecrets(user) {
		hashes = slices.Clip(a.secretHashes)
	}
	switch rules := rulesOf(a.findAccount(user)); {
	case rules == nil:
	case rules.NoPass:
		hashes = append(hashes, anyPassword)
	default:
		hashes = append(hashes, rules.Passwords...)
	}
	for _, hash := range hashes {
		if password, ok := unsealPassword(a.keys.get(user, hash), sealed); ok {
			return a.tryPassword(user, password)
		}
	}
	return Client{}, false
}

// ownsSecrets reports whether a client may log in under a user name with one of the cluster's secrets.
func ownsSecrets(user string) bool { return user == acl.DefaultName || user == rootName }

// findAccount returns the account of an ACL user, or nil. The name root stands for default unless
// there is a user named root.
func (a *Authority) findAccount(user string) *acl.Account {
	if a.cfg.Users == nil {
		return nil
	}
	account := a.cfg.Users.Accounts().Get(user)
	if account == nil && user == rootName {
		user = acl.DefaultName
		account = a.cfg.Users.Accounts().Get(user)
	}
	if user == acl.DefaultName && !a.Enabled() {
		return nil // as on the Redis port, the rules of default have no effect without secrets
	}
	return account
}

// rulesOf returns the current rules of an account, or nil if the account is nil or has been deleted.
func rulesOf(account *acl.Account) *acl.User {
	if account == nil {
		return nil
	}
	rules, _ := account.User()
	return rules
}

// recordFailedLogin counts a failed login, adds it to ACL LOG, and logs at most one line a second.
func (a *Authority) recordFailedLogin(ctx context.Context, message, user string) {
	n := a.wrongPasswords.Add(1)
	if a.logLimit.Allow() {
		a.cfg.Logger.Warn(message, "addr", peerOf(ctx), "wrong_so_far", n)
	}
	if a.cfg.Users != nil {
		logRefusal(a.cfg.Users.ACLLog(), peerOf(ctx), user, "auth", "AUTH")
	}
}

// logRefusal adds an entry to ACL LOG. It copies the texts, so that the log keeps no request alive.
func logRefusal(log *acl.Log, peer, user, reason, object string) {
	const maxText = 1 << 10 // the log keeps no more
	shorten := func(s string) string { return strings.Clone(s[:min(len(s), maxText)]) }
	log.Add(acl.Refusal{Reason: reason, Context: "toplevel", Object: shorten(object), User: shorten(user)}, "addr="+peer+" name=etcd")
}
