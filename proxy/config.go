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

// Checks holds the intervals and thresholds of health checks.
type Checks = health.Config

// Timeouts holds the timeouts of connections and requests.
type Timeouts = exchange.Timeouts

// Limits restricts the size of the request line and headers.
type Limits = http1.Limits

// Compression configures the compression of responses.
type Compression = compress.Options

// Rate is a rate limit.
type Rate = ratelimit.Rate

// ParseRate parses "100/s", "6000/m" or "5/h", optionally followed by " burst=N".
func ParseRate(text string) (Rate, error) {
	return ratelimit.ParseRate(text)
}

// Config configures a Proxy. Source is required, and so is either Listeners or Addr. Other fields
// may be zero, which selects their default or turns their feature off.
type Config struct {
	// Listeners accept HTTP clients. New takes ownership of them.
	Listeners []Listener
	// Addr is an additional host:port to listen on. Port 0 selects a free port.
	Addr string
	// TLS configures the listeners with TLS.
	TLS *TLS
	// TCP are the listeners of the TCP proxy.
	TCP []TCP
	// Direct are the ports with direct server return.
	Direct []Direct
	// Announced lists the networks of load balancers in front of this proxy whose connections begin
	// with a PROXY protocol header, which announces the client's address.
	Announced []netip.Prefix
	// ReadyWithoutServers makes Ready succeed even if no backend is up. It is for a process that
	// also runs other roles, such as the store, whose clients must not be turned away because of
	// the proxy's backends.
	ReadyWithoutServers bool
	// Source lists the default backends, used when no route matches.
	Source Source
	// Lookup resolves the host name of a backend. The default is the system's resolver. A name with
	// several addresses becomes several backends.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// Dial, if not nil, replaces the operating system's network for connections to backends and
	// auth servers. It disables the event loops, which open their own sockets.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// ServiceName, Balance and Cookie configure the default service; see Service.
	ServiceName string
	Balance     Balance
	Cookie      string
	// Routes map hosts and paths to services.
	Routes []Route
	// Errors is a directory of error pages such as 503.html and 5xx.html, or a single page for all
	// failures. Without it, the proxy's own error responses are a line of text.
	Errors string
	// SlowStart is the time over which the weight of a backend that has come up rises to its full
	// value.
	SlowStart time.Duration
	// RateLimit limits the request rate of each client.
	RateLimit Rate
	// RedirectPort, if not 0, is the HTTPS port to which requests without TLS are redirected.
	RedirectPort int
	// ACME obtains certificates from a CA and keeps them in Store. It requires TLS and Store.
	ACME *ACME
	// Name is the unique name of this proxy among those that share a store.
	Name string
	// Store lets the proxies of a cluster share health check results, operators' overrides, request
	// counts and TLS ticket keys; see package peers. Without it, this proxy decides alone.
	Store Store
	// Secrets provide the keys for sticky cookies and for encrypting private keys in Store. Without
	// a secret, no private key is written to Store.
	Secrets tlscert.Secrets
	// NoRequestID disables X-Request-Id.
	NoRequestID bool

	// Checks configures health checks. Defaults: interval 2s, rise 2, fall 5, timeout = interval,
	// fast interval 500ms, down interval = interval, 3 refused connections.
	Checks Checks
	// Timeouts has these defaults: connect 5s, request headers 10s, body 30s, response 30s, silence
	// 1h, keep-alive 60s, tunnel 1h, grace 30s.
	Timeouts Timeouts
	// Limits has these defaults: 32 KiB of headers, 200 header lines, a target of 16 KiB.
	Limits Limits
	// MaxConn limits concurrent requests (default 10,000). A client connection counts as one even
	// while it is idle, and an HTTP/2 connection counts once for each of its requests. Further
	// connections wait to be accepted, and further requests wait for up to Queue.
	MaxConn int
	// Files is the number of file descriptors available for client and backend connections. The
	// default is the limit on open files, less a reserve for the rest of the process. MaxConn is
	// reduced to fit.
	Files int
	// Settle is how long Run may delay serving until all backends are known and have been checked
	// once. It is useful while another process still serves the listener, or while clients can wait
	// in the listener's backlog. With the default of 0, each early request waits instead, for up to
	// a second.
	Settle time.Duration
	// AwaitsBackends reports whether backends are about to be registered. If it is not nil, Settle
	// waits until it returns false, and then does not wait for services that are still empty.
	AwaitsBackends func() bool
	// Memory is the number of bytes that the process may use, or 0 for no limit. With little
	// memory, MaxConn is reduced, and more clients are offered only HTTP/1.1.
	Memory int64
	// Loops is the number of event loops on systems that support them. The default is one per CPU.
	// A negative number disables them, so that every connection gets a goroutine.
	Loops int
	// Queue is how long a request waits when all suitable backends have reached their maxconn
	// (default 5s). After that time, the request gets status 503.
	Queue time.Duration
	// Hold is how long requests wait for a backend to return, counted from when the last backend of
	// the service went down. With the default of 0, they get status 503 at once.
	Hold time.Duration
	// LostTimeout is how long a backend may fail to respond at the TCP level before its connections
	// are reset. 0 means no limit. It has no effect if Dial is set.
	LostTimeout time.Duration
	// OwnerPort returns a port of the pingd process that registered a backend, or 0 if there is
	// none. If that process is frozen, the backend is treated as unresponsive. OwnerPort may be
	// nil.
	OwnerPort func(*Backend) uint16
	// Retries is the number of times that a request is retried after a failed connection attempt
	// (default 2, negative for none). A request that a backend may have received is resent only
	// once, and only if its method is idempotent.
	Retries int
	// RetryPercent limits retries to this percentage of requests (default 20, negative for none),
	// plus 10 per second.
	RetryPercent int
	// Trusted lists the networks of proxies in front of this proxy whose X-Forwarded-* and
	// Forwarded headers are believed.
	Trusted []netip.Prefix
	// Compress enables the compression of responses. It disables the event loops, because
	// compression would stall them.
	Compress *Compression
	// NoVia omits the Via header that RFC 9110 section 7.6.3 requires in forwarded requests. Some
	// backends do not compress responses to requests that have it.
	NoVia bool

	// AccessLog receives a line for each request, in batches. The Proxy does not close it.
	AccessLog io.Writer
	// AccessLogJSON selects JSON instead of the HAProxy-like text format.
	AccessLogJSON bool
	// Logger receives state changes and errors.
	Logger *slog.Logger
	// Metrics is where the pingd_proxy_* metrics are registered.
	Metrics prometheus.Registerer
}

// withDefaults validates c and fills in its zero fields.
func (c Config) withDefaults() (Config, error) {
	var errs []error
	addError := func(format string, a ...any) { errs = append(errs, fmt.Errorf(format, a...)) }
	if c.Source == nil {
		addError("proxy: no source of backends\nhint: --backend=127.0.0.1:8000")
	}
	if len(c.Listeners) == 0 && c.Addr == "" {
		addError("proxy: no address to listen on\nhint: --proxy-addr=:8080")
	}
	for _, r := range c.Routes {
		if (r.Service.Source == nil) != (r.Service.Name == "") {
			addError("proxy: route %s: %w", r.Pattern, errIncompleteService)
		}
	}
	for _, t := range c.TCP {
		if t.Service.Source == nil || t.Service.Name == "" {
			addError("proxy: TCP listener %s: %w", t.Addr, errIncompleteService)
		}
	}
	if c.Store != nil && c.Name == "" {
		addError("proxy: each proxy that shares a store needs a name\nhint: --name=p1")
	}
	if c.ACME != nil && (c.Store == nil || c.TLS == nil) {
		addError("proxy: ACME needs a TLS listener and a store for the certificates")
	}
	for name, d := range map[string]time.Duration{
		"check interval": c.Checks.Interval, "check timeout": c.Checks.Timeout, "connect timeout": c.Timeouts.Connect,
		"header timeout": c.Timeouts.Headers, "body timeout": c.Timeouts.Body, "response timeout": c.Timeouts.Response, "silence timeout": c.Timeouts.Silence,
		"keep-alive timeout": c.Timeouts.KeepAlive, "tunnel timeout": c.Timeouts.Tunnel, "grace": c.Timeouts.Grace, "queue timeout": c.Queue,
	} {
		if d < 0 {
			addError("proxy: %s %s is negative\nhint: leave it out for the default", name, d)
		}
	}
	if c.Limits.HeaderBytes > 1<<16-1 {
		addError("proxy: header size limit %d exceeds 65535", c.Limits.HeaderBytes)
	}
	if c.MaxConn < 0 {
		addError("proxy: maxconn %d is negative\nhint: --proxy-maxconn=10000", c.MaxConn)
	}
	// Each listener reserves a connection slot for its next client. The first HTTP listener must be
	// left at least one.
	otherListeners := len(c.TCP) + max(0, len(c.Listeners)-1)
	if c.TLS != nil && c.TLS.Addr != "" {
		otherListeners++
	}
	for _, l := range c.Listeners {
		if l.TLS && c.TLS == nil {
			addError("proxy: listener %s has no certificates\nhint: --proxy-cert=/etc/ssl/shop.pem", l.Addr())
		}
	}
	if c.MaxConn > 0 && c.MaxConn <= otherListeners {
		addError("proxy: maxconn %d leaves no connection for plain HTTP, because %d other listeners reserve one each\nhint: --proxy-maxconn=10000", c.MaxConn, otherListeners)
	}
	return c.fillDefaults(), errors.Join(errs...)
}

// fillDefaults returns c with defaults in place of its zero fields.
func (c Config) fillDefaults() Config {
	if c.ServiceName == "" {
		c.ServiceName = defaultServiceName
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
		c.Files = availableFiles()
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
