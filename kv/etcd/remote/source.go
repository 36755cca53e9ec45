package remote

import (
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"
)

// Source says how to reach an etcd cluster.
type Source struct {
	Endpoints      []string    // HOST:PORT of members, tried in order
	TLS            *tls.Config // nil for plain HTTP
	User, Password string      // User is empty if the cluster needs no login
}

const urlHint = "\nhint: etcd://[USER:PASSWORD@]HOST:2379[,HOST:2379...], or etcds:// for TLS"

// IsURL reports whether text has the scheme etcd:// or etcds://.
func IsURL(text string) bool {
	scheme, _, ok := strings.Cut(strings.ToLower(text), "://")
	return ok && (scheme == "etcd" || scheme == "etcds")
}

// ParseURL parses etcd://[USER:PASSWORD@]HOST[:PORT][,HOST[:PORT]...]. The scheme etcds selects TLS.
// A password without a user is the password of root. Errors do not contain the password.
func ParseURL(text string) (Source, error) {
	var s Source
	if !IsURL(text) {
		return s, errors.New("is not the address of an etcd cluster" + urlHint)
	}
	scheme, rest, _ := strings.Cut(text, "://")
	if strings.EqualFold(scheme, "etcds") {
		s.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		user, password, hasUser := strings.Cut(rest[:at], ":")
		if !hasUser {
			user, password = "", user
		}
		if user == "" {
			user = "root"
		}
		s.User, s.Password, rest = unescape(user), unescape(password), rest[at+1:]
	}
	rest = strings.TrimSuffix(rest, "/")
	if strings.ContainsAny(rest, "/?#") {
		return Source{}, errors.New("must have only hosts after the scheme: all keys are copied" + urlHint)
	}
	for endpoint := range strings.SplitSeq(rest, ",") {
		host, port, err := net.SplitHostPort(endpoint)
		if err != nil {
			host, port = strings.Trim(endpoint, "[]"), "2379"
		}
		if host == "" {
			return Source{}, errors.New("has no host" + urlHint)
		}
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return Source{}, errors.New("has a port that is not a number from 1 to 65535" + urlHint)
		}
		s.Endpoints = append(s.Endpoints, net.JoinHostPort(host, port))
	}
	return s, nil
}

// unescape decodes percent escapes. It returns s unchanged if s is not validly escaped.
func unescape(s string) string {
	if plain, err := url.PathUnescape(s); err == nil {
		return plain
	}
	return s
}
