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

// fastcgiOption applies an option whose name begins with "fastcgi-".
func (b *Backend) fastcgiOption(key, value string) (rule string, known bool) {
	text, err := url.PathUnescape(value)
	if err != nil || text == "" || strings.ContainsRune(text, 0) {
		text = ""
	}
	switch key {
	case "fastcgi-root":
		if b.Site.Root = text; !strings.HasPrefix(text, "/") {
			return fmt.Sprintf("%s %q is not the directory of the scripts, such as /srv/www", key, value), true
		}
	case "fastcgi-index":
		if b.Site.Index = text; path.Ext(text) == "" || strings.Contains(text, "/") {
			return fmt.Sprintf("%s %q is not the name of a script, such as %s", key, value, fastcgi.DefaultIndex), true
		}
	case "fastcgi-script":
		if b.Site.Front = text; !strings.HasPrefix(text, "/") {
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

// fastcgiRule completes the Site, or returns what is wrong with it.
func (b *Backend) fastcgiRule() string {
	switch {
	case !b.FastCGI && b.Site != fastcgi.Site{}:
		return "fastcgi- options are for a server with proto=fastcgi"
	case !b.FastCGI:
		return ""
	case b.TLS.On:
		return "FastCGI has no TLS: leave https:// out"
	case b.Site.Root == "":
		return "proto=fastcgi needs the directory of the scripts: fastcgi-root=/srv/www, or root=/srv/www of a route, whose other files the proxy serves"
	}
	b.Site.Index = cmp.Or(b.Site.Index, fastcgi.DefaultIndex)
	return ""
}

// dialFastCGI connects for a request of a visitor at src that has come to dst. Each request has a connection of its
// own, so it uses the address that the last check has found for the server's name.
func (s *Server) dialFastCGI(ctx context.Context, b *Backend, src, dst netip.AddrPort) (c net.Conn, err error) {
	addr, known := s.addr, s.resolved.Load()
	if known != nil {
		addr = known.String()
	}
	c, err = s.connect(ctx, addr, b, src, dst)
	if err != nil && addr != s.addr { // which may have changed
		s.resolved.CompareAndSwap(known, nil)
		c, err = s.connect(ctx, s.addr, b, src, dst)
	}
	if err != nil {
		return nil, err
	}
	return s.speakFastCGI(c, b, src, dst), nil
}

// speakFastCGI returns c as a connection for a request of a visitor at src that has come to dst.
func (s *Server) speakFastCGI(c net.Conn, b *Backend, src, dst netip.AddrPort) net.Conn {
	return fastcgi.NewConn(c, &b.Site, fastcgi.Addrs{Client: src, Local: dst}, func(text string) {
		s.set.log.Warn("message of a FastCGI application", "backend", s.name, "text", printed(text))
	})
}
