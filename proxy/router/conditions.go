package router

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"pingd/proxy/exchange"
	"pingd/proxy/http1"
)

// Conditions restrict a route to some of the requests for its host and path. They come from the
// route's if-* options. A request must satisfy every kind of condition that is present.
type Conditions struct {
	methods   []string          // the method must be one of these
	clients   []netip.Prefix    // the client must be in one of these networks
	headers   []headerCondition // all of these must match
	listeners []string          // the listener must have one of these names or ports

	// The path must match one of paths or one of pathRegexps.
	paths       []glob
	pathRegexps []*regexp.Regexp
	// The path must also match one of rewriteRegexps, which are the patterns of rewrite= in a
	// route that redirects.
	rewriteRegexps []*regexp.Regexp
}

// headerCondition requires a request header with a matching value.
type headerCondition struct {
	name  string
	value glob
	expr  *regexp.Regexp // used instead of value if not nil
}

// parseHeaderCondition parses NAME, NAME:VALUE or NAME~REGEXP.
func parseHeaderCondition(v string) (h headerCondition, err error) {
	end := strings.IndexAny(v+":", ":~") // end of the name; the added colon covers a bare NAME
	h.name = strings.ToLower(v[:end])
	if !http1.IsToken(h.name) {
		return h, fmt.Errorf("%q is not a valid header name; use X-Canary:1 to require a value, or X-Canary to accept any value", v[:end])
	}
	if expr, ok := strings.CutPrefix(v[end:], "~"); ok {
		if expr, err = url.PathUnescape(expr); err == nil {
			h.expr, err = regexp.Compile(expr)
		}
		return h, err
	}
	value := cmp.Or(strings.TrimPrefix(v[end:], ":"), "*")
	h.value = strings.Split(value, "*")
	for i := range h.value { // decode after splitting, so that %2A is a literal *
		if h.value[i], err = url.PathUnescape(h.value[i]); err != nil {
			return h, fmt.Errorf("%q is not a valid header value; write %%20 for a space and %%25 for %%", value)
		}
	}
	return h, nil
}

func (h *headerCondition) match(value []byte) bool {
	if h.expr != nil {
		return h.expr.Match(value)
	}
	return h.value.match(value)
}

// glob is a pattern in which * matches any sequence of characters. It is stored as the literal
// parts between the asterisks.
type glob []string

// match reports whether text begins with the first part of g, ends with the last part, and contains
// the other parts in order between them.
func (g glob) match(text []byte) bool {
	last := len(g) - 1
	if last == 0 {
		return string(text) == g[0]
	}
	text, ok := bytes.CutPrefix(text, []byte(g[0]))
	for _, part := range g[1:last] {
		var found bool
		_, text, found = bytes.Cut(text, []byte(part))
		ok = ok && found
	}
	return ok && bytes.HasSuffix(text, []byte(g[last]))
}

// setOption applies one option of a route. known is false if key is not a condition.
func (c *Conditions) setOption(key, v string) (known bool, err error) {
	switch key {
	case "if-method":
		for m := range strings.SplitSeq(v, ",") {
			if !http1.IsToken(m) {
				return true, fmt.Errorf("%q is not an HTTP method, such as POST", m)
			}
			c.methods = append(c.methods, m)
		}
	case "if-client":
		for text := range strings.SplitSeq(v, ",") {
			p, err := netip.ParsePrefix(text)
			if addr, addrErr := netip.ParseAddr(text); addrErr == nil {
				p, err = netip.PrefixFrom(addr.Unmap(), addr.Unmap().BitLen()), nil
			}
			if err != nil {
				return true, fmt.Errorf("%q is not an IP address or a network, such as 10.0.0.0/8", text)
			}
			c.clients = append(c.clients, p.Masked())
		}
	case "if-header":
		h, err := parseHeaderCondition(v)
		if err != nil {
			return true, err
		}
		c.headers = append(c.headers, h)
	case "if-path":
		if expr, ok := strings.CutPrefix(v, "~"); ok {
			re, err := regexp.Compile(expr)
			if err != nil {
				return true, fmt.Errorf("%w; lookaheads and backreferences are not supported", err)
			}
			c.pathRegexps = append(c.pathRegexps, re)
			return true, nil
		}
		for text := range strings.SplitSeq(v, ",") {
			validStart := strings.HasPrefix(text, "/") || strings.HasPrefix(text, "*")
			if !validStart || !http1.IsURI(text) {
				return true, fmt.Errorf("%q is not a path pattern, such as /feed or *.css,*.js", text)
			}
			c.paths = append(c.paths, strings.Split(text, "*"))
		}
	case "if-listener":
		for text := range strings.SplitSeq(v, ",") {
			text = strings.TrimPrefix(text, ":")
			if text == "" {
				return true, fmt.Errorf("needs the port or name of a listener, such as 8081")
			}
			c.listeners = append(c.listeners, text)
		}
	default:
		return false, nil
	}
	return true, nil
}

// Listeners returns the listener names and ports given with if-listener.
func (c *Conditions) Listeners() []string {
	if c == nil {
		return nil
	}
	return c.listeners
}

// match reports whether a request satisfies the conditions. path is the request's path without the
// query.
func (c *Conditions) match(q *exchange.Query, path []byte) bool {
	matchesGlob := func(g glob) bool { return g.match(path) }
	matchesRegexp := func(re *regexp.Regexp) bool { return re.Match(path) }
	hasPathCondition := len(c.paths)+len(c.pathRegexps) > 0
	if hasPathCondition && !slices.ContainsFunc(c.paths, matchesGlob) && !slices.ContainsFunc(c.pathRegexps, matchesRegexp) {
		return false
	}
	if len(c.rewriteRegexps) > 0 && !slices.ContainsFunc(c.rewriteRegexps, matchesRegexp) {
		return false
	}
	if len(c.methods) > 0 && !slices.Contains(c.methods, string(q.Request.MethodBytes(q.Buf))) {
		return false
	}
	if len(c.listeners) > 0 && !slices.ContainsFunc(c.listeners, q.Listener.Is) {
		return false
	}
	if len(c.clients) > 0 && !inNetworks(c.clients, q.Client) {
		return false
	}
	for _, h := range c.headers {
		found := false
		q.Request.Each(q.Buf, func(name, value []byte) bool {
			found = strings.EqualFold(string(name), h.name) && h.match(value)
			return !found
		})
		if !found {
			return false
		}
	}
	return true
}
