package auth

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/http1"
)

const (
	// authTimeout limits a request to the auth server.
	authTimeout = 10 * time.Second
	// maxResponseBody limits the body of the auth server's response.
	maxResponseBody = 1 << 20
)

// authServer implements forward authentication for one route.
type authServer struct {
	url             string
	client          *http.Client
	copies          []HeaderCopy
	redirectToLogin func(*exchange.Query, *exchange.Plan) // replaces a 401 response; may be nil
}

// HeaderCopy names a header of the auth server's response, and the request header in which the
// backend receives its value.
type HeaderCopy struct{ from, to string }

// newAuthClient returns the HTTP client that all authServers of a Manager share.
func newAuthClient(dial func(ctx context.Context, addr string) (net.Conn, error)) *http.Client {
	transport := &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 64, IdleConnTimeout: 30 * time.Second}
	if dial != nil {
		transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }
	}
	return &http.Client{
		Timeout: authTimeout,
		// redirects are passed to the client
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     transport,
	}
}

// IsURL reports whether the value of auth= is the URL of an auth server rather than a file name.
func IsURL(v string) bool {
	return strings.HasPrefix(v, "http://") || strings.HasPrefix(v, "https://")
}

// CheckURL returns an error if v is not a valid URL for an auth server.
func CheckURL(v string) error {
	if u, err := url.Parse(v); err != nil || u.Hostname() == "" || u.Fragment != "" || strings.ContainsAny(v, "{}<>$") {
		return fmt.Errorf("%q is not the URL of an auth server, such as http://10.0.0.5:9091/api/authz/forward-auth", v)
	}
	return nil
}

// ParseHeaderCopies parses the value of auth-copy=, a comma-separated list of NAME or
// NAME>NEW-NAME.
func ParseHeaderCopies(v string) (all []HeaderCopy, err error) {
	for pair := range strings.SplitSeq(v, ",") {
		c := HeaderCopy{from: pair, to: pair}
		if from, to, renamed := strings.Cut(pair, ">"); renamed {
			c = HeaderCopy{from: from, to: to}
		}
		if _, err := http1.SetField(c.to, ""); err != nil || !http1.IsToken(c.from) {
			return nil, fmt.Errorf("%q is not a header name, such as Remote-User, or X-Auth-Request-User>X-User to rename it", pair)
		}
		all = append(all, c)
	}
	return all, nil
}

var errAuthServer = &http1.Error{Status: 502, Reason: "no valid response from the auth server"}

// admit asks the auth server whether the request may proceed. If it may not, p holds the response:
// p.Own for an error of the proxy, or p.File for the auth server's response, which is sent like a
// file in memory.
func (a *authServer) admit(q *exchange.Query, p *exchange.Plan) bool {
	ctx, cancel := context.WithTimeout(context.Background(), authTimeout)
	defer cancel()
	resp, err := a.client.Do(a.newSubrequest(ctx, q))
	if err != nil {
		p.Own = errAuthServer
		return false
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 200 && resp.StatusCode < 300 {
		// drain the body so that the connection can be reused
		_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxResponseBody))
		a.copyHeaders(resp.Header, p)
		return true
	}
	if a.redirectToLogin != nil && resp.StatusCode == http.StatusUnauthorized {
		a.redirectToLogin(q, p)
		return false
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBody+1))
	// The auth server has rejected the request. Pass its response to the client, unless the
	// response is unusable.
	if err != nil || len(body) > maxResponseBody || resp.StatusCode < 300 || http.StatusText(resp.StatusCode) == "" {
		p.Own = errAuthServer
		return false
	}
	p.File = exchange.File{Status: resp.StatusCode, Headers: formatHeaders(resp.Header), Body: body, Size: int64(len(body)), TotalSize: int64(len(body))}
	return false
}

// copyHeaders adds the configured headers of the auth server's response h to the request, and
// passes its cookies to the client. It always overwrites the client's own headers of the same
// names, so that a client cannot forge an identity.
func (a *authServer) copyHeaders(h http.Header, p *exchange.Plan) {
	for _, c := range a.copies {
		e, err := http1.SetField(c.to, strings.Join(h.Values(c.from), ","))
		if err != nil {
			e, _ = http1.SetField(c.to, "")
		}
		p.Request = append(p.Request, e)
	}
	for _, v := range h.Values("Set-Cookie") {
		if e, err := http1.AddField("Set-Cookie", v); err == nil {
			p.Response = append(p.Response, e)
		}
	}
}

// unforwardedHeaders are copied neither to the auth server nor from it to the client. They describe
// one message or connection, or the proxy sets them itself.
var unforwardedHeaders = []string{
	"Connection", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade", "Content-Length", "Expect", "Host",
	"Date", "X-Request-Id", "Accept-Ranges", "Range", "Http2-Settings",
}

// newSubrequest returns the request to the auth server. It carries the client's headers and
// describes the original request in X-Forwarded-* and X-Original-* headers. It has no body.
func (a *authServer) newSubrequest(ctx context.Context, q *exchange.Query) *http.Request {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, a.url, nil) // CheckURL has validated the URL
	req.Host = string(q.Request.Host(q.Buf))
	q.Request.Each(q.Buf, func(name, value []byte) bool {
		key := http.CanonicalHeaderKey(string(name))
		describesRequest := strings.HasPrefix(key, "X-Forwarded-") || strings.HasPrefix(key, "X-Original-") // set below
		conditional := strings.HasPrefix(key, "If-")
		if !slices.Contains(unforwardedHeaders, key) && !describesRequest && !conditional {
			req.Header.Add(key, string(value))
		}
		return true
	})
	proto, uri := "http", string(q.Request.Path(q.Buf))
	if q.Secure {
		proto = "https"
	}
	method := string(q.Request.MethodBytes(q.Buf))
	for name, value := range map[string]string{
		"X-Forwarded-Method": method, "X-Forwarded-Proto": proto, "X-Forwarded-Host": req.Host, "X-Forwarded-Uri": uri,
		"X-Forwarded-For": string(q.Client), "X-Real-Ip": string(q.Client),
		"X-Original-Method": method, "X-Original-Uri": uri, "X-Original-Url": proto + "://" + req.Host + uri,
	} {
		req.Header.Set(name, value)
	}
	return req
}

// formatHeaders formats the headers of the auth server's response as header lines for the client.
func formatHeaders(h http.Header) (lines []byte) {
	for name, values := range h {
		if slices.Contains(unforwardedHeaders, name) || !http1.IsToken(name) {
			continue
		}
		for _, v := range values {
			if http1.IsValue(v) {
				lines = append(append(append(append(lines, name...), ": "...), v...), "\r\n"...)
			}
		}
	}
	return lines
}
