package exchange

import (
	"log/slog"
	"math"
	"net/netip"
	"time"

	"pingd/proxy/compress"
	"pingd/proxy/http1"
)

// Timeouts limit every wait of the proxy. A zero field takes its default, so no wait is unlimited
// by accident.
type Timeouts struct {
	// Connect limits one attempt to connect to a backend (default 5s; HAProxy's "timeout connect").
	Connect time.Duration
	// Headers limits the time from the first byte of a request to the end of its headers (default
	// 10s; HAProxy's "timeout http-request"). A slower client gets 408.
	Headers time.Duration
	// Body limits how long a client may pause while it sends a request body, and how long a write
	// to either side may make no progress (default 30s; HAProxy's "timeout client").
	Body time.Duration
	// Response limits how long a backend may take to begin its response once it has the complete
	// request (default 30s). After that the client gets 504.
	Response time.Duration
	// Silence limits how long a backend may pause in the middle of a response (default 1h, Forever
	// for no limit; nginx's "proxy_read_timeout"). It does not apply to event streams.
	Silence time.Duration
	// KeepAlive is how long a client may keep a connection without a request
	// (default 60s; HAProxy "timeout http-keep-alive").
	KeepAlive time.Duration
	// Tunnel limits how long a connection in TCP mode may be silent in both directions (default 1h;
	// HAProxy's "timeout tunnel"). It does not apply to upgraded HTTP connections.
	Tunnel time.Duration
	// Grace is how long requests in flight may continue once the proxy shuts down
	// (default 30s; HAProxy "hard-stop-after").
	Grace time.Duration
}

// Forever is a timeout that never expires in practice. A wait with this timeout still ends when the
// peer closes its connection, or when TCP keepalive finds that the peer has gone.
const Forever = 100 * 365 * 24 * time.Hour

// WithDefaults returns t with its zero fields filled in.
func (t Timeouts) WithDefaults() Timeouts {
	set := func(d *time.Duration, def time.Duration) {
		if *d <= 0 {
			*d = def
		}
	}
	set(&t.Connect, 5*time.Second)
	set(&t.Headers, 10*time.Second)
	set(&t.Body, 30*time.Second)
	set(&t.Response, 30*time.Second)
	set(&t.Silence, time.Hour)
	set(&t.KeepAlive, 60*time.Second)
	set(&t.Tunnel, time.Hour)
	set(&t.Grace, 30*time.Second)
	return t
}

// RetryPause returns how long to wait before retrying on the backend that has just failed, which is
// probably stopping or starting. jitter must return a random number below its argument.
func (t *Timeouts) RetryPause(jitter func(int64) int64) time.Duration {
	d := min(t.Connect, 250*time.Millisecond)
	return d/2 + time.Duration(jitter(int64(d/2)+1))
}

// ShutdownIdleGrace is how long idle clients may still send a request after the proxy begins to
// shut down. The request may already be on its way, and would otherwise hit a closed connection.
const ShutdownIdleGrace = 500 * time.Millisecond

// Config is the configuration of both engines. Router is required.
type Config struct {
	// Router decides where requests go.
	Router Router
	// Limits restricts the size of request headers (zero: the defaults of package http1).
	Limits http1.Limits
	// Timeouts limit every wait.
	Timeouts Timeouts
	// Gate limits the number of concurrent requests (nil: 10,000). Further connections wait to be
	// accepted, as with HAProxy's global "maxconn".
	Gate *Gate
	// HTTP2 is a second limit for HTTP/2 and HTTP/3 connections and their additional concurrent
	// requests, which need much more memory than HTTP/1 connections (nil: only Gate applies).
	HTTP2 *Gate
	// Queue is how long an additional concurrent request on an HTTP/2 or HTTP/3 connection waits
	// for a slot of the Gate (default 5s). After that the client gets 503.
	Queue time.Duration
	// Retry limits the retries of each request.
	Retry RetryPolicy
	// Budget limits the retries of all requests together (nil: no limit).
	Budget *RetryBudget
	// Trusted lists the networks of proxies whose Forwarded and X-Forwarded-* headers are kept.
	// These headers are removed from the requests of all other clients.
	Trusted []netip.Prefix
	// NoRequestID disables request IDs. Otherwise each request and its response carry
	// one in X-Request-Id: the ID that a trusted proxy sent, or a new one.
	NoRequestID bool
	// ProxyProtocolFrom lists the networks of proxies whose connections begin with a PROXY protocol
	// header.
	ProxyProtocolFrom []netip.Prefix
	// Via is the name in the Via header that is sent to backends (empty: no such header).
	Via string
	// Pages replaces the bodies of the proxy's own responses (nil: the default texts).
	Pages *Pages
	// Compress compresses responses (nil: none). Setting it disables the event loops.
	Compress *compress.Compressor
	// Record is called for each request that has ended, unless it is nil. It is called concurrently
	// and must not block.
	Record func(*Record)
	// Logger receives errors of the proxy itself (nil: they are discarded).
	Logger *slog.Logger
}

// WithDefaults returns c with its zero fields filled in.
func (c Config) WithDefaults() Config {
	c.Timeouts = c.Timeouts.WithDefaults()
	if c.Gate == nil {
		c.Gate = NewGate(10_000)
	}
	if c.HTTP2 == nil {
		c.HTTP2 = NewGate(math.MaxInt)
	}
	if c.Queue <= 0 {
		c.Queue = 5 * time.Second
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// ExpectsProxyHeader reports whether a connection from addr begins with a PROXY protocol header.
func (c *Config) ExpectsProxyHeader(addr netip.Addr) bool {
	for _, p := range c.ProxyProtocolFrom {
		if p.Contains(addr) {
			return true
		}
	}
	return false
}

// Trusts reports whether addr belongs to a trusted proxy.
func (c *Config) Trusts(addr netip.Addr) bool {
	for _, p := range c.Trusted {
		if p.Contains(addr) {
			return true
		}
	}
	return false
}
