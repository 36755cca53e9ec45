package health

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"unicode"
)

// CheckKind is the protocol of a check.
type CheckKind uint8

// The kinds of checks.
const (
	// CheckTCP passes if a connection can be made.
	CheckTCP CheckKind = iota
	// CheckHTTP sends a GET request (HAProxy keyword "option httpchk").
	CheckHTTP
	// CheckRedis sends PING (HAProxy keyword "option redis-check").
	CheckRedis
	// CheckSMTP, CheckMySQL, CheckPostgres and CheckLDAP begin a session in that protocol ("option
	// smtpchk", "mysql-check", "pgsql-check", "ldap-check").
	CheckSMTP
	CheckMySQL
	CheckPostgres
	CheckLDAP
	// CheckTLS sends a ClientHello ("option ssl-hello-chk").
	CheckTLS
)

// protocols maps the protocol names of the option check= to their kinds.
var protocols = map[string]CheckKind{
	"redis": CheckRedis, "smtp": CheckSMTP, "mysql": CheckMySQL, "pgsql": CheckPostgres, "ldap": CheckLDAP, "tls": CheckTLS,
}

// Check is the configuration of a backend's health check. The zero value is a TCP check.
type Check struct {
	Kind CheckKind
	// Path is the request target of an HTTP check. Host is its Host header (empty: the backend's
	// address).
	Path, Host string
	// Expect is the set of status codes that pass (zero: 200 to 399).
	Expect Statuses
	// Body must occur in the first 64 KiB of the response's body (empty: the body is not
	// read; HAProxy keyword "http-check expect string").
	Body string
	// User is the name with which a MySQL or PostgreSQL check logs in, without a password.
	User string
	// Dialog lists what a TCP check sends and expects, as space-separated words such as
	// send=PING%0D%0A and expect=PONG (HAProxy's "tcp-check").
	Dialog string
}

// String returns the value of the backend option check=.
func (c Check) String() string {
	if c.Kind == CheckHTTP {
		return c.Path
	}
	for name, kind := range protocols {
		if kind == c.Kind {
			return name
		}
	}
	return "tcp"
}

// Set applies the backend option check-KEY, or the option check itself if key is empty. It returns
// a message for the user if the value is invalid. known is false if there is no such option.
func (c *Check) Set(key, value string) (problem string, known bool) {
	switch key {
	case "":
		return c.setKind(value), true
	case "host":
		if value == "" || strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == '/' }) {
			return fmt.Sprintf("check-host %q is not a host name", value), true
		}
		c.Host = value
	case "status":
		s, err := parseStatuses(value)
		if err != nil {
			return "check-status " + err.Error(), true
		}
		c.Expect = s
	case "body":
		text, err := url.PathUnescape(value)
		if err != nil || text == "" {
			return fmt.Sprintf("check-body %q is empty or not valid percent-encoding; write %%20 for a space", value), true
		}
		c.Body = text
	case "send", "expect":
		if text, err := url.PathUnescape(value); err != nil || text == "" || strings.ContainsFunc(value, unicode.IsSpace) {
			return fmt.Sprintf("check-%s %q is empty or not valid percent-encoding; write %%0D%%0A for a line ending and %%20 for a space", key, value), true
		}
		c.Dialog = strings.TrimSpace(c.Dialog + " " + key + "=" + value)
	case "user":
		if value == "" || len(value) > 63 || strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r == 0x7f }) { // 63 bytes is the limit of PostgreSQL
			return fmt.Sprintf("check-user %q is not a valid user name", value), true
		}
		c.User = value
	default:
		return "", false
	}
	return "", true
}

// setKind applies the option check=. It returns a message for the user if the value is invalid.
func (c *Check) setKind(value string) string {
	switch {
	case value == "tcp" || protocols[value] != 0:
		c.Kind, c.Path = protocols[value], ""
	case strings.HasPrefix(value, "/") && !strings.ContainsFunc(value, func(r rune) bool { return r < '!' || r == 0x7f || r == '#' }):
		c.Kind, c.Path = CheckHTTP, value
	default:
		return fmt.Sprintf("check %q must be tcp, tls, redis, mysql, pgsql, smtp, ldap or a path that starts with /", value)
	}
	return ""
}

// Validate returns a message for the user if the options do not fit together, and "" otherwise.
func (c *Check) Validate() string {
	if c.Kind != CheckHTTP && (c.Host != "" || c.Expect != Statuses{} || c.Body != "") {
		return "check-host, check-status and check-body are for an HTTP check: check=/healthz"
	}
	if c.Dialog != "" && c.Kind != CheckTCP {
		return "check-send and check-expect are for check=tcp"
	}
	if c.User != "" && c.Kind != CheckMySQL && c.Kind != CheckPostgres {
		return "check-user is for check=mysql and check=pgsql"
	}
	return ""
}

// Statuses is a set of HTTP status codes.
type Statuses struct {
	bits [(maxStatus - minStatus) / 64]uint64 // a bit set; bit n stands for the code minStatus+n
}

// The range of a Statuses. It covers 100 to 599, rounded outward to multiples of 64.
const (
	minStatus = 64
	maxStatus = 640
)

// defaultStatuses pass if Expect is zero, as in HAProxy.
var defaultStatuses = func() (s Statuses) {
	s.add(200, 399)
	return s
}()

// parseStatuses parses codes and ranges, such as "200,204,300-399".
func parseStatuses(text string) (s Statuses, err error) {
	for part := range strings.SplitSeq(text, ",") {
		low, high, isRange := strings.Cut(part, "-")
		if !isRange {
			high = low
		}
		from, err1 := strconv.Atoi(low)
		to, err2 := strconv.Atoi(high)
		if err1 != nil || err2 != nil || from < 100 || to > 599 || from > to {
			return Statuses{}, fmt.Errorf("%q is not a list of codes from 100 to 599, such as 200,300-399", text)
		}
		s.add(from, to)
	}
	return s, nil
}

func (s *Statuses) add(from, to int) {
	for n := from - minStatus; n <= to-minStatus; n++ {
		s.bits[n/64] |= 1 << (n % 64)
	}
}

// Has reports whether s contains code.
func (s *Statuses) Has(code int) bool {
	if code < minStatus || code >= maxStatus {
		return false
	}
	return s.bits[(code-minStatus)/64]>>((code-minStatus)%64)&1 == 1
}
