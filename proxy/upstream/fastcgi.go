package upstream

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path"
	"strings"

	"pingd/proxy/fastcgi"
	"pingd/proxy/http1"
)

// applyFastCGIOption applies an option whose name begins with "fastcgi-". It returns a message for
// the user if the value is invalid. known is false if there is no such option.
func (b *Backend) applyFastCGIOption(key, value string) (problem string, known bool) {
	text, err := url.PathUnescape(value)
	if err != nil || text == "" || strings.ContainsRune(text, 0) {
		text = ""
	}
	switch key {
	case "fastcgi-root":
		b.Site.Root = text
		if !strings.HasPrefix(text, "/") {
			return fmt.Sprintf("%s %q is not the directory of the scripts, such as /srv/www", key, value), true
		}
	case "fastcgi-index":
		b.Site.Index = text
		if path.Ext(text) == "" || strings.Contains(text, "/") {
			return fmt.Sprintf("%s %q is not the name of a script, such as %s", key, value, fastcgi.DefaultIndex), true
		}
	case "fastcgi-script":
		b.Site.Front = text
		if !strings.HasPrefix(text, "/") {
			return fmt.Sprintf("%s %q is not the path of a script, such as /%s", key, value, fastcgi.DefaultIndex), true
		}
	case "fastcgi-param":
		name, v, ok := strings.Cut(text, ":")
		if !ok || !http1.IsToken(name) || strings.Contains(name, "=") {
			return fmt.Sprintf("%s %q is not NAME:VALUE, such as APP_ENV:production", key, value), true
		}
		b.Site.Params += name + "=" + v + "\x00"
	default:
		return "", false
	}
	return "", true
}

// validateFastCGI fills in the defaults of Site. It returns a message for the user if the FastCGI
// options do not fit together, and "" otherwise.
func (b *Backend) validateFastCGI() string {
	switch {
	case !b.FastCGI && b.Site != fastcgi.Site{}:
		return "fastcgi- options are for a backend with proto=fastcgi"
	case !b.FastCGI:
		return ""
	case b.TLS.On:
		return "FastCGI does not support TLS: remove https://"
	case b.Site.Root == "":
		return "proto=fastcgi needs the directory of the scripts: fastcgi-root=/srv/www, or root=/srv/www on the route if the proxy should also serve the static files"
	}
	b.Site.Index = cmp.Or(b.Site.Index, fastcgi.DefaultIndex)
	return ""
}

// dialFastCGI connects for a request from the client src to the local address dst. Each request
// needs a new connection, so it avoids a DNS lookup by using the address that the last health check
// found.
func (s *Server) dialFastCGI(ctx context.Context, b *Backend, src, dst netip.AddrPort) (c net.Conn, err error) {
	addr, known := s.addr, s.resolved.Load()
	if known != nil {
		addr = known.String()
	}
	c, err = s.connect(ctx, addr, b, src, dst)
	if err != nil && addr != s.addr { // the name may now resolve to another address
		s.resolved.CompareAndSwap(known, nil)
		c, err = s.connect(ctx, s.addr, b, src, dst)
	}
	if err != nil {
		return nil, err
	}
	return s.wrapFastCGI(c, b, src, dst), nil
}

// wrapFastCGI makes c speak FastCGI for a request from the client src to the local address dst.
func (s *Server) wrapFastCGI(c net.Conn, b *Backend, src, dst netip.AddrPort) net.Conn {
	return fastcgi.NewConn(c, &b.Site, fastcgi.Addrs{Client: src, Local: dst}, func(text string) {
		s.set.log.Warn("message from a FastCGI application", "backend", s.name, "text", sanitize(text))
	})
}
