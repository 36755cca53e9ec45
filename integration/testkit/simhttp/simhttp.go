// Package simhttp runs HTTP servers and clients on the network of a test: the simulated one in
// testkit.Simulate, else loopback. It is separate from testkit so that other tests do not link net/http.
package simhttp

import (
	"net/http"
	"net/http/httptest"

	"pingd/integration/testkit"
)

// NewServer is httptest.NewServer on the network of the test. The server is closed when the test ends.
// Use Client to reach it.
func NewServer(t testkit.TB, handler http.Handler) *httptest.Server {
	t.Helper()
	server := NewUnstartedServer(t, handler)
	server.Start()
	return server
}

// NewUnstartedServer is NewServer for a caller that changes settings and then calls Start or StartTLS.
func NewUnstartedServer(t testkit.TB, handler http.Handler) *httptest.Server {
	t.Helper()
	server := &httptest.Server{Listener: testkit.Listen(t), Config: &http.Server{Handler: handler}}
	t.Cleanup(server.Close)
	return server
}

// Transport returns a transport on the network of the test. Its idle connections are closed when the test ends.
func Transport(t testkit.TB) *http.Transport {
	t.Helper()
	transport := &http.Transport{DialContext: testkit.Dialer(t).DialContext}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// Client returns a client with a new Transport.
func Client(t testkit.TB) *http.Client {
	t.Helper()
	return &http.Client{Transport: Transport(t)}
}
