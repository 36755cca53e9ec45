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
	// authWait is how long a request waits for the decision about it.
	authWait = 10 * time.Second
	// longestRefusal bounds the page that the visitor gets in place of the route.
	longestRefusal = 1 << 20
)

// authServer is a program that decides about each request of a route, such as Authelia or oauth2-proxy: status 2xx
// admits it, and the visitor gets every other response.
type authServer struct {
	url    string
	client *http.Client
	copies []HeaderCopy
	login  func(*exchange.Query, *exchange.Plan) // answers in place of status 401 (nil: nothing does)
}

// HeaderCopy is a header of the decision that the servers of the route get.
type HeaderCopy struct{ from, to string }

// newAuthClient returns the client for all authServers of a Router.
func newAuthClient(dial func(ctx context.Context, addr string) (net.Conn, error)) *http.Client {
	transport := &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 64, IdleConnTimeout: 30 * time.Second}
	if dial != nil {
		transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }
	}
	return &http.Client{
		Timeout:       authWait,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // they are for the visitor
		Transport:     transport,
	}
}

// IsURL reports whether auth= names a server, and no file.
func IsURL(v string) bool {
	return strings.HasPrefix(v, "http://") || strings.HasPrefix(v, "https://")
}

// CheckURL returns what is wrong with the address of an authServer.
func CheckURL(v string) error {
	if u, err := url.Parse(v); err != nil || u.Hostname() == "" || u.Fragment != "" || strings.ContainsAny(v, "{}<>$") {
		return fmt.Errorf("%q is not the address of a server that decides about requests, such as http://10.0.0.5:9091/api/authz/forward-auth", v)
	}
	return nil
}

// ParseHeaderCopies parses "NAME,NAME>NEW-NAME".
func ParseHeaderCopies(v string) (all []HeaderCopy, err error) {
	for pair := range strings.SplitSeq(v, ",") {
		c := HeaderCopy{from: pair, to: pair}
		if from, to, renamed := strings.Cut(pair, ">"); renamed {
			c = HeaderCopy{from, to}
		}
		if _, err := http1.SetField(c.to, ""); err != nil || !http1.IsToken(c.from) {
			return nil, fmt.Errorf("%q is not the name of a header, such as Remote-User, or X-Auth-Request-User>X-User to rename it", pair)
		}
		all = append(all, c)
	}
	return all, nil
}

var errNoDecision = &http1.Error{Status: 502, Reason: "the server that decides about visitors does not answer"}

// admit reports whether the server admits the request. If not, p holds the answer.
func (a *authServer) admit(q *exchange.Query, p *exchange.Plan) bool {
	ctx, cancel := context.WithTimeout(context.Background(), authWait)
	defer cancel()
	resp, err := a.client.Do(a.question(ctx, q))
	if err != nil {
		p.Own = errNoDecision
		return false
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 200 && resp.StatusCode < 300 {
		_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, longestRefusal)) // so that the connection can be used again
		a.told(resp.Header, p)
		return true
	}
	if a.login != nil && resp.StatusCode == http.StatusUnauthorized {
		a.login(q, p)
		return false
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, longestRefusal+1))
	if err != nil || len(body) > longestRefusal || resp.StatusCode < 300 || http.StatusText(resp.StatusCode) == "" {
		p.Own = errNoDecision
		return false
	}
	p.File = exchange.File{Status: resp.StatusCode, Fields: fieldLines(resp.Header), Body: body, Size: int64(len(body)), All: int64(len(body))}
	return false
}

// told passes on what a decision says about the visitor. The visitor's own headers of these names never count.
func (a *authServer) told(h http.Header, p *exchange.Plan) {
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

// ofThisHop are fields that belong to a message or a connection, and those that the proxy writes itself.
var ofThisHop = []string{
	"Connection", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade", "Content-Length", "Expect", "Host",
	"Date", "X-Request-Id", "Accept-Ranges", "Range", "Http2-Settings",
}

// question returns the request about the request of q: with its headers, and without its body.
func (a *authServer) question(ctx context.Context, q *exchange.Query) *http.Request {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, a.url, nil) // the address was checked
	req.Host = string(q.Request.Host(q.Buf))
	q.Request.Each(q.Buf, func(name, value []byte) bool {
		key := http.CanonicalHeaderKey(string(name))
		if !slices.Contains(ofThisHop, key) && !strings.HasPrefix(key, "X-Forwarded-") && !strings.HasPrefix(key, "X-Original-") && !strings.HasPrefix(key, "If-") {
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

// fieldLines returns the headers of a refusal for the visitor.
func fieldLines(h http.Header) (lines []byte) {
	for name, values := range h {
		if slices.Contains(ofThisHop, name) || !http1.IsToken(name) {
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
