package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/socket"
)

// DefaultTryTimeout is the default for Config.TryTimeout.
const DefaultTryTimeout = 300 * time.Millisecond

// Config configures a Client.
type Config struct {
	// Addrs are the seeds: at least one Redis address (host:port) of the store. A host name stands
	// for all addresses that it resolves to, and is resolved again whenever the member list is
	// refreshed. Once the client has learned the members, it no longer depends on the seeds.
	Addrs []string

	// Secrets are the passwords to try with AUTH, in order. Leave it empty if the store has no
	// password.
	Secrets []string

	// Dial opens a connection to addr (host:port). name is the host name in Addrs that addr was
	// resolved from, against which a TLS certificate must be verified. If the connection has a
	// NetConn method, as tls.Conn does, that method must return the underlying connection. The
	// default is plain TCP.
	Dial func(ctx context.Context, addr, name string) (net.Conn, error)

	// LookupHost returns the IP addresses of a host name in Addrs. The default is the system's
	// resolver.
	LookupHost func(ctx context.Context, host string) ([]string, error)

	// Logger receives changes of state. By default they are discarded.
	Logger *slog.Logger

	// TryTimeout is how long a node may take to reply before it counts as failed (default 300 ms).
	// After a third of this time, the command is also sent to the next node. A late reply is still
	// accepted; see call.
	TryTimeout time.Duration

	// Resync is how often Watch reads all keys even if there was no event (default 10 s). It limits
	// how long a lost event can go unnoticed.
	Resync time.Duration

	// dialTCP opens connections if Dial is nil. Tests replace it; unlike Dial, it does not
	// make the client expect TLS.
	dialTCP func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Client is a set of connections to the nodes of one store. All methods may be
// called from any number of goroutines.
type Client struct {
	cfg Config
	log *slog.Logger

	// These fields manage the goroutines that spawn starts and Close stops.
	background     context.Context
	stopBackground context.CancelFunc
	spawnMu        sync.Mutex // orders spawn and Close; no other lock is taken while it is held
	wg             sync.WaitGroup

	latency atomic.Int64 // moving average of successful attempts, in nanoseconds

	mu               sync.Mutex
	nodes            map[string]*node  // by address
	members          []Member          // the latest member list; nil until one is received
	leader           string            // the name of the last known leader
	seeds            []string          // Addrs, resolved
	seedHosts        map[string]string // by seed: the host name that it was resolved from
	membersRefreshed time.Time         // when the last refresh of members finished
	noMemberList     bool              // the store is a plain Redis, or this password may not run PINGD
	refreshing       bool              // a refresh of members is running
	closed           bool
	failingSince     time.Time // the first failure since the last reply; zero if there was none
	outageLogged     bool      // the current series of failures has been logged
	everReplied      bool      // some node has accepted the secret and replied to a command
}

// ErrClosed is returned by every method after Close.
var ErrClosed = errors.New("store client is closed")

// New returns a client that connects when it is first used. It fails if cfg has no
// address, or one without a port.
func New(cfg Config) (*Client, error) {
	if len(cfg.Addrs) == 0 {
		return nil, errors.New("store client: no address given\nhint: --join=127.0.0.1:6379")
	}
	for _, addr := range cfg.Addrs {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return nil, fmt.Errorf("store client: address %q is not host:port: %w\nhint: --join=%s:6379",
				addr, err, strings.Trim(addr, ":"))
		}
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.LookupHost == nil {
		cfg.LookupHost = net.DefaultResolver.LookupHost
	}
	if cfg.dialTCP == nil {
		cfg.dialTCP = socket.Redial(new(net.Dialer).DialContext)
	}
	if cfg.TryTimeout <= 0 {
		cfg.TryTimeout = DefaultTryTimeout
	}
	if cfg.Resync <= 0 {
		cfg.Resync = 10 * time.Second
	}
	background, stopBackground := context.WithCancel(context.Background())
	return &Client{
		background: background, stopBackground: stopBackground,
		cfg:   cfg,
		log:   cfg.Logger.With("component", "store-client"),
		nodes: make(map[string]*node),
	}, nil
}

// spawn runs f on a new goroutine, with a context that Close cancels. It returns false, without
// running f, if the client is closed.
func (c *Client) spawn(f func(context.Context)) bool {
	c.spawnMu.Lock()
	defer c.spawnMu.Unlock()
	if c.background.Err() != nil {
		return false
	}
	c.wg.Go(func() { f(c.background) })
	return true
}

// Close closes all connections and makes calls in progress fail. Cancel the contexts of Watch and
// Lease before calling Close.
func (c *Client) Close() error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil
	}
	c.closed = true
	nodes := c.nodes
	c.nodes = map[string]*node{}
	c.mu.Unlock()

	c.spawnMu.Lock()
	c.stopBackground()
	c.spawnMu.Unlock()
	c.wg.Wait()
	for _, n := range nodes {
		n.pool.close()
	}
	return nil
}
