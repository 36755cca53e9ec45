package v3api

import (
	"context"
	"crypto/tls"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/etcd/inflight"
	"pingd/kv/socket"
)

const (
	// MaxAnonymousBytes limits the unfinished requests of a connection that has not been admitted.
	MaxAnonymousBytes = 256 << 10

	// maxAnonymousCalls limits the concurrent calls of such a connection.
	maxAnonymousCalls = 100

	// MaxAnonymousExpansion limits the size to which a compressed request of such a connection may
	// expand, so that all its calls together stay within MaxAnonymousBytes.
	MaxAnonymousExpansion = MaxAnonymousBytes / maxAnonymousCalls

	// admissionTimeout is how long a connection above MaxAnonymousBytes waits for its handlers to
	// check the credentials that they have already received.
	admissionTimeout = 5 * time.Second

	// maxLargeRequests limits the unary calls of a connection that are reading their request or have a
	// request above largeRequestSize. The requests of further calls wait in the client, apart from the
	// bytes that flow control lets through.
	maxLargeRequests = 32
	largeRequestSize = 64 << 10
)

// Conn is the state of a client's connection. A connection is anonymous until it is admitted, which
// happens as soon as its client is known to have the right to use the server. An anonymous connection
// may use only little memory, and a new connection can displace it.
type Conn struct {
	Addr    string               // of the client
	TLS     *tls.ConnectionState // nil without TLS
	Account *inflight.Account
	Slot    *socket.Slot

	admitted atomic.Bool

	requestTurns     turns // see maxLargeRequests
	makeRequestTurns sync.Once

	mu             sync.Mutex // protects the remaining fields
	anonymousCalls int
	anonymousBytes int           // received since the connection last had no anonymous call
	relieved       chan struct{} // if not nil, closed when anonymousBytes no longer counts
}

// AuthType implements gRPC's credentials.AuthInfo.
func (*Conn) AuthType() string { return "pingd" }

// Admitted reports whether Admit has been called.
func (c *Conn) Admitted() bool { return c.admitted.Load() }

// Admit ends the limits on an anonymous connection.
func (c *Conn) Admit() {
	if c.Admitted() {
		return
	}
	c.admitted.Store(true)
	c.Slot.SetReplaceable(false)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetBytes()
}

// takeRequestTurn waits until a call may read its request. There is no timeout, because a call waits
// only for the calls of the same client.
func (c *Conn) takeRequestTurn(ctx context.Context) error {
	c.makeRequestTurns.Do(func() { c.requestTurns = make(turns, maxLargeRequests) })
	select {
	case c.requestTurns <- struct{}{}:
		return nil
	default: // a select with one channel is cheaper
	}
	select {
	case c.requestTurns <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// AllowInput is for a transport that cannot limit the size of each anonymous request. It counts
// bytes that have been received, and returns false if the connection must be closed. It may block.
func (c *Conn) AllowInput(bytes int) bool {
	if c.Admitted() {
		return true
	}
	c.mu.Lock()
	c.anonymousBytes += bytes
	if c.anonymousBytes <= MaxAnonymousBytes || c.Admitted() {
		c.mu.Unlock()
		return true
	}
	relieved := make(chan struct{})
	c.relieved = relieved
	c.mu.Unlock()

	select {
	case <-relieved:
		return true
	case <-time.After(admissionTimeout):
		return false
	}
}

func (c *Conn) forgetBytes() {
	c.anonymousBytes = 0
	if c.relieved != nil {
		close(c.relieved)
		c.relieved = nil
	}
}

// beginAnonymousCall counts a call, and reports whether it is within the limit. endAnonymousCall
// must follow in either case.
func (c *Conn) beginAnonymousCall() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.anonymousCalls++
	return c.anonymousCalls <= maxAnonymousCalls
}

func (c *Conn) endAnonymousCall() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.anonymousCalls--
	if c.anonymousCalls == 0 {
		c.forgetBytes()
	}
}
