// Package access authenticates the clients of etcd's API and checks their permissions.
package access

import (
	"context"
	"crypto/tls"
	"errors"

	"pingd/kv/engine/mvcc"
)

var (
	ErrNotEnabled       = errors.New("authentication is not enabled")
	ErrNoCredentials    = errors.New("user name is empty")
	ErrWrongPassword    = errors.New("authentication failed, invalid user ID or password")
	ErrInvalidToken     = errors.New("invalid auth token")
	ErrPermissionDenied = errors.New("permission denied")
)

// Authority is safe for concurrent use. Its constructor is the owner's business; Open needs no configuration.
type Authority struct{}

// Open returns an Authority that lets everybody do everything.
func Open() *Authority { panic("stub") }

// Enabled reports whether clients must authenticate.
func (a *Authority) Enabled() bool { panic("stub") }

// Login implements Authenticate. The token is valid on every node.
func (a *Authority) Login(ctx context.Context, user, password string) (token string, err error) {
	panic("stub")
}

// Credentials are what a request carries. All fields are optional.
type Credentials struct {
	Token          string
	User, Password string // HTTP basic authentication of the v2 API
	TLS            *tls.ConnectionState
}

// Identify is called for each request, and is cheap.
func (a *Authority) Identify(ctx context.Context, c Credentials) (Client, error) { panic("stub") }

// Client is an identified client. Its methods use the user's current rules.
type Client struct{}

func (c Client) MayRead(r mvcc.KeyRange) bool  { panic("stub") }
func (c Client) MayWrite(r mvcc.KeyRange) bool { panic("stub") }

// MayAdminister is needed for Snapshot, Defragment, Hash, MoveLeader and changing alarms.
func (c Client) MayAdminister() bool { panic("stub") }

// Check returns ErrPermissionDenied unless the client may run all of req (req.Range is allowed too).
// view is used for the keys that are attached to leases.
func (c Client) Check(req *mvcc.Request, view *mvcc.View) error { panic("stub") }
