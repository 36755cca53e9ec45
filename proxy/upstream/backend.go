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

// Backend describes a backend as it appears in the configuration or the registry. Backends can be
// compared with ==.
type Backend struct {
	// Name identifies the backend in the status, the metrics and the log.
	Name string
	// Addr is host:port or unix:FILE. A host name is resolved for each connection that Server.Dial
	// makes. Event loops and FastCGI requests use the address that the last health check found.
	Addr string
	// Weight is the share of requests relative to the other backends (up to 256, default 1). As in
	// HAProxy, a backend of weight 0 gets only requests that carry its sticky cookie.
	Weight int
	// Backup marks a backend that gets requests only if no other backend can (HAProxy's "backup").
	Backup bool
	// Check is the health check.
	Check health.Check
	// CheckPort, if not 0, is a separate port for health checks, which then do not use TLS
	// (HAProxy's "port").
	CheckPort int
	// Timing overrides the Set's check intervals and thresholds with its non-zero fields.
	Timing health.Config
	// SlowStart is the time that a backend takes to reach its full weight after coming up (0: the
	// Set's value; HAProxy's "slowstart").
	SlowStart time.Duration
	// Keyed marks a backend that deduplicates requests by their Idempotency-Key (idempotency=key).
	// The proxy adds a key to every request, and can then retry any method.
	Keyed bool
	// ConnectOnly forbids retries of requests that the backend may have received
	// (retry=connect).
	ConnectOnly bool
	// CloseOnDown resets the connections of TCP mode when the backend's health checks fail
	// (on-down=close; HAProxy's "on-marked-down shutdown-sessions").
	CloseOnDown bool
	// MaxConn limits the concurrent requests; further requests wait in a queue (default 0: no
	// limit; HAProxy's "maxconn").
	MaxConn int
	// Local marks a backend from this proxy's own configuration. Other proxies may not know it.
	Local bool
	// HTTP2 selects HTTP/2, with or without TLS (proto=h2).
	HTTP2 bool
	// FastCGI marks an application such as php-fpm (proto=fastcgi). Site describes its scripts.
	FastCGI bool
	Site    fastcgi.Site
	// SendProxy sends a PROXY protocol header with the client's address on each connection
	// (HAProxy keywords "send-proxy" and "send-proxy-v2"). Connections are then not reused
	// for other clients.
	SendProxy proxyproto.Version
	// TLS configures the encryption of connections (https://).
	TLS TLS
}

// NeedsGeneralEngine reports whether the backend needs more than HTTP/1.1 over TCP, so that package
// perconn can use it but an event loop cannot.
func (b *Backend) NeedsGeneralEngine() bool {
	return b.oneRequestPerConn() || b.TLS.On || b.socketPath() != ""
}

// oneRequestPerConn reports whether a Conn to the backend must not be reused. With HTTP/2 a Conn is
// a single stream. With FastCGI an idle connection would occupy a php-fpm process. With the PROXY
// protocol the connection is tied to one client.
func (b *Backend) oneRequestPerConn() bool {
	return b.HTTP2 || b.FastCGI || b.SendProxy != proxyproto.Off
}

// socketPath returns the path of the backend's Unix socket, or "" if the backend uses TCP.
func (b *Backend) socketPath() string { return unixSocketPath(b.Addr) }

func unixSocketPath(addr string) string {
	file, ok := strings.CutPrefix(addr, "unix:")
	if !ok {
		return ""
	}
	return file
}

// Host returns the backend's address in a form that is valid in a Host header.
func (b *Backend) Host() string { return hostHeader(b.Addr) }

func hostHeader(addr string) string {
	if unixSocketPath(addr) != "" {
		return "localhost"
	}
	return addr
}

// ParseError is an error in the description of a backend.
type ParseError struct {
	// Name and Value are the input, Rule is the rule that it breaks.
	Name, Value, Rule string
	// Instead is a suggested correction. It may be empty.
	Instead string
}

// Error returns the value, the rule and a valid example.
func (e *ParseError) Error() string {
	return fmt.Sprintf("backend %s %q: %s\nhint: %s", e.Name, e.Value, e.Rule, cmp.Or(e.Instead, "10.0.0.5:8000 weight=2 check=/healthz"))
}

// Parse parses the description of a backend: an address (host:port, https://host:port or
// unix:FILE), followed by options, all separated by spaces:
//
//	weight=N maxconn=N slowstart=TIME backup
//	check=/path|tcp|tls|redis|mysql|pgsql|smtp|ldap check-port=N check-host=NAME check-status=200,300-399 check-body=TEXT
//	check-user=NAME check-send=TEXT check-expect=TEXT
//	check-interval=TIME check-fast-interval=TIME check-down-interval=TIME
//	check-timeout=TIME check-rise=N check-fall=N
//	idempotency=key retry=connect on-down=close proto=h2|fastcgi send-proxy=v1|v2
//	fastcgi-root=DIRECTORY fastcgi-index=NAME fastcgi-script=PATH fastcgi-param=NAME:VALUE
//	tls-name=NAME tls-ca=FILE tls-cert=FILE tls-key=FILE tls-verify=off
//
// Errors are of type *ParseError.
func Parse(name, value string) (Backend, error) {
	fail := func(format string, a ...any) (Backend, error) {
		return Backend{}, &ParseError{Name: name, Value: value, Rule: fmt.Sprintf(format, a...)}
	}
	if !isPrintable(name) {
		name = strconv.Quote(name) // the error will be printed, so escape the name
		return fail("the name is not printable UTF-8")
	}
	words := strings.Fields(value)
	if len(words) == 0 {
		return fail("is empty")
	}
	b := Backend{Name: name, Weight: 1}
	b.Addr, b.TLS.On = parseAddress(words[0])
	if err := CheckSocket(words); err != nil {
		return Backend{}, err
	}
	if rule := validateAddress(b.Addr, words[0]); rule != "" {
		return fail("%s", rule)
	}
	if b.Name == "" {
		b.Name = b.Addr
	}
	for _, word := range words[1:] {
		if rule := b.applyOption(word); rule != "" {
			return fail("%s", rule)
		}
	}
	if rule := b.Check.Validate(); rule != "" {
		return fail("%s", rule)
	}
	if rule := b.TLS.validate(b.Addr); rule != "" {
		return fail("%s", rule)
	}
	if rule := b.validateFastCGI(); rule != "" {
		return fail("%s", rule)
	}
	if b.socketPath() != "" && b.CheckPort > 0 {
		return fail("check-port is for backends with a port, not for %s", b.Addr)
	}
	return b, nil
}

// CheckSocket detects two common mistakes in the description of a backend, given as a list of
// words: the path of a Unix socket without "unix:", and the socket of php-fpm without
// proto=fastcgi.
func CheckSocket(words []string) error {
	file := strings.TrimPrefix(words[0], "unix:")
	php := strings.Contains(file, "fpm") || strings.Contains(file, "php")
	fastCGI := slices.Contains(words, "proto=fastcgi")
	lacksPrefix := file == words[0]
	isSocket := strings.HasPrefix(file, "/") && strings.HasSuffix(file, ".sock")
	lacksProto := php && !fastCGI
	if !isSocket || (!lacksPrefix && !lacksProto) {
		return nil
	}
	e := &ParseError{Value: strings.Join(words, " "), Rule: "a Unix socket begins with unix:", Instead: "unix:" + strings.Join(append([]string{file}, words[1:]...), " ")}
	if lacksProto {
		e.Rule = "php-fpm speaks FastCGI, which needs proto=fastcgi and the directory of the scripts"
		e.Instead = "unix:" + file + " proto=fastcgi fastcgi-root=/srv/www"
	}
	return e
}

// validateAddress returns a message for the user if addr is invalid, and "" otherwise. given is the
// address as the user wrote it.
func validateAddress(addr, given string) string {
	if strings.HasPrefix(addr, "unix:") {
		if file := unixSocketPath(addr); !strings.HasPrefix(file, "/") || strings.ContainsAny(file, ",;\"") || !isPrintable(file) {
			return fmt.Sprintf("%q is not the path of a Unix socket, such as unix:/run/app.sock", addr)
		}
		return ""
	}
	if strings.ContainsAny(addr, "{}<>$") || strings.Count(addr, "%") > 1 { // an IPv6 address may have a zone
		return fmt.Sprintf("%q contains a placeholder: replace it with the backend's host and port", given)
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return fmt.Sprintf("%q is not host:port", given)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return fmt.Sprintf("port %q is not a number from 1 to 65535", port)
	}
	if strings.ContainsAny(host, "/@?#,\\\"") || !isPrintable(host) {
		return fmt.Sprintf("%q is not a host name or address", host)
	}
	return ""
}

// parseAddress converts an http or https URL to host:port, using the default port if there is none.
// Any other text is returned unchanged. secure is true for https.
func parseAddress(text string) (addr string, secure bool) {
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

// isPrintable reports whether s can be printed safely. Names come from anyone who can write to the
// store, and appear on terminals and in logs and metrics.
func isPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// applyOption applies one key=value option. It returns a message for the user if the option is
// invalid, and "" otherwise.
func (b *Backend) applyOption(word string) (problem string) {
	key, v, _ := strings.Cut(word, "=")
	switch key {
	case "weight":
		b.Weight, problem = parseNumberOption(word, 0, 256)
	case "backup":
		b.Backup = true
		if word != key {
			problem = fmt.Sprintf("%q: backup has no value", word)
		}
	case "maxconn":
		b.MaxConn, problem = parseNumberOption(word, 0, 1<<20)
	case "slowstart":
		b.SlowStart, problem = parseDurationOption(word)
	case "idempotency":
		b.Keyed, problem = v == "key", literalOption(word, "key")
	case "retry":
		b.ConnectOnly, problem = v == "connect", literalOption(word, "connect")
	case "on-down":
		b.CloseOnDown, problem = v == "close", literalOption(word, "close")
	case "proto":
		b.HTTP2, b.FastCGI = v == "h2", v == "fastcgi"
		if !b.HTTP2 && !b.FastCGI {
			problem = fmt.Sprintf("proto %q is neither h2 nor fastcgi", v)
		}
	case "send-proxy":
		var err error
		b.SendProxy, err = proxyproto.ParseVersion(v)
		if err != nil {
			problem = "send-proxy " + err.Error()
		}
	default:
		return b.applyOtherOption(word, key, v)
	}
	return problem
}

// applyOtherOption continues applyOption with the options for health checks, TLS and FastCGI.
func (b *Backend) applyOtherOption(word, key, v string) (problem string) {
	t := &b.Timing
	switch key {
	case "check-port":
		b.CheckPort, problem = parseNumberOption(word, 1, 65535)
	case "check-interval":
		t.Interval, problem = parseDurationOption(word)
	case "check-fast-interval":
		t.FastInterval, problem = parseDurationOption(word)
	case "check-down-interval":
		t.DownInterval, problem = parseDurationOption(word)
	case "check-timeout":
		t.Timeout, problem = parseDurationOption(word)
	case "check-rise":
		t.Rise, problem = parseNumberOption(word, 1, 1000)
	case "check-fall":
		t.Fall, problem = parseNumberOption(word, 1, 1000)
	default:
		sub, isCheck := strings.CutPrefix(key, "check")
		if isCheck {
			if rule, known := b.Check.Set(strings.TrimPrefix(sub, "-"), v); known {
				return rule
			}
		}
		if rule, known := b.TLS.applyOption(key, v); known {
			return rule
		}
		if rule, known := b.applyFastCGIOption(key, v); known {
			return rule
		}
		return fmt.Sprintf("unknown option %q (weight, maxconn, slowstart, backup, check, check-*, idempotency, retry, on-down, proto, send-proxy, fastcgi-* and tls-* are known)", key)
	}
	return problem
}

// parseNumberOption parses the value of a key=value option. The second result is a message for the
// user if the value is invalid.
func parseNumberOption(word string, lowest, highest int) (int, string) {
	key, v, _ := strings.Cut(word, "=")
	n, err := strconv.Atoi(v)
	if err != nil || n < lowest || n > highest {
		return 0, fmt.Sprintf("%s %q is not a number from %d to %d", key, v, lowest, highest)
	}
	return n, ""
}

// parseDurationOption is like parseNumberOption, but for a duration.
func parseDurationOption(word string) (time.Duration, string) {
	key, v, _ := strings.Cut(word, "=")
	const longest = time.Hour
	d, err := time.ParseDuration(v)
	if err != nil || d < time.Millisecond || d > longest {
		return 0, fmt.Sprintf("%s %q is not a duration from 1ms to %s, such as 2s", key, v, longest)
	}
	return d, ""
}

// literalOption returns a message for the user unless the option has exactly the given value.
func literalOption(word, value string) string {
	key, v, _ := strings.Cut(word, "=")
	if v == value {
		return ""
	}
	return fmt.Sprintf("%s %q is not %q", key, v, value)
}
