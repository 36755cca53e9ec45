package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/proxy/compress"
	"pingd/proxy/exchange"
	"pingd/proxy/health"
	"pingd/proxy/http1"
	"pingd/proxy/ratelimit"
	"pingd/proxy/tlscert"
)

// Checks holds the intervals and thresholds of health checks; see its fields.
type Checks = health.Config

// Timeouts holds all time limits; see its fields.
type Timeouts = exchange.Timeouts

// Limits bounds request heads; see its fields.
type Limits = http1.Limits

// Compression configures compression; see its fields.
type Compression = compress.Options

// Rate is a rate limit; see its fields.
type Rate = ratelimit.Rate

// ParseRate parses "100/s", "6000/m" or "5/h", optionally followed by " burst=N".
func ParseRate(text string) (Rate, error) {
	return ratelimit.ParseRate(text)
}

// Config configures a Proxy. Source and one of Listeners and Addr are required; zero fields
// take their defaults.
type Config struct {
	// Listeners accept HTTP clients. New takes ownership.
	Listeners []Listener
	// Addr is a further host:port to listen on (empty: none); port 0 means any free port.
	Addr string
	// TLS is for the listeners with TLS (nil: there are none).
	TLS *TLS
	// TCP are the listeners of the TCP proxy.
	TCP []TCP
	// Direct are the ports with direct return.
	Direct []Direct
	// Announced are the networks of proxies that send a PROXY protocol header.
	Announced []netip.Prefix
	// ReadyWithoutServers is for a process that others need, too, such as the clients of its store:
	// they would be sent away with the visitors.
	ReadyWithoutServers bool
	// Source lists the default backends, used when no route matches.
	Source Source
	// Lookup returns the addresses of a host name (nil: the system's resolver). A name with
	// several is several servers.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// Dial connects to backends and auth servers (nil: the operating system's network). It
	// disables the event loops, which open their own sockets.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// ServiceName, Balance and Cookie configure the default service; see Service.
	ServiceName string
	Balance     Balance
	Cookie      string
	// Routes map hosts and paths to services.
	Routes []Route
	// Errors is a directory of pages for the proxy's own answers, such as 503.html and 5xx.html, or a
	// page for all failures (empty: a line of text).
	Errors string
	// SlowStart is the time in which a server that came up reaches its full weight (default
	// 0).
	SlowStart time.Duration
	// RateLimit is the rate limit for each client (zero: none).
	RateLimit Rate
	// RedirectPort redirects requests without TLS to https on that port (0: they are
	// served).
	RedirectPort int
	// ACME obtains certificates from an authority and keeps them in Store (nil: none). It
	// needs TLS and Store.
	ACME *ACME
	// Name is the unique name of this proxy among those that share a store.
	Name string
	// Store is shared by the proxies of a cluster, for check results, operators' overrides,
	// request counts and TLS ticket keys (nil: this proxy decides alone).
	Store Store
	// Secrets are those from which marks in cookies and the encryption of private keys in Store
	// are derived. Without any no private key is put there.
	Secrets tlscert.Secrets
	// NoRequestID disables X-Request-Id.
	NoRequestID bool

	// Checks: interval 2s, rise 2, fall 5, timeout = interval, fast interval
	// 500ms, down interval = interval, 3 refused connections.
	Checks Checks
	// Timeouts: connect 5s, head 10s, body 30s, response 30s, silence 1h, keep-alive 60s,
	// tunnel 1h, grace 30s.
	Timeouts Timeouts
	// Limits: head 32 KiB, 200 lines, target 16 KiB.
	Limits Limits
	// MaxConn is the number of requests at once (default 10,000). A client connection counts
	// as one, also without a request; one of HTTP/2 as many as it has. More connections wait
	// to be accepted, more requests for Queue.
	MaxConn int
	// Files is the number of descriptors for connections of clients and to servers (default:
	// the limit of open files, less some for the rest of the process). MaxConn is reduced to
	// what they allow.
	Files int
	// Settle is how long Run may wait before it serves, until all servers are known and
	// checked once (default 0: each request waits instead, for up to a second). It is for a
	// listener that another process serves meanwhile, or on which clients are queued.
	Settle time.Duration
	// AwaitsBackends reports whether backends are about to be registered. If it is set, Settle does not
	// wait for services that are empty once it returns false.
	AwaitsBackends func() bool
	// Memory is how many bytes the process may use (default: enough for everything). With little,
	// fewer clients get HTTP/2, and the others HTTP/1.1.
	Memory int64
	// Loops is the number of event loops for HTTP/1.x, each on its own thread, on systems
	// that support them (default one per processor, negative none: each client then has a
	// goroutine).
	Loops int
	// Queue is how long a request waits for a free slot when all suitable servers have
	// maxconn requests (default 5s). Then it gets 503.
	Queue time.Duration
	// Hold is how long after the last server of a service went down requests wait for one to
	// come back (default 0: they get 503 at once).
	Hold time.Duration
	// LostTimeout is how long a backend may be silent at the level of TCP before its connections are
	// reset (default 0: no limit). It has no effect with Dial.
	LostTimeout time.Duration
	// OwnerPort returns a port of the pingd process that has registered a backend, or 0 (nil: always
	// 0). A backend whose process is frozen is treated like a silent one.
	OwnerPort func(*Backend) uint16
	// Retries is the number of failed connections after which a request fails (default 2,
	// negative none). A request that a server may have received is sent again once, and
	// only if its method is idempotent.
	Retries int
	// RetryPercent is the share of requests that may be retried (default 20, negative
	// none), in addition to 10 a second.
	RetryPercent int
	// Trusted are the networks of proxies whose X-Forwarded-* and Forwarded fields are
	// used; those of other clients are not.
	Trusted []netip.Prefix
	// Compress compresses responses for clients that accept it (nil: off). It disables the
	// event loops, which it would block.
	Compress *Compression
	// NoVia omits the Via field that RFC 9110 section 7.6.3 demands in requests: some
	// servers do not compress for a request that has one.
	NoVia bool

	// AccessLog receives a line for each request, in batches (nil: none). It is not closed.
	AccessLog io.Writer
	// AccessLogJSON writes JSON instead of lines like HAProxy's.
	AccessLogJSON bool
	// Logger receives changes of state and errors (nil: none).
	Logger *slog.Logger
	// Metrics registers the pingd_proxy_ metrics (nil: none).
	Metrics prometheus.Registerer
}

// withDefaults validates c and fills in its zero fields.
func (c Config) withDefaults() (Config, error) {
	var errs []error
	wrong := func(format string, a ...any) { errs = append(errs, fmt.Errorf(format, a...)) }
	if c.Source == nil {
		wrong("proxy: no source of backends\nhint: --backend=127.0.0.1:8000")
	}
	if len(c.Listeners) == 0 && c.Addr == "" {
		wrong("proxy: no address to listen on\nhint: --proxy-addr=:8080")
	}
	for _, r := range c.Routes {
		if (r.Service.Source == nil) != (r.Service.Name == "") {
			wrong("proxy: route %s: %w or no name", r.Pattern, errNoSource)
		}
	}
	for _, t := range c.TCP {
		if t.Service.Source == nil || t.Service.Name == "" {
			wrong("proxy: TCP listener %s: %w or no name", t.Addr, errNoSource)
		}
	}
	if c.Store != nil && c.Name == "" {
		wrong("proxy: proxies that share a store need a name each\nhint: --name=p1")
	}
	if c.ACME != nil && (c.Store == nil || c.TLS == nil) {
		wrong("proxy: certificates of an authority need a store to keep them in and a TLS listener")
	}
	for name, d := range map[string]time.Duration{
		"check interval": c.Checks.Interval, "check timeout": c.Checks.Timeout, "connect timeout": c.Timeouts.Connect,
		"head timeout": c.Timeouts.Head, "body timeout": c.Timeouts.Body, "response timeout": c.Timeouts.Response, "silence timeout": c.Timeouts.Silence,
		"keep-alive timeout": c.Timeouts.KeepAlive, "tunnel timeout": c.Timeouts.Tunnel, "grace": c.Timeouts.Grace, "queue timeout": c.Queue,
	} {
		if d < 0 {
			wrong("proxy: %s %s is negative\nhint: leave it out for the default", name, d)
		}
	}
	if c.Limits.Head > 1<<16-1 {
		wrong("proxy: head limit %d is over 65535", c.Limits.Head)
	}
	if c.MaxConn < 0 {
		wrong("proxy: maxconn %d is negative\nhint: --proxy-maxconn=10000", c.MaxConn)
	}
	// Each other listener reserves a connection for the next client.
	others := len(c.TCP) + max(0, len(c.Listeners)-1)
	if c.TLS != nil && c.TLS.Addr != "" {
		others++
	}
	for _, l := range c.Listeners {
		if l.TLS && c.TLS == nil {
			wrong("proxy: listener %s has no certificates\nhint: --proxy-cert=/etc/ssl/shop.pem", l.Addr())
		}
	}
	if c.MaxConn > 0 && c.MaxConn <= others {
		wrong("proxy: maxconn %d leaves nothing to plain HTTP beside %d other listeners\nhint: --proxy-maxconn=10000", c.MaxConn, others)
	}
	return c.filled(), errors.Join(errs...)
}

// filled returns c with its zero fields filled in.
func (c Config) filled() Config {
	if c.ServiceName == "" {
		c.ServiceName = defaultService
	}
	if c.Lookup == nil {
		c.Lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	if c.MaxConn == 0 {
		c.MaxConn = 10_000
	}
	if c.Files <= 0 {
		c.Files = openFiles()
	}
	if c.Loops == 0 {
		c.Loops = runtime.GOMAXPROCS(0)
	}
	if c.Compress != nil || c.Dial != nil {
		c.Loops = -1
	}
	if c.Retries == 0 {
		c.Retries = 2
	}
	if c.RetryPercent == 0 {
		c.RetryPercent = 20
	}
	c.Retries, c.RetryPercent = max(c.Retries, 0), max(c.RetryPercent, 0)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}
