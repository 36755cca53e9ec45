package config

import (
	"cmp"
	"errors"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/proxy/compress"
	"pingd/proxy/ratelimit"
	"pingd/proxy/router"
	"pingd/proxy/sticky"
	"pingd/proxy/upstream"
)

// ProxyOptions holds the settings of the proxy role.
type ProxyOptions struct {
	ProxyAddr          []string `default:":8080" placeholder:"[HOST]:PORT,..." roles:"proxy" help:"Addresses for HTTP clients: \"[HOST]:PORT [name=NAME] [proxy-protocol=NETWORK]\", or unix:FILE. A route can be limited to one listener with if-listener=NAME or PORT."`
	ProxyTLSAddr       []string `name:"proxy-tls-addr" default:":8443" placeholder:"[HOST]:PORT,..." roles:"proxy" help:"Addresses for HTTPS clients (HTTP/2 or HTTP/1), written like --proxy-addr; requires --proxy-cert or --proxy-acme."`
	ProxyHTTP3         string   `name:"proxy-http3" default:"off" placeholder:"off|on|PORT" roles:"proxy" complete:"off,on" help:"Also serve HTTP/3 on the UDP ports of --proxy-tls-addr: on, or the public port to advertise to clients."`
	ProxyCert          []string `placeholder:"FILE,..." roles:"proxy" help:"Certificates with their keys: PEM files or directories, reloaded when they change; use \"FILE key=FILE\" for a separate key. Host names are read from each certificate. The value self-signed generates a certificate for localhost, tests, or use behind a proxy that does not verify it."`
	ProxyACME          []string `name:"proxy-acme" placeholder:"HOST,..." roles:"proxy" help:"Host names for which to obtain and renew certificates by ACME. The CA must be able to reach port 80 or 443. All proxies share the certificates through the store. Using this flag accepts the CA's terms of service."`
	ProxyACMEEmail     string   `name:"proxy-acme-email" placeholder:"ADDRESS" roles:"proxy" help:"Contact email address for the ACME CA."`
	ProxyACMEDirectory string   `name:"proxy-acme-directory" default:"https://acme-v02.api.letsencrypt.org/directory" placeholder:"URL" roles:"proxy" help:"Directory URL of the ACME CA (RFC 8555)."`
	ProxyACMEEAB       string   `name:"proxy-acme-eab" placeholder:"FILE" roles:"proxy" help:"File with the key ID and HMAC key for external account binding, which some CAs (ZeroSSL, Google) issue for your account."`
	ProxyACMEChallenge string   `name:"proxy-acme-challenge" default:"any" placeholder:"KIND" roles:"proxy" complete:"any,http-01,tls-alpn-01" help:"How the CA verifies a host name: http-01 (port 80), tls-alpn-01 (port 443), or any, which tries both in turn."`
	RedirectHTTPS      int      `name:"redirect-https" default:"0" example:"443" placeholder:"PORT" roles:"proxy" help:"Redirect plain HTTP to HTTPS on this port, usually 443; 0 disables the redirect."`
	ProxyProtocol      []string `placeholder:"CIDR,..." roles:"proxy" help:"Networks of proxies whose connections begin with a PROXY protocol header, version 1 or 2."`
	Backend            []string `sep:"none" placeholder:"HOST:PORT" roles:"proxy" help:"A static backend, repeatable: \"host:port [weight=N] [check=/path]\". Use https://host:port for TLS and unix:FILE for a Unix socket."`
	Route              []string `sep:"none" placeholder:"ROUTE" roles:"proxy" help:"Send a host and path to their own backends, repeatable: \"shop.example.org/cart=/app/cart/ [balance=HOW] [sticky=COOKIE] [RULE ...]\" for the backends that register under /app/cart/, or \"/=host:port,...\". docs/proxy.md describes the rules for paths, headers, passwords, limits and more. *.example.org matches all subdomains, and a route without a host matches any host. Requests that match no route go to --backend and --prefix."`
	ProxyTCP           []string `name:"proxy-tcp" sep:"none" placeholder:"LISTENER" roles:"proxy" help:"Forward the TCP connections of a port, repeatable: \":5432=/db/servers/ [balance=HOW]\", or \":5432=host:port,...\". On a virtual address, return=direct lets the backends reply directly to the clients."`
	ErrorPages         string   `placeholder:"PATH" roles:"proxy" complete:"file" help:"Custom error pages: a directory with 503.html, 4xx.html, maintenance.html ..., or one page for all errors."`
	Balance            string   `default:"roundrobin" placeholder:"HOW" roles:"proxy" complete:"balance" help:"Load balancing algorithm: ${balance}."`
	Sticky             string   `placeholder:"COOKIE" roles:"proxy" help:"Name of a cookie that keeps each client on the backend that served its first request."`
	RateLimit          string   `placeholder:"RATE" roles:"proxy" help:"Request rate allowed per client address, across all proxies: \"100/s [burst=200]\", 6000/m, 5/h."`
	ProxyCompress      string   `default:"off" placeholder:"HOW" roles:"proxy" complete:"off,gzip,br gzip,zstd gzip" help:"Compress responses for clients that accept it: \"[br] [zstd] [gzip] [min=1024] [types=text/*,application/json] [level=5] [streams=256]\", or off. Compression disables the event loops."`
	ProxyTrusted       []string `placeholder:"CIDR,..." roles:"proxy" help:"Networks of proxies in front of this proxy whose X-Forwarded-* and X-Request-Id headers are trusted."`

	ProxyRegisteredFiles []string `placeholder:"FILE,..." roles:"proxy" complete:"file" help:"Files that backends registered in the store may name in tls-ca, tls-cert and tls-key. Any application that can register a backend can use these files."`

	ProxyMaxconn int           `default:"10000" placeholder:"N" roles:"proxy" help:"Maximum number of concurrent requests, across all listeners and protocols."`
	ProxyLoops   int           `default:"0" placeholder:"N" roles:"proxy" help:"Number of HTTP/1 event loops, each with its own thread; 0 chooses by CPU count and roles; -1 uses a goroutine per client instead."`
	ProxyRetries int           `default:"2" placeholder:"N" roles:"proxy" help:"Number of other backends to try when a backend cannot be reached."`
	ProxyGrace   time.Duration `default:"30s" placeholder:"TIME" roles:"proxy" help:"How long requests in progress may take to finish when the process stops."`

	ProxyHandover string `placeholder:"FILE" roles:"proxy" help:"Unix socket for a hot restart, which loses no connections: a new process with the same flags takes over the listeners, and the old process stops. Requires proxy to be the only role."`

	CheckInterval     time.Duration `default:"2s" placeholder:"TIME" roles:"proxy" help:"Interval between health checks of a backend."`
	CheckFastInterval time.Duration `default:"500ms" placeholder:"TIME" roles:"proxy" help:"Health check interval while a backend's state is about to change."`
	CheckDownInterval time.Duration `default:"0s" placeholder:"TIME" roles:"proxy" help:"Health check interval while a backend is down; 0s means --check-interval."`
	CheckRise         int           `default:"2" placeholder:"N" roles:"proxy" help:"Consecutive successful checks after which a backend is up."`
	CheckFall         int           `default:"5" placeholder:"N" roles:"proxy" help:"Consecutive failed checks after which a backend is down."`
	CheckTimeout      time.Duration `default:"2s" placeholder:"TIME" roles:"proxy" help:"Timeout for a health check; at most --check-interval."`
	Slowstart         time.Duration `default:"0s" placeholder:"TIME" roles:"proxy" help:"Time over which a backend that has come up ramps up to its full share of requests."`

	TimeoutConnect  time.Duration `default:"5s" placeholder:"TIME" roles:"proxy" help:"Timeout for connecting to a backend."`
	TimeoutLost     time.Duration `default:"1s" placeholder:"TIME" roles:"proxy" help:"Time without any packet from a backend, despite probes, after which its requests move to another backend or fail; 0s means never. A slow backend is not affected."`
	TimeoutQueue    time.Duration `default:"5s" placeholder:"TIME" roles:"proxy" help:"How long a request waits while every backend is at its maxconn."`
	TimeoutRestart  time.Duration `default:"5s" placeholder:"TIME" roles:"proxy" help:"How long requests wait for a backend to come back after the last backend of a service went down; with 0s they get 503 at once."`
	TimeoutResponse time.Duration `default:"30s" placeholder:"TIME" roles:"proxy" help:"Timeout for a backend to begin its response."`
	TimeoutSilence  time.Duration `default:"1h" placeholder:"TIME" roles:"proxy" help:"How long a backend may be silent in the middle of a response; 0s means no limit. Does not apply to event streams, gRPC or upgraded connections."`
	TimeoutClient   time.Duration `default:"30s" placeholder:"TIME" roles:"proxy" help:"Close a connection when the client neither sends nor reads any part of a body for this long."`

	AccessLog       string `default:"off" placeholder:"FILE" roles:"proxy" complete:"file" help:"Access log: a file, - for standard output, or off."`
	AccessLogFormat string `default:"text" placeholder:"FORMAT" roles:"proxy" complete:"text,json" help:"Format of the access log: text, like HAProxy's, or json."`
	RequestID       bool   `name:"request-id" default:"true" roles:"proxy" help:"Send an ID for each request to the backend and the client in X-Request-Id; =false disables it."`
	ProxyVia        bool   `default:"true" roles:"proxy" help:"Send a Via header to backends; =false disables it, for example because nginx does not compress responses to requests with Via."`
}

// Routes returns the valid values of --route.
func (o *Options) Routes() (specs []router.Spec) {
	for _, text := range o.Route {
		if s, err := router.ParseSpec(text); err == nil {
			specs = append(specs, s)
		}
	}
	return specs
}

// TCPListener is one value of --proxy-tcp.
type TCPListener struct {
	Addr string // as written in the flag
	router.Spec
}

// TCPListeners returns the valid values of --proxy-tcp.
func (o *Options) TCPListeners() (all []TCPListener) {
	named := map[string]string{} // the listen address of each service name
	for _, text := range o.ProxyTCP {
		addr, s, err := router.ParseTCP(text)
		if err != nil {
			continue
		}
		// A listener with static backends (no Prefix) is named after its port, such as "tcp:5432".
		// If another host already uses that name, insert the host: "tcp:10.0.0.1:5432".
		if other, seen := named[s.Name]; seen && other != addr && s.Prefix == "" {
			s.Name = "tcp:" + addr[:strings.LastIndexByte(addr, ':')] + strings.TrimPrefix(s.Name, "tcp")
		}
		named[s.Name] = addr
		all = append(all, TCPListener{Addr: addr, Spec: s})
	}
	return all
}

// ServesTLS reports whether the proxy serves TLS.
func (o *Options) ServesTLS() bool { return o.Starts(Proxy) && len(o.ProxyCert)+len(o.ProxyACME) > 0 }

// ProxyProtocolSources returns the networks of --proxy-protocol.
func (o *Options) ProxyProtocolSources() []netip.Prefix { return parseNetworks(o.ProxyProtocol) }

// TrustedProxies returns the networks of --proxy-trusted.
func (o *Options) TrustedProxies() []netip.Prefix { return parseNetworks(o.ProxyTrusted) }

func parseNetworks(texts []string) (all []netip.Prefix) {
	for _, text := range texts {
		if p, ok := parseNetwork(text); ok {
			all = append(all, p)
		}
	}
	return all
}

// parseNetwork parses a network in CIDR notation, or a single IP address.
func parseNetwork(text string) (netip.Prefix, bool) {
	if a, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen()), true
	}
	p, err := netip.ParsePrefix(text)
	return p.Masked(), err == nil
}

// checkProxy validates all settings of the proxy role. v.invalid records an invalid value, with
// the rule that it breaks and a valid example. v.report records a problem with a free-form hint,
// and v.format writes a setting in the notation of the source that set it. The last arguments of
// checkRange and checkDuration are the lowest value, the highest value and an example.
func (v *validator) checkProxy() {
	o := v.options
	if !o.Starts(Proxy) {
		return
	}
	for _, b := range o.Backend {
		var parseErr *upstream.ParseError
		backend, err := upstream.Parse("", b)
		// For a list such as --backend=a:1,b:2, the hint shows one flag for each backend.
		if all := strings.Split(b, ","); errors.As(err, &parseErr) && len(all) > 1 && !strings.Contains(b, "=") {
			for i := range all {
				all[i] = v.format("backend", all[i])
			}
			v.report(v.format("backend", b), "takes one backend; repeat the flag for each", strings.Join(all, " "))
			continue
		}
		if errors.As(err, &parseErr) {
			v.invalid("backend", b, parseErr.Rule, cmp.Or(parseErr.Instead, "127.0.0.1:8000 weight=1 check=/healthz"))
			continue
		}
		v.checkBackendFiles("backend", b, backend)
	}
	v.checkServices()
	v.checkRegisteredFiles()
	if err := router.CheckPages(o.ErrorPages); err != nil {
		v.invalid("error-pages", o.ErrorPages, err.Error(), "/etc/pingd/errors")
	}
	v.checkNetworks("proxy-trusted", o.ProxyTrusted)
	v.checkNetworks("proxy-protocol", o.ProxyProtocol)
	v.checkProxyTLS()
	v.checkHTTPListeners()
	v.checkHTTP3()
	v.checkHealthChecks()
	v.checkCompression()
	v.checkRange("proxy-maxconn", o.ProxyMaxconn, 1, 10_000_000, "10000")
	v.checkRange("proxy-loops", o.ProxyLoops, -1, 256, "0")
	v.checkRange("proxy-retries", o.ProxyRetries, 0, 100, "2")
	v.checkDuration("proxy-grace", o.ProxyGrace, 0, time.Hour, "30s")
	v.checkDuration("timeout-connect", o.TimeoutConnect, time.Millisecond, time.Hour, "5s")
	if o.TimeoutLost != 0 {
		v.checkDuration("timeout-lost", o.TimeoutLost, 500*time.Millisecond, time.Hour, "1s")
	}
	v.checkDuration("timeout-queue", o.TimeoutQueue, time.Millisecond, time.Hour, "5s")
	v.checkDuration("timeout-restart", o.TimeoutRestart, 0, time.Hour, "5s")
	v.checkDuration("timeout-response", o.TimeoutResponse, time.Millisecond, 24*time.Hour, "30s")
	v.checkDuration("timeout-silence", o.TimeoutSilence, 0, 24*time.Hour, "1h")
	v.checkDuration("timeout-client", o.TimeoutClient, time.Millisecond, 24*time.Hour, "30s")
	if o.ProxyGrace > o.ShutdownTimeout && o.ShutdownTimeout >= time.Second {
		v.report(v.format("proxy-grace", o.ProxyGrace), "is longer than the timeout for the whole stop, --shutdown-timeout="+formatDuration(o.ShutdownTimeout), "--shutdown-timeout="+formatDuration(o.ProxyGrace+10*time.Second))
	}
	if o.ProxyHandover != "" && len(o.StartedRoles()) > 1 {
		v.report(v.format("proxy-handover", o.ProxyHandover), "the other roles of this process cannot run in two processes at once", "use --role=proxy, and run the other roles in a separate process")
	}
	if o.AccessLog == "" {
		v.invalid("access-log", "", "must name a file", "-")
	}
	v.checkOneOf("access-log-format", o.AccessLogFormat, "text", "json")
}

// checkBackendFiles validates the TLS files named in the options of the backends.
func (v *validator) checkBackendFiles(flag, text string, backends ...upstream.Backend) {
	for _, b := range backends {
		if err := b.TLS.Check(); err != nil {
			v.invalid(flag, text, err.Error(), "https://"+b.Addr+" tls-ca=/etc/ssl/certs/ca-certificates.crt")
			return
		}
	}
}

// checkRegisteredFiles checks that the files of --proxy-registered-files are readable.
func (v *validator) checkRegisteredFiles() {
	for _, file := range v.options.ProxyRegisteredFiles {
		if _, err := os.ReadFile(file); err != nil {
			v.invalid("proxy-registered-files", file, err.Error(), "/etc/pingd/backend-ca.crt")
		}
	}
}

// checkNetworks validates a list of networks.
func (v *validator) checkNetworks(flag string, list []string) {
	for _, n := range list {
		if _, ok := parseNetwork(n); !ok {
			v.invalid(flag, strings.Join(list, ","), strconv.Quote(n)+" is neither a network nor an address", "10.0.0.0/8,192.168.1.7")
		}
	}
}

// checkProxyTLS validates the proxy's certificate, ACME and redirect settings.
func (v *validator) checkProxyTLS() {
	o := v.options
	v.checkRange("redirect-https", o.RedirectHTTPS, 0, 65535, "443")
	for _, name := range o.ProxyACME {
		if !isPublicHostName(name) {
			v.invalid("proxy-acme", strings.Join(o.ProxyACME, ","), strconv.Quote(name)+" is not a public host name", "shop.example.org,www.example.org")
		}
	}
	if u, err := url.Parse(o.ProxyACMEDirectory); err != nil || u.Scheme != "https" || u.Host == "" {
		v.invalid("proxy-acme-directory", o.ProxyACMEDirectory, "must be an https URL", "https://acme-v02.api.letsencrypt.org/directory")
	}
	v.checkOneOf("proxy-acme-challenge", o.ProxyACMEChallenge, "any", "http-01", "tls-alpn-01")
	if len(o.ProxyACME) > 0 && !o.Starts(Store) && len(o.Join) == 0 {
		v.report(v.format("proxy-acme", strings.Join(o.ProxyACME, ",")), "needs a store to keep the certificates in", "--join=127.0.0.1:"+DefaultRedisPort)
	}
	if o.ServesTLS() {
		return
	}
	if addr := strings.Join(o.ProxyTLSAddr, ","); addr != defaultOf("proxy-tls-addr") {
		v.report(v.format("proxy-tls-addr", addr), "needs a certificate", "--proxy-cert=/etc/ssl/shop.pem")
	}
	if o.RedirectHTTPS > 0 {
		v.report(v.format("redirect-https", o.RedirectHTTPS), "needs a certificate: this proxy does not serve TLS", "--proxy-cert=/etc/ssl/shop.pem")
	}
}

// isPublicHostName reports whether name is a DNS name with a dot and without a wildcard, as the
// http-01 and tls-alpn-01 challenges require.
func isPublicHostName(name string) bool {
	if !strings.Contains(name, ".") || len(name) > 253 {
		return false
	}
	if _, err := netip.ParseAddr(name); err == nil {
		return false
	}
	for label := range strings.SplitSeq(name, ".") {
		bad := strings.ContainsFunc(label, func(r rune) bool { return r != '-' && (r < '0' || r > '9') && (r < 'a' || r > 'z') })
		if label == "" || len(label) > 63 || bad {
			return false
		}
	}
	return true
}

// Compression returns the options of --proxy-compress, and whether compression is enabled.
func (o *Options) Compression() (c compress.Options, on bool) {
	if o.ProxyCompress == "off" {
		return c, false
	}
	c, err := compress.Parse(o.ProxyCompress)
	return c, err == nil
}

// checkCompression validates --proxy-compress.
func (v *validator) checkCompression() {
	o := v.options
	if o.ProxyCompress == "off" {
		return
	}
	if _, err := compress.Parse(o.ProxyCompress); err != nil {
		v.invalid("proxy-compress", o.ProxyCompress, err.Error(), "gzip")
		return
	}
	if o.ProxyLoops > 0 {
		v.report(v.format("proxy-loops", o.ProxyLoops), "event loops do not compress, "+v.format("proxy-compress", o.ProxyCompress), v.format("proxy-loops", -1))
	}
}

// checkHealthChecks validates the health check settings.
func (v *validator) checkHealthChecks() {
	o := v.options
	v.checkDuration("check-interval", o.CheckInterval, 10*time.Millisecond, time.Hour, "2s")
	v.checkDuration("check-fast-interval", o.CheckFastInterval, 10*time.Millisecond, time.Hour, "500ms")
	v.checkDuration("check-down-interval", o.CheckDownInterval, 0, time.Hour, "2s")
	v.checkRange("check-rise", o.CheckRise, 1, 1000, "2")
	v.checkRange("check-fall", o.CheckFall, 1, 1000, "5")
	v.checkDuration("check-timeout", o.CheckTimeout, time.Millisecond, time.Hour, "2s")
	v.checkDuration("slowstart", o.Slowstart, 0, time.Hour, "30s")
	if o.CheckTimeout > o.CheckInterval {
		v.report(v.format("check-timeout", o.CheckTimeout), "is longer than the time between two checks, --check-interval="+formatDuration(o.CheckInterval), v.format("check-timeout", formatDuration(o.CheckInterval)))
	}
}

// checkServices validates the routes and the other settings that select a backend.
func (v *validator) checkServices() {
	o := v.options
	if _, err := router.ParseBalance(o.Balance); err != nil {
		v.invalid("balance", o.Balance, router.BalanceRule(), "roundrobin")
	}
	if o.Sticky != "" && sticky.CheckName(o.Sticky) != nil {
		v.invalid("sticky", o.Sticky, "is not a valid cookie name", "server")
	}
	if _, err := ratelimit.ParseRate(o.RateLimit); o.RateLimit != "" && err != nil {
		v.invalid("rate-limit", o.RateLimit, "is not a rate", "100/s burst=200")
	}
	for _, text := range o.ProxyTCP {
		_, s, err := router.ParseTCP(text)
		switch {
		case err != nil && strings.Contains(text, "return="):
			v.invalid("proxy-tcp", text, err.Error(), "10.0.0.100:80=10.0.0.5:80,10.0.0.6:80 return=direct")
		case err != nil:
			v.invalid("proxy-tcp", text, err.Error(), ":5432=10.0.0.5:5432,10.0.0.6:5432")
		case s.Prefix != "" && !o.Starts(Store) && len(o.Join) == 0:
			v.report(v.format("proxy-tcp", text), "needs a store for the backends to register in", "--join=127.0.0.1:"+DefaultRedisPort)
		}
	}
	v.checkRoutes()
}

// checkRoutes validates each route and checks that no two routes conflict. A route sends the
// requests that match its Pattern, and its condition If, to a service: a group of backends that are
// either listed in the route or registered in the store under Prefix.
func (v *validator) checkRoutes() {
	o := v.options
	seen := map[string]router.Spec{}   // the latest route to each service, by the service's name
	unconditional := map[string]bool{} // the patterns that have a route without a condition
	for _, text := range o.Route {
		s, err := router.ParseSpec(text)
		var backendErr *upstream.ParseError
		var optionErr *router.OptionError
		switch first, sameService := seen[s.Name]; {
		case errors.As(err, &backendErr):
			example := "shop.example.org/=10.0.0.5:8000"
			if backendErr.Instead != "" { // in a route, files= serves both the static files and the scripts
				example = s.Pattern.String() + "=" + strings.Replace(backendErr.Instead, "fastcgi-root=", "files=", 1)
			}
			v.invalid("route", text, backendErr.Rule, example)
			continue
		case errors.As(err, &optionErr):
			v.invalid("route", text, err.Error(), optionErr.Instead(strings.TrimSpace(text)))
			continue
		case err != nil:
			v.invalid("route", text, err.Error(), "shop.example.org/=/app/shop/")
			continue
		case s.If == nil && unconditional[s.Pattern.String()]:
			v.invalid("route", text, "another route is for "+s.Pattern.String()+" as well, and neither has a condition", strings.TrimSpace(text)+" if-client=10.0.0.0/8")
		case sameService && !first.SameService(&s):
			v.invalid("route", text, "another route to "+s.Prefix+" has different options, but both routes are the same service", s.Pattern.String()+"="+s.Prefix)
		case s.Prefix != "" && s.Prefix == o.Prefix:
			v.invalid("route", text, "these are the backends of --prefix, which receive all requests that match no route", s.Pattern.String()+"=/app/other/")
		case s.Prefix != "" && !o.Starts(Store) && len(o.Join) == 0:
			v.report(v.format("route", text), "needs a store for the backends to register in", "--join=127.0.0.1:"+DefaultRedisPort+", or "+s.Pattern.String()+"=host:port")
		}
		v.checkRouteListeners(text, &s)
		v.checkBackendFiles("route", text, s.Servers...)
		if err := s.Guard.Check(); err != nil {
			v.invalid("route", text, err.Error(), s.Pattern.String()+" auth=/etc/pingd/users")
		}
		if err := s.Files.Check(); err != nil {
			v.invalid("route", text, err.Error(), s.Pattern.String()+" files=/srv/www")
		}
		if err := router.CheckPages(s.Errors); err != nil {
			v.invalid("route", text, err.Error(), s.Pattern.String()+" errors=/etc/pingd/errors")
		}
		seen[s.Name] = s
		unconditional[s.Pattern.String()] = unconditional[s.Pattern.String()] || s.If == nil
	}
}

// checkRouteListeners checks that the listeners named by a route exist.
func (v *validator) checkRouteListeners(text string, s *router.Spec) {
	for _, name := range s.If.Listeners() {
		if v.options.hasListener(name) {
			continue
		}
		missing := ":8081 name=" + name
		// The hint adds the missing listener: on that port if name is a port, otherwise on port
		// 8081.
		if checkPort(name, 1 /* lowest */) == "" {
			missing = ":" + name
		}
		v.report(v.format("route", text), "if-listener="+name+": no listener has this name or port",
			v.formatLike("route", "proxy-addr", strings.Join(append(slices.Clip(v.options.ProxyAddr), missing), ",")))
	}
}
