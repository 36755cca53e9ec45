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

// DefaultTryTimeout is Config.TryTimeout when that is zero.
const DefaultTryTimeout = 300 * time.Millisecond

// Config configures a Client.
type Config struct {
	// Addrs are the Redis addresses (host:port) to start from; at least one. A
	// host name stands for every address it resolves to, looked up again
	// whenever the members are learned. The client learns all members from any
	// of them, so the loss of every seed does no harm later.
	Addrs []string

	// Secrets are passwords (Redis command AUTH), of which the store accepts at least one;
	// none = the store has no password.
	Secrets []string

	// Dial opens a connection to addr (host:port). name is the host name in Addrs that
	// addr was resolved from, which a TLS certificate has to contain. If the connection
	// has a method NetConn, as tls.Conn has, that returns the one below it. nil = TCP.
	Dial func(ctx context.Context, addr, name string) (net.Conn, error)

	// LookupHost returns the IP addresses of a host name in Addrs. nil = the system's resolver.
	LookupHost func(ctx context.Context, host string) ([]string, error)

	// Logger logs changes of state; nil = discard.
	Logger *slog.Logger

	// TryTimeout is how long a node may take for a reply before it counts as failed (default 300 ms).
	// The next node gets the command after a third of it. A late reply still counts: see call.
	TryTimeout time.Duration

	// Resync is how often Watch reads the full list without an event (default
	// 10 s). It bounds how long a lost event can go unnoticed.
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

	// Work in the background, see spawn. Close ends it.
	background     context.Context
	stopBackground context.CancelFunc
	spawning       sync.Mutex // orders spawn and Close; no other lock is taken while it is held
	wg             sync.WaitGroup

	latency atomic.Int64 // moving average of successful attempts, in nanoseconds

	mu         sync.Mutex
	nodes      map[string]*node  // by address
	members    []Member          // the latest list, nil before the first
	leader     string            // name of the latest leader
	seeds      []string          // Addrs, resolved
	names      map[string]string // by seed: the host name that it was resolved from
	learned    time.Time         // end of the latest update of members
	plain      bool              // the server is a Redis, or has no PINGD for this password
	learning   bool              // an update of members is running
	closed     bool
	silentFrom time.Time // since when no call got an answer; zero = the last one did
	unreached  bool      // that is logged
	everWorked bool      // a node has accepted the secret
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

// spawn runs f in the background, with a context that Close ends. It returns false if the client is closed.
func (c *Client) spawn(f func(context.Context)) bool {
	c.spawning.Lock()
	defer c.spawning.Unlock()
	if c.background.Err() != nil {
		return false
	}
	c.wg.Go(func() { f(c.background) })
	return true
}

// Close closes all connections. Calls in progress fail. Watch and Lease end with their
// context only: cancel it first.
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

	c.spawning.Lock()
	c.stopBackground()
	c.spawning.Unlock()
	c.wg.Wait()
	for _, n := range nodes {
		n.pool.close()
	}
	return nil
}
