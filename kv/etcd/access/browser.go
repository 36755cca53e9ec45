package access

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// ErrWebPage is the reason why CheckOrigin refuses a request.
var ErrWebPage = errors.New("web pages may not use etcd's API while the cluster has no secret")

// CheckOrigin returns ErrWebPage for a request that a foreign web page may have made a browser send.
// Without secrets the port trusts everybody who can reach it, and a page in a browser on the same
// machine can reach even a loopback address.
//
// A browser sends an Origin header with every request that can write, and with every read across
// origins. To read without that header, a page must point its own host name at the port (DNS
// rebinding), so a browser may read keys only under an IP address or localhost.
func (a *Authority) CheckOrigin(r *http.Request) error {
	if a.Enabled() {
		return nil
	}
	if r.Header.Get("Origin") != "" {
		return ErrWebPage
	}
	browserReadsKeys := r.TLS == nil && strings.HasPrefix(r.UserAgent(), "Mozilla/") && strings.Contains(r.URL.Path, "/keys")
	if !browserReadsKeys {
		return nil
	}
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = strings.Trim(r.Host, "[]")
	}
	if _, err := netip.ParseAddr(host); err != nil && !strings.EqualFold(host, "localhost") {
		return ErrWebPage
	}
	return nil
}
