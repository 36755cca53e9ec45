package upstream

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"pingd/proxy/fastcgi"
	"pingd/proxy/health"
	"pingd/proxy/proxyproto"
)

// Backend is the description of a server in the configuration or the registry. Equal values
// describe the same server.
type Backend struct {
	// Name identifies the server in status, metrics and log.
	Name string
	// Addr is host:port, or unix:FILE. Host names are resolved for each connection,
	// those of FastCGI servers for each check.
	Addr string
	// Weight is the share of requests relative to other servers (1 to 256, default 1). A
	// server of weight 0 gets only requests with its sticky cookie, as in HAProxy.
	Weight int
	// Backup servers get requests only if no other server can (HAProxy keyword "backup").
	Backup bool
	// Check is the health check.
	Check health.Check
	// CheckPort is the port for checks, which are then without TLS (0: that of Addr; HAProxy
	// keyword "port").
	CheckPort int
	// Timing overrides the intervals and thresholds of the Set; zero fields do not.
	Timing health.Config
	// SlowStart is the time in which a server that came up reaches its full weight (0: that
	// of the Set; HAProxy keyword "slowstart").
	SlowStart time.Duration
	// Keyed servers get an Idempotency-Key with each request, and count requests with the
	// same key once (idempotency=key).
	Keyed bool
	// ConnectOnly forbids retries of requests that the server may have received
	// (retry=connect).
	ConnectOnly bool
	// MaxConn is the number of concurrent requests; more wait in a queue (0, the default:
	// no limit; HAProxy keyword "maxconn").
	MaxConn int
	// Local servers are in this proxy's own configuration. Other proxies may not know them.
	Local bool
	// HTTP2 servers get HTTP/2 without TLS (proto=h2).
	HTTP2 bool
	// FastCGI servers are applications such as php-fpm (proto=fastcgi), with the scripts of Site.
	FastCGI bool
	Site    fastcgi.Site
	// SendProxy sends a PROXY protocol header with the client's address on each connection
	// (HAProxy keywords "send-proxy" and "send-proxy-v2"). Connections are then not reused
	// for other clients.
	SendProxy proxyproto.Version
	// TLS is how connections are encrypted (https://).
	TLS TLS
}

// Special reports whether the server needs more than HTTP/1.1 over TCP.
func (b *Backend) Special() bool { return b.single() || b.TLS.On || b.socket() != "" }

// single reports whether a connection serves one request: the first of a client, a stream of
// HTTP/2, or one of FastCGI, because a kept connection would occupy a process of php-fpm.
func (b *Backend) single() bool { return b.HTTP2 || b.FastCGI || b.SendProxy != proxyproto.Off }

// socket returns the file of a Unix socket, or "" if Addr is another address.
func (b *Backend) socket() string { return socketIn(b.Addr) }

func socketIn(addr string) string {
	file, ok := strings.CutPrefix(addr, "unix:")
	if !ok {
		return ""
	}
	return file
}

// Host returns the server's address as it may stand in a Host field.
func (b *Backend) Host() string { return hostField(b.Addr) }

func hostField(addr string) string {
	if socketIn(addr) != "" {
		return "localhost"
	}
	return addr
}

// ParseError is an error in the description of a backend.
type ParseError struct {
	// Name and Value are the input, Rule is the rule that it breaks.
	Name, Value, Rule string
	// Instead is what was probably meant (empty: it is not known).
	Instead string
}

// Error returns the value, the rule and a valid example.
func (e *ParseError) Error() string {
	return fmt.Sprintf("backend %s %q: %s\nhint: %s", e.Name, e.Value, e.Rule, cmp.Or(e.Instead, "10.0.0.5:8000 weight=2 check=/healthz"))
}

// Parse parses host:port, https://host:port for a server with TLS, or unix:FILE, and options, separated by
// spaces:
//
//	weight=N maxconn=N slowstart=TIME backup
//	check=/path|tcp|tls|redis|mysql|pgsql|smtp|ldap check-port=N check-host=NAME check-status=200,300-399 check-body=TEXT
//	check-user=NAME check-send=TEXT check-expect=TEXT
//	check-interval=TIME check-fast-interval=TIME check-down-interval=TIME
//	check-timeout=TIME check-rise=N check-fall=N
//	idempotency=key retry=connect proto=h2|fastcgi send-proxy=v1|v2
//	fastcgi-root=DIRECTORY fastcgi-index=NAME fastcgi-script=PATH fastcgi-param=NAME:VALUE
//	tls-name=NAME tls-ca=FILE tls-cert=FILE tls-key=FILE tls-verify=off
//
// Errors are of type *ParseError.
func Parse(name, value string) (Backend, error) {
	fail := func(format string, a ...any) (Backend, error) {
		return Backend{}, &ParseError{Name: name, Value: value, Rule: fmt.Sprintf(format, a...)}
	}
	if !printable(name) {
		name = strconv.Quote(name) // the error is printed
		return fail("the name is not printable UTF-8")
	}
	words := strings.Fields(value)
	if len(words) == 0 {
		return fail("is empty")
	}
	b := Backend{Name: name, Weight: 1}
	b.Addr, b.TLS.On = address(words[0])
	if socket := CheckSocket(words); socket != nil {
		return Backend{}, socket
	}
	if rule := addressRule(b.Addr, words[0]); rule != "" {
		return fail("%s", rule)
	}
	if b.Name == "" {
		b.Name = b.Addr
	}
	for _, word := range words[1:] {
		if rule := b.option(word); rule != "" {
			return fail("%s", rule)
		}
	}
	if rule := b.Check.Validate(); rule != "" {
		return fail("%s", rule)
	}
	if rule := b.TLS.rule(b.Addr); rule != "" {
		return fail("%s", rule)
	}
	if rule := b.fastcgiRule(); rule != "" {
		return fail("%s", rule)
	}
	if b.socket() != "" && b.CheckPort > 0 {
		return fail("check-port is for servers with a port, not for %s", b.Addr)
	}
	return b, nil
}

// CheckSocket returns an error if a server, of which words are its description, is the path of a Unix socket without
// "unix:", or the socket of php-fpm without its protocol.
func CheckSocket(words []string) error {
	file := strings.TrimPrefix(words[0], "unix:")
	php := strings.Contains(file, "fpm") || strings.Contains(file, "php")
	fastCGI := slices.Contains(words, "proto=fastcgi")
	bare := file == words[0]
	if !strings.HasPrefix(file, "/") || !strings.HasSuffix(file, ".sock") || !bare && (!php || fastCGI) {
		return nil
	}
	e := &ParseError{Value: strings.Join(words, " "), Rule: "a Unix socket begins with unix:", Instead: "unix:" + strings.Join(append([]string{file}, words[1:]...), " ")}
	if php && !fastCGI {
		e.Rule = "php-fpm speaks FastCGI, which needs proto=fastcgi and the directory of the scripts"
		e.Instead = "unix:" + file + " proto=fastcgi fastcgi-root=/srv/www"
	}
	return e
}

// addressRule returns the rule that an address breaks, or "". given is how it was written.
func addressRule(addr, given string) string {
	if strings.HasPrefix(addr, "unix:") {
		if file := socketIn(addr); !strings.HasPrefix(file, "/") || strings.ContainsAny(file, ",;\"") || !printable(file) {
			return fmt.Sprintf("%q is not the path of a Unix socket, such as unix:/run/app.sock", addr)
		}
		return ""
	}
	if strings.ContainsAny(addr, "{}<>$") || strings.Count(addr, "%") > 1 { // an IPv6 address may have a zone
		return fmt.Sprintf("%q holds a placeholder: write the server's own name or address, and its port, in its place", given)
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return fmt.Sprintf("%q is not host:port", given)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return fmt.Sprintf("port %q is not a number from 1 to 65535", port)
	}
	if strings.ContainsAny(host, "/@?#,\\\"") || !printable(host) {
		return fmt.Sprintf("%q is not a host name or address", host)
	}
	return ""
}

// address returns host:port of a server that is given like that or as a URL, whose port may be
// missing; secure is set for https.
func address(text string) (addr string, secure bool) {
	scheme, rest, ok := strings.Cut(text, "://")
	port := map[string]string{"http": "80", "https": "443"}[strings.ToLower(scheme)]
	if !ok || port == "" {
		return text, false
	}
	rest = strings.TrimSuffix(rest, "/")
	if _, _, err := net.SplitHostPort(rest); err != nil && !strings.HasSuffix(rest, ":") {
		rest = net.JoinHostPort(strings.Trim(rest, "[]"), port)
	}
	return rest, port == "443"
}

// printable reports whether s can be printed as it is. Names come from anyone who can write
// to the store, and are printed on terminals and in logs and metrics.
func printable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// option applies a key=value word and returns the rule that it breaks, or "".
func (b *Backend) option(word string) (rule string) {
	key, v, _ := strings.Cut(word, "=")
	switch key {
	case "weight":
		b.Weight, rule = number(word, 0, 256)
	case "backup":
		b.Backup = true
		if word != key {
			rule = fmt.Sprintf("%q: backup has no value", word)
		}
	case "maxconn":
		b.MaxConn, rule = number(word, 0, 1<<20)
	case "slowstart":
		b.SlowStart, rule = duration(word)
	case "idempotency":
		b.Keyed, rule = v == "key", literalOption(word, "key")
	case "retry":
		b.ConnectOnly, rule = v == "connect", literalOption(word, "connect")
	case "proto":
		b.HTTP2, b.FastCGI = v == "h2", v == "fastcgi"
		if !b.HTTP2 && !b.FastCGI {
			rule = fmt.Sprintf("proto %q is neither h2 nor fastcgi", v)
		}
	case "send-proxy":
		var err error
		if b.SendProxy, err = proxyproto.ParseVersion(v); err != nil {
			rule = "send-proxy " + err.Error()
		}
	default:
		return b.checkOption(word, key, v)
	}
	return rule
}

// checkOption applies an option of the health check.
func (b *Backend) checkOption(word, key, v string) (rule string) {
	t := &b.Timing
	switch key {
	case "check-port":
		b.CheckPort, rule = number(word, 1, 65535)
	case "check-interval":
		t.Interval, rule = duration(word)
	case "check-fast-interval":
		t.FastInterval, rule = duration(word)
	case "check-down-interval":
		t.DownInterval, rule = duration(word)
	case "check-timeout":
		t.Timeout, rule = duration(word)
	case "check-rise":
		t.Rise, rule = number(word, 1, 1000)
	case "check-fall":
		t.Fall, rule = number(word, 1, 1000)
	default:
		sub, isCheck := strings.CutPrefix(key, "check")
		if isCheck {
			if rule, known := b.Check.Set(strings.TrimPrefix(sub, "-"), v); known {
				return rule
			}
		}
		if rule, known := b.TLS.option(key, v); known {
			return rule
		}
		if rule, known := b.fastcgiOption(key, v); known {
			return rule
		}
		return fmt.Sprintf("unknown option %q (weight, maxconn, slowstart, backup, check, check-*, idempotency, retry, proto, send-proxy, fastcgi-* and tls-* are known)", key)
	}
	return rule
}

func number(word string, least, most int) (int, string) {
	key, v, _ := strings.Cut(word, "=")
	n, err := strconv.Atoi(v)
	if err != nil || n < least || n > most {
		return 0, fmt.Sprintf("%s %q is not a number from %d to %d", key, v, least, most)
	}
	return n, ""
}

func duration(word string) (time.Duration, string) {
	key, v, _ := strings.Cut(word, "=")
	const most = time.Hour
	d, err := time.ParseDuration(v)
	if err != nil || d < time.Millisecond || d > most {
		return 0, fmt.Sprintf("%s %q is not a time from 1ms to %s, such as 2s", key, v, most)
	}
	return d, ""
}

func literalOption(word, value string) string {
	key, v, _ := strings.Cut(word, "=")
	if v == value {
		return ""
	}
	return fmt.Sprintf("%s %q is not %q", key, v, value)
}
