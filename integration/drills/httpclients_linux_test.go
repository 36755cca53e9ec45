//go:build e2e

package drills

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"pingd/integration/testkit"
)

// httpClients returns the clients that use the proxies, and the probes. A retryable request must
// succeed in time. An unretryable request must end in time, but may fail, because it must not run
// twice. A probe asks a process directly on a survivor (a machine that the drill does not fail),
// and shows whether the host of the test has stalled that process.
func (d *drill) httpClients() []*client {
	const (
		plain   = "http://" + virtualIP + ":8080"
		secure  = "https://" + virtualIP + ":8443"
		tcpMode = "http://" + virtualIP + ":9000" // --proxy-tcp in front of the counters
	)
	clients := []*client{
		{"visit, HTTP/1.1, keep-alive", retryable, d.visit(d.newTransport(keepAliveHTTP1), plain)},
		{"visit, HTTP/2, keep-alive", retryable, d.visit(d.newTransport(keepAliveHTTP2), secure)},
		{"visit, TCP mode, new connection", retryable, d.visit(d.newTransport(newConnections), tcpMode)},
		{"visit, TCP mode, keep-alive", retryable, d.visit(d.newTransport(keepAliveHTTP1), tcpMode)},
		{"GET of the application, HTTPS, new connection", retryable, get(d.newTransport(newConnections), secure+"/shop/")},
		{"POST to the application, HTTP, new connection", unretryable, order(d.newTransport(newConnections), plain+"/shop/order")},
	}
	for _, n := range d.survivors {
		clients = append(clients,
			&client{"pingd on " + n.Name, probe, get(d.newTransport(keepAliveHTTP1), "http://"+n.IP+":8080/alive")},
			&client{"gunicorn on " + n.Name, probe, get(d.newTransport(newConnections), "http://"+n.IP+":8001/")})
	}
	return clients
}

// connectionUse says how an HTTP client uses connections.
type connectionUse int

const (
	newConnections connectionUse = iota // HTTP/1.1, one connection for each request
	keepAliveHTTP1                      // HTTP/1.1 with keep-alive
	keepAliveHTTP2                      // HTTP/2
)

// newTransport returns an HTTP transport on the client machine, whose connections end with the drill.
func (d *drill) newTransport(use connectionUse) *http.Transport {
	return &http.Transport{
		DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
			conn, err := d.site.dial(d.ctx, network, address)
			if err == nil {
				context.AfterFunc(d.ctx, func() { conn.Close() })
			}
			return conn, err
		},
		TLSClientConfig:     d.site.tlsConfig(siteName),
		DisableKeepAlives:   use == newConnections,
		MaxIdleConnsPerHost: maxInFlight,
		ForceAttemptHTTP2:   use == keepAliveHTTP2,
	}
}

// statusError is a response with a status other than 200.
type statusError struct {
	status int
	body   string
}

func (e statusError) Error() string { return fmt.Sprintf("status %d: %s", e.status, e.body) }

// exchange makes one attempt of a request and returns the response body. As in a browser, a GET is
// sent again if its connection breaks, a POST only if it had no connection yet, and an error status is final.
func exchange(ctx context.Context, transport *http.Transport, r *request, method, url, body string) (string, error) {
	var connections atomic.Int32
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connections.Add(1) }})
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	var content []byte
	response, err := transport.RoundTrip(req)
	if err == nil {
		content, err = io.ReadAll(response.Body)
		response.Body.Close()
	}
	// the transport itself retries after a keep-alive connection broke
	r.attempts += max(0, int(connections.Load())-1)
	text := strings.TrimSpace(string(content))
	switch {
	case err != nil && (method == http.MethodGet || connections.Load() == 0):
		return "", resendError{err}
	case err != nil:
		return "", err
	case response.StatusCode != http.StatusOK:
		return "", statusError{status: response.StatusCode, body: text}
	}
	return text, nil
}

func get(transport *http.Transport, url string) func(context.Context, *request) error {
	return func(ctx context.Context, r *request) error {
		_, err := exchange(ctx, transport, r, http.MethodGet, url, "")
		return err
	}
}

// order posts the ID of the request, which the application records.
func order(transport *http.Transport, url string) func(context.Context, *request) error {
	return func(ctx context.Context, r *request) error {
		_, err := exchange(ctx, transport, r, http.MethodPost, url, r.id)
		return err
	}
}

// visit gets a number from the counter and enters it into the ledger.
func (d *drill) visit(transport *http.Transport, url string) func(context.Context, *request) error {
	return func(ctx context.Context, r *request) error {
		body, err := exchange(ctx, transport, r, http.MethodGet, url, "")
		if err != nil {
			return err
		}
		number, err := strconv.ParseInt(body, 10, 64)
		if err != nil {
			return err
		}
		return d.site.visits.acknowledge(number)
	}
}

// startSlowRequest sends a POST through the proxy of one survivor to the application on the other,
// which stays silent until finish is called. finish returns the result of the request.
func (d *drill) startSlowRequest() (finish func() error, err error) {
	proxy, backend := d.survivors[0], d.survivors[1]
	transport, marker := d.newTransport(newConnections), filepath.Join(d.site.shopDir, "slow")
	result := make(chan error, 1)
	go func() {
		for {
			_, err := exchange(d.ctx, transport, &request{}, http.MethodPost, "http://"+proxy.IP+":8080/shop/slow", backend.Name)
			// The application on another machine declines the request.
			if declined, ok := errors.AsType[statusError](err); !ok || declined.status != http.StatusConflict {
				result <- err
				return
			}
		}
	}()
	// The application creates the marker when the request has arrived, and responds once it is
	// removed.
	err = testkit.Poll(d.ctx, func(context.Context) error {
		if len(result) > 0 {
			return nil
		}
		_, err := os.Stat(marker)
		return err
	})
	return func() error { return errors.Join(os.RemoveAll(marker), <-result) }, err
}
