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

// ProxyOptions holds the settings of role proxy.
type ProxyOptions struct {
	ProxyAddr          []string `default:":8080" placeholder:"[HOST]:PORT,..." roles:"proxy" help:"Addresses for HTTP clients, or unix:FILE: \"[HOST]:PORT [name=NAME] [proxy-protocol=NETWORK]\". A route can be for one of them: if-listener=NAME or PORT."`
	ProxyTLSAddr       []string `name:"proxy-tls-addr" default:":8443" placeholder:"[HOST]:PORT,..." roles:"proxy" help:"The same for HTTPS clients, HTTP/2 or HTTP/1; needs --proxy-cert or --proxy-acme."`
	ProxyHTTP3         string   `name:"proxy-http3" default:"off" placeholder:"off|on|PORT" roles:"proxy" complete:"off,on" help:"Serve HTTP/3 at the UDP ports of --proxy-tls-addr as well: on, or the port at which visitors reach it."`
	ProxyCert          []string `placeholder:"FILE,..." roles:"proxy" help:"Certificates with their keys: PEM files or directories of them, reloaded when they change; \"FILE key=FILE\" for a key that is elsewhere. Host names are read from each certificate. self-signed: one that this process makes, for localhost, tests, or behind a proxy that accepts any."`
	ProxyACME          []string `name:"proxy-acme" placeholder:"HOST,..." roles:"proxy" help:"Host names to get certificates for, and to renew them. The authority must reach port 80 or 443. All proxies share the certificates in the store. This accepts the authority's terms."`
	ProxyACMEEmail     string   `name:"proxy-acme-email" placeholder:"ADDRESS" roles:"proxy" help:"Contact address for the authority."`
	ProxyACMEDirectory string   `name:"proxy-acme-directory" default:"https://acme-v02.api.letsencrypt.org/directory" placeholder:"URL" roles:"proxy" help:"Directory URL of the authority (ACME, RFC 8555)."`
	ProxyACMEEAB       string   `name:"proxy-acme-eab" placeholder:"FILE" roles:"proxy" help:"File with the key ID and the HMAC key of external account binding, which some authorities (ZeroSSL, Google) give for your account there."`
	ProxyACMEChallenge string   `name:"proxy-acme-challenge" default:"any" placeholder:"KIND" roles:"proxy" complete:"any,http-01,tls-alpn-01" help:"How the authority verifies a host name: http-01 (port 80), tls-alpn-01 (port 443), or any, which tries both in turn."`
	RedirectHTTPS      int      `name:"redirect-https" default:"0" example:"443" placeholder:"PORT" roles:"proxy" help:"Redirect plain HTTP to https on this port, usually 443; 0: no redirect."`
	ProxyProtocol      []string `placeholder:"CIDR,..." roles:"proxy" help:"Networks of proxies whose connections begin with a PROXY protocol header, version 1 or 2."`
	Backend            []string `sep:"none" placeholder:"SERVER" roles:"proxy" help:"A static server, repeatable: \"host:port [weight=N] [check=/path]\". https://host:port is a server with TLS, unix:FILE one at a socket."`
	Route              []string `sep:"none" placeholder:"ROUTE" roles:"proxy" help:"Servers of their own for a host and path, repeatable: \"shop.example.org/cart=/app/cart/ [balance=HOW] [sticky=COOKIE] [RULE ...]\" for those that register under /app/cart/, or \"/=host:port,...\". docs/proxy.md has the rules, for paths, headers, passwords, limits and more. *.example.org matches all names below it, no host matches any. Requests without a route go to --backend and --prefix."`
	ProxyTCP           []string `name:"proxy-tcp" sep:"none" placeholder:"LISTENER" roles:"proxy" help:"A port whose TCP connections are forwarded, repeatable: \":5432=/db/servers/ [balance=HOW]\", or \":5432=host:port,...\". On a virtual address, return=direct lets the backends reply straight to the clients."`
	ErrorPages         string   `placeholder:"PATH" roles:"proxy" complete:"file" help:"Pages in place of the proxy's own error texts: a directory with 503.html, 4xx.html, maintenance.html ..., or one page for all failures."`
	Balance            string   `default:"roundrobin" placeholder:"HOW" roles:"proxy" complete:"balance" help:"How a server is picked: ${balance}."`
	Sticky             string   `placeholder:"COOKIE" roles:"proxy" help:"Name of a cookie that keeps each client with the server of its first request."`
	RateLimit          string   `placeholder:"RATE" roles:"proxy" help:"Requests allowed from one address, over all proxies: \"100/s [burst=200]\", 6000/m, 5/h."`
	ProxyCompress      string   `default:"off" placeholder:"HOW" roles:"proxy" complete:"off,gzip,br gzip,zstd gzip" help:"Compress responses for clients that accept it: \"[br] [zstd] [gzip] [min=1024] [types=text/*,application/json] [level=5] [streams=256]\", or off. Compression disables the event loops."`
	ProxyTrusted       []string `placeholder:"CIDR,..." roles:"proxy" help:"Networks of proxies in front, whose X-Forwarded-* and X-Request-Id headers are trusted."`

	ProxyRegisteredFiles []string `placeholder:"FILE,..." roles:"proxy" complete:"file" help:"Files that servers registered in the store may name in tls-ca, tls-cert and tls-key. Every application that may register a server can use them."`

	ProxyMaxconn int           `default:"10000" placeholder:"N" roles:"proxy" help:"Maximum number of requests at once, however they come."`
	ProxyLoops   int           `default:"0" placeholder:"N" roles:"proxy" help:"Event loops for HTTP/1, with a thread each; 0: by the number of processors and the roles; -1: none, a goroutine per client."`
	ProxyRetries int           `default:"2" placeholder:"N" roles:"proxy" help:"Number of other servers to try when one cannot be reached."`
	ProxyGrace   time.Duration `default:"30s" placeholder:"TIME" roles:"proxy" help:"Time for requests under way to finish when the process stops."`

	ProxyHandover string `placeholder:"FILE" roles:"proxy" help:"Unix socket for a restart that loses no connection: a process started with the same flags takes over the listeners, and this one stops. Only for a process whose only role is proxy."`

	CheckInterval     time.Duration `default:"2s" placeholder:"TIME" roles:"proxy" help:"Time between two health checks of a server."`
	CheckFastInterval time.Duration `default:"500ms" placeholder:"TIME" roles:"proxy" help:"The same while the state of a server is about to change."`
	CheckDownInterval time.Duration `default:"0s" placeholder:"TIME" roles:"proxy" help:"The same while a server is down; 0s: as --check-interval."`
	CheckRise         int           `default:"2" placeholder:"N" roles:"proxy" help:"Successful checks in a row until a server is up."`
	CheckFall         int           `default:"5" placeholder:"N" roles:"proxy" help:"Failed checks in a row until a server is down."`
	CheckTimeout      time.Duration `default:"2s" placeholder:"TIME" roles:"proxy" help:"Time limit of a health check; at most --check-interval."`
	Slowstart         time.Duration `default:"0s" placeholder:"TIME" roles:"proxy" help:"Time in which a server that came up reaches its full share of the requests."`

	TimeoutConnect  time.Duration `default:"5s" placeholder:"TIME" roles:"proxy" help:"Time limit for connecting to a server."`
	TimeoutLost     time.Duration `default:"1s" placeholder:"TIME" roles:"proxy" help:"Time without any packet from a backend, despite probes, after which its requests move to another backend or fail; 0s: never. A slow backend is not affected."`
	TimeoutQueue    time.Duration `default:"5s" placeholder:"TIME" roles:"proxy" help:"Time that a request waits while every server has its maxconn."`
	TimeoutRestart  time.Duration `default:"5s" placeholder:"TIME" roles:"proxy" help:"Time that requests wait for a server to come back after the last one of a service went down; 0s: none, they get 503 at once."`
	TimeoutResponse time.Duration `default:"30s" placeholder:"TIME" roles:"proxy" help:"Time limit for a server to begin its response."`
	TimeoutSilence  time.Duration `default:"1h" placeholder:"TIME" roles:"proxy" help:"Time that a server may be silent within a response; 0s: no limit. Event streams, gRPC and upgraded connections never have one."`
	TimeoutClient   time.Duration `default:"30s" placeholder:"TIME" roles:"proxy" help:"Close a connection when a client sends or takes nothing of a body for this long."`

	AccessLog       string `default:"off" placeholder:"FILE" roles:"proxy" complete:"file" help:"Write a line for each request to a file, to standard output (-), or off."`
	AccessLogFormat string `default:"text" placeholder:"FORMAT" roles:"proxy" complete:"text,json" help:"Format of the access log: text, like HAProxy's, or json."`
	RequestID       bool   `name:"request-id" default:"true" roles:"proxy" help:"Send an id for each request in X-Request-Id, to the server and to the client; =false for none."`
	ProxyVia        bool   `default:"true" roles:"proxy" help:"Send Via to servers; =false for none, for example because nginx does not compress then."`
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
	Addr string // as in the flag
	router.Spec
}

// TCPListeners returns the valid values of --proxy-tcp.
func (o *Options) TCPListeners() (all []TCPListener) {
	named := map[string]string{} // their addresses, by the name of the service
	for _, text := range o.ProxyTCP {
		addr, s, err := router.ParseTCP(text)
		if err != nil {
			continue
		}
		if other, again := named[s.Name]; again && other != addr && s.Prefix == "" { // one port at several addresses
			s.Name = "tcp:" + addr[:strings.LastIndexByte(addr, ':')] + strings.TrimPrefix(s.Name, "tcp")
		}
		named[s.Name] = addr
		all = append(all, TCPListener{addr, s})
	}
	return all
}

// ServesTLS reports whether the proxy serves TLS.
func (o *Options) ServesTLS() bool { return o.Starts(Proxy) && len(o.ProxyCert)+len(o.ProxyACME) > 0 }

// AnnouncedProxies returns --proxy-protocol as networks.
func (o *Options) AnnouncedProxies() []netip.Prefix { return prefixes(o.ProxyProtocol) }

// TrustedProxies returns --proxy-trusted; a single address is a network of one.
func (o *Options) TrustedProxies() []netip.Prefix { return prefixes(o.ProxyTrusted) }

func prefixes(texts []string) (all []netip.Prefix) {
	for _, text := range texts {
		if p, ok := network(text); ok {
			all = append(all, p)
		}
	}
	return all
}

func network(text string) (netip.Prefix, bool) {
	if a, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen()), true
	}
	p, err := netip.ParsePrefix(text)
	return p.Masked(), err == nil
}

func (v *validator) proxy() {
	o := v.o
	if !o.Starts(Proxy) {
		return
	}
	for _, b := range o.Backend {
		var wrong *upstream.ParseError
		server, err := upstream.Parse("", b)
		if all := strings.Split(b, ","); errors.As(err, &wrong) && len(all) > 1 && !strings.Contains(b, "=") {
			for i := range all {
				all[i] = v.spell("backend", all[i])
			}
			v.report(v.spell("backend", b), "names one server; repeat it for each", strings.Join(all, " "))
			continue
		}
		if errors.As(err, &wrong) {
			v.invalid("backend", b, wrong.Rule, cmp.Or(wrong.Instead, "127.0.0.1:8000 weight=1 check=/healthz"))
			continue
		}
		v.serverFiles("backend", b, server)
	}
	v.services()
	v.registeredFiles()
	if err := router.CheckPages(o.ErrorPages); err != nil {
		v.invalid("error-pages", o.ErrorPages, err.Error(), "/etc/pingd/errors")
	}
	v.networks("proxy-trusted", o.ProxyTrusted)
	v.networks("proxy-protocol", o.ProxyProtocol)
	v.proxyTLS()
	v.httpPorts()
	v.http3()
	v.checks()
	v.compress()
	v.count("proxy-maxconn", o.ProxyMaxconn, 1, 10_000_000, "10000")
	v.count("proxy-loops", o.ProxyLoops, -1, 256, "0")
	v.count("proxy-retries", o.ProxyRetries, 0, 100, "2")
	v.duration("proxy-grace", o.ProxyGrace, 0, time.Hour, "30s")
	v.duration("timeout-connect", o.TimeoutConnect, time.Millisecond, time.Hour, "5s")
	if o.TimeoutLost != 0 {
		v.duration("timeout-lost", o.TimeoutLost, 500*time.Millisecond, time.Hour, "1s")
	}
	v.duration("timeout-queue", o.TimeoutQueue, time.Millisecond, time.Hour, "5s")
	v.duration("timeout-restart", o.TimeoutRestart, 0, time.Hour, "5s")
	v.duration("timeout-response", o.TimeoutResponse, time.Millisecond, 24*time.Hour, "30s")
	v.duration("timeout-silence", o.TimeoutSilence, 0, 24*time.Hour, "1h")
	v.duration("timeout-client", o.TimeoutClient, time.Millisecond, 24*time.Hour, "30s")
	if o.ProxyGrace > o.ShutdownTimeout && o.ShutdownTimeout >= time.Second {
		v.report(v.spell("proxy-grace", o.ProxyGrace), "is longer than the time limit of the whole stop, --shutdown-timeout="+short(o.ShutdownTimeout), "--shutdown-timeout="+short(o.ProxyGrace+10*time.Second))
	}
	if o.ProxyHandover != "" && len(o.Started()) > 1 {
		v.report(v.spell("proxy-handover", o.ProxyHandover), "the other roles of this process cannot run in two processes at once", "--role=proxy, and the others in a process of their own")
	}
	if o.AccessLog == "" {
		v.invalid("access-log", "", "must name a file", "-")
	}
	v.oneOf("access-log-format", o.AccessLogFormat, "text", "json")
}

// serverFiles checks the files that the description of a server names.
func (v *validator) serverFiles(flag, text string, servers ...upstream.Backend) {
	for _, b := range servers {
		if err := b.TLS.Check(); err != nil {
			v.invalid(flag, text, err.Error(), "https://"+b.Addr+" tls-ca=/etc/ssl/certs/ca-certificates.crt")
			return
		}
	}
}

// registeredFiles checks that the files of --proxy-registered-files can be read.
func (v *validator) registeredFiles() {
	for _, file := range v.o.ProxyRegisteredFiles {
		if _, err := os.ReadFile(file); err != nil {
			v.invalid("proxy-registered-files", file, err.Error(), "/etc/pingd/backend-ca.crt")
		}
	}
}

// networks checks a list of networks.
func (v *validator) networks(flag string, list []string) {
	for _, n := range list {
		if _, ok := network(n); !ok {
			v.invalid(flag, strings.Join(list, ","), strconv.Quote(n)+" is neither a network nor an address", "10.0.0.0/8,192.168.1.7")
		}
	}
}

// proxyTLS checks the settings of TLS.
func (v *validator) proxyTLS() {
	o := v.o
	v.count("redirect-https", o.RedirectHTTPS, 0, 65535, "443")
	for _, name := range o.ProxyACME {
		if !hostName(name) {
			v.invalid("proxy-acme", strings.Join(o.ProxyACME, ","), strconv.Quote(name)+" is not a public host name", "shop.example.org,www.example.org")
		}
	}
	if u, err := url.Parse(o.ProxyACMEDirectory); err != nil || u.Scheme != "https" || u.Host == "" {
		v.invalid("proxy-acme-directory", o.ProxyACMEDirectory, "must be an https URL", "https://acme-v02.api.letsencrypt.org/directory")
	}
	v.oneOf("proxy-acme-challenge", o.ProxyACMEChallenge, "any", "http-01", "tls-alpn-01")
	if len(o.ProxyACME) > 0 && !o.Starts(Store) && len(o.Join) == 0 {
		v.report(v.spell("proxy-acme", strings.Join(o.ProxyACME, ",")), "needs a store to keep the certificates in", "--join=127.0.0.1:"+DefaultRedisPort)
	}
	if o.ServesTLS() {
		return
	}
	if addr := strings.Join(o.ProxyTLSAddr, ","); addr != defaultOf("proxy-tls-addr") {
		v.report(v.spell("proxy-tls-addr", addr), "needs a certificate", "--proxy-cert=/etc/ssl/shop.pem")
	}
	if o.RedirectHTTPS > 0 {
		v.report(v.spell("redirect-https", o.RedirectHTTPS), "needs a certificate: this proxy does not serve TLS", "--proxy-cert=/etc/ssl/shop.pem")
	}
}

// hostName reports whether name is a DNS name with a dot and without a wildcard, as the
// challenges http-01 and tls-alpn-01 need it.
func hostName(name string) bool {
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

// Compression returns the options of --proxy-compress; on is false for off.
func (o *Options) Compression() (c compress.Options, on bool) {
	if o.ProxyCompress == "off" {
		return c, false
	}
	c, err := compress.Parse(o.ProxyCompress)
	return c, err == nil
}

// compress checks --proxy-compress.
func (v *validator) compress() {
	o := v.o
	if o.ProxyCompress == "off" {
		return
	}
	if _, err := compress.Parse(o.ProxyCompress); err != nil {
		v.invalid("proxy-compress", o.ProxyCompress, err.Error(), "gzip")
		return
	}
	if o.ProxyLoops > 0 {
		v.report(v.spell("proxy-loops", o.ProxyLoops), "event loops do not compress, "+v.spell("proxy-compress", o.ProxyCompress), v.spell("proxy-loops", -1))
	}
}

// checks checks the settings of health checks.
func (v *validator) checks() {
	o := v.o
	v.duration("check-interval", o.CheckInterval, 10*time.Millisecond, time.Hour, "2s")
	v.duration("check-fast-interval", o.CheckFastInterval, 10*time.Millisecond, time.Hour, "500ms")
	v.duration("check-down-interval", o.CheckDownInterval, 0, time.Hour, "2s")
	v.count("check-rise", o.CheckRise, 1, 1000, "2")
	v.count("check-fall", o.CheckFall, 1, 1000, "5")
	v.duration("check-timeout", o.CheckTimeout, time.Millisecond, time.Hour, "2s")
	v.duration("slowstart", o.Slowstart, 0, time.Hour, "30s")
	if o.CheckTimeout > o.CheckInterval {
		v.report(v.spell("check-timeout", o.CheckTimeout), "is longer than the time between two checks, --check-interval="+short(o.CheckInterval), v.spell("check-timeout", short(o.CheckInterval)))
	}
}

// services checks the routes and everything else that selects servers.
func (v *validator) services() {
	o := v.o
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
			v.report(v.spell("proxy-tcp", text), "needs a store for the servers to register in", "--join=127.0.0.1:"+DefaultRedisPort)
		}
	}
	v.routes()
}

// routes checks each route, and that no two contradict each other.
func (v *validator) routes() {
	o := v.o
	seen := map[string]router.Spec{}
	patterns := map[string]bool{}
	for _, text := range o.Route {
		s, err := router.ParseSpec(text)
		var wrong *upstream.ParseError
		var option *router.OptionError
		switch first, again := seen[s.Name]; {
		case errors.As(err, &wrong):
			right := "shop.example.org/=10.0.0.5:8000"
			if wrong.Instead != "" { // the proxy serves the files beside the scripts
				right = s.Pattern.String() + "=" + strings.Replace(wrong.Instead, "fastcgi-root=", "files=", 1)
			}
			v.invalid("route", text, wrong.Rule, right)
			continue
		case errors.As(err, &option):
			v.invalid("route", text, err.Error(), option.Instead(strings.TrimSpace(text)))
			continue
		case err != nil:
			v.invalid("route", text, err.Error(), "shop.example.org/=/app/shop/")
			continue
		case s.If == nil && patterns[s.Pattern.String()]:
			v.invalid("route", text, "another route is for "+s.Pattern.String()+" as well, and neither has a condition", strings.TrimSpace(text)+" if-client=10.0.0.0/8")
		case again && !first.Same(&s):
			v.invalid("route", text, "another route to "+s.Prefix+" has other options, and both are one service", s.Pattern.String()+"="+s.Prefix)
		case s.Prefix != "" && s.Prefix == o.Prefix:
			v.invalid("route", text, "these are the servers of --prefix, which get all requests without a route", s.Pattern.String()+"=/app/other/")
		case s.Prefix != "" && !o.Starts(Store) && len(o.Join) == 0:
			v.report(v.spell("route", text), "needs a store for the servers to register in", "--join=127.0.0.1:"+DefaultRedisPort+", or "+s.Pattern.String()+"=host:port")
		}
		v.routeListeners(text, &s)
		v.serverFiles("route", text, s.Servers...)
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
		patterns[s.Pattern.String()] = patterns[s.Pattern.String()] || s.If == nil
	}
}

// routeListeners checks that the listeners a route names exist.
func (v *validator) routeListeners(text string, s *router.Spec) {
	for _, name := range s.If.Listeners() {
		if v.o.hasListener(name) {
			continue
		}
		missing := ":8081 name=" + name
		if checkPort(name, 1) == "" {
			missing = ":" + name
		}
		v.report(v.spell("route", text), "if-listener="+name+": no listener has this name or port",
			v.inNotationOf("route", "proxy-addr", strings.Join(append(slices.Clip(v.o.ProxyAddr), missing), ",")))
	}
}
