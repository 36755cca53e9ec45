package config

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// HTTPListener is one address of --proxy-addr or --proxy-tls-addr.
type HTTPListener struct {
	Listener
	TLS      bool
	flagAddr string // the address as written in the flag
	// Name is an optional name by which a route's if-listener= can refer to the listener.
	Name string
	// ProxyProtocolFrom lists the networks whose connections begin with a PROXY protocol header. If
	// it is nil, --proxy-protocol applies; if it is empty but not nil, no connection has the
	// header.
	ProxyProtocolFrom []netip.Prefix
}

// HTTPListeners returns the process's HTTP listeners, followed by its HTTPS listeners.
func (o *Options) HTTPListeners() (all []HTTPListener) {
	add := func(flag string, texts []string, useTLS bool) {
		for i, text := range texts {
			l, _ := parseHTTPListener(text)
			l.flagAddr = l.Addr
			l.Listener = Listener{Flag: flag, Addr: o.HostPort(l.Addr), index: i}
			l.TLS = useTLS
			all = append(all, l)
		}
	}
	if o.Starts(Proxy) {
		add("proxy-addr", o.ProxyAddr, false /* useTLS */)
	}
	if o.ServesTLS() {
		add("proxy-tls-addr", o.ProxyTLSAddr, true /* useTLS */)
	}
	return all
}

// HTTP3 reports whether HTTP/3 is enabled, and returns the port to advertise to clients. An empty
// port means the port that the listener is bound to.
func (o *Options) HTTP3() (port string, on bool) {
	switch o.ProxyHTTP3 {
	case Off:
		return "", false
	case "on":
		return "", o.ServesTLS()
	}
	return o.ProxyHTTP3, o.ServesTLS()
}

// checkHTTP3 validates --proxy-http3.
func (v *validator) checkHTTP3() {
	o := v.options
	switch {
	case o.ProxyHTTP3 == Off:
	case o.ProxyHTTP3 != "on" && checkPort(o.ProxyHTTP3, 1 /* lowest */) != "":
		v.invalid("proxy-http3", o.ProxyHTTP3, "must be on, off or a port", "on")
	case !o.ServesTLS():
		v.report(v.format("proxy-http3", o.ProxyHTTP3), "needs a certificate", "--proxy-cert=/etc/ssl/shop.pem")
	}
}

// ServesHTTP3 reports whether the listener also has a UDP port for HTTP/3. A listener that expects
// the PROXY protocol has none, because UDP packets would not carry the client's address.
func (l *HTTPListener) ServesHTTP3(o *Options) bool {
	_, on := o.HTTP3()
	_, socket := l.UnixPath()
	return on && l.TLS && !socket && len(l.ProxyProtocolFrom) == 0
}

// unixPrefix marks an address as the path of a Unix socket.
const unixPrefix = "unix:"

// UnixPath returns the socket's path if l is a Unix socket.
func (l Listener) UnixPath() (path string, ok bool) { return strings.CutPrefix(l.Addr, unixPrefix) }

// parseHTTPListener parses "ADDRESS [name=NAME] [proxy-protocol=NETWORK ...]". If text is invalid,
// rule says why. The address itself is not validated.
func parseHTTPListener(text string) (l HTTPListener, rule string) {
	words := strings.Fields(text)
	if len(words) == 0 {
		return l, "is empty"
	}
	l.Addr = words[0]
	if path := strings.TrimPrefix(l.Addr, "unix@"); path != l.Addr || path[0] == '/' {
		l.Addr = unixPrefix + path // HAProxy's notations: unix@PATH, or an absolute path
	}
	for _, w := range words[1:] {
		key, v, _ := strings.Cut(w, "=")
		switch key {
		case "name":
			l.Name = v
			if !isValidName(v) {
				return l, "name=" + v + ": must be letters, digits and -_."
			}
			if _, err := strconv.Atoi(v); err == nil {
				return l, "name=" + v + ": must not be a number, which would look like a port"
			}
		case "proxy-protocol":
			if rule := l.addProxyProtocolSource(v); rule != "" {
				return l, rule
			}
		default:
			return l, strconv.Quote(w) + " is not a listener option; use name=NAME, proxy-protocol=on, off or a network"
		}
	}
	return l, ""
}

// addProxyProtocolSource applies one value of the option proxy-protocol=.
func (l *HTTPListener) addProxyProtocolSource(v string) (rule string) {
	switch v {
	case "", "on":
		l.ProxyProtocolFrom = append(l.ProxyProtocolFrom, netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0"))
		return ""
	case "off":
		l.ProxyProtocolFrom = []netip.Prefix{}
		return ""
	}
	p, ok := parseNetwork(v)
	if !ok {
		return "proxy-protocol=" + v + ": is neither a network nor on or off"
	}
	l.ProxyProtocolFrom = append(l.ProxyProtocolFrom, p)
	return ""
}

// checkHTTPAddr is like checkAddr, but also accepts a Unix socket.
func checkHTTPAddr(addr string) string {
	path, ok := strings.CutPrefix(addr, unixPrefix)
	_, isNetwork := parseNetwork(addr)
	switch {
	case isNetwork:
		return "must be host:port; for several networks, repeat the option, as in proxy-protocol=10.0.0.0/8 proxy-protocol=192.168.1.7"
	case !ok:
		return checkAddr(addr)
	case path == "" || strings.HasSuffix(path, "/"):
		return "must name a file"
	case len(path) > 100: // the kernel allows 107 bytes, and a restart adds a suffix
		return "a socket path may have at most 100 bytes"
	}
	return ""
}

// checkHTTPListeners validates the options of --proxy-addr and --proxy-tls-addr.
func (v *validator) checkHTTPListeners() {
	for flag, texts := range map[string][]string{"proxy-addr": v.options.ProxyAddr, "proxy-tls-addr": v.options.ProxyTLSAddr} {
		if len(texts) == 0 {
			v.invalid(flag, "", "must be host:port", defaultOf(flag))
		}
		for _, text := range texts {
			if l, rule := parseHTTPListener(text); rule != "" {
				v.invalid(flag, text, rule, l.Addr+" name=internal")
			}
		}
	}
}

// hasListener reports whether text is the name, port or socket path of an HTTP listener. A listener
// on port 0 matches any port.
func (o *Options) hasListener(text string) bool {
	for _, l := range o.HTTPListeners() {
		path, _ := l.UnixPath()
		_, port, _ := net.SplitHostPort(l.Addr)
		mayBeAssignedPort := port == "0" && checkPort(text, 1 /* lowest */) == ""
		if text == l.Name || text == port || text == path || mayBeAssignedPort {
			return true
		}
	}
	return false
}
