// Package adminclient holds what the clients of a node's admin listener need: the login with a
// secret, and the format of the log endpoint. The monitor and the command line both use it.
package adminclient

import (
	"net/http"
)

// WithSecrets returns a transport that sends a secret with every request. If the listener rejects
// the secret, which happens while secrets are being rotated, the transport tries the next secret.
func WithSecrets(next http.RoundTripper, secrets []string) http.RoundTripper {
	if len(secrets) == 0 {
		return next
	}
	return secretTransport{next, secrets}
}

type secretTransport struct {
	http.RoundTripper
	secrets []string
}

// RoundTrip implements http.RoundTripper.
func (l secretTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	for i, secret := range l.secrets {
		try := r.Clone(r.Context())
		Authorize(try.Header, secret)
		if i > 0 && r.GetBody != nil {
			body, err := r.GetBody()
			if err != nil {
				return nil, err
			}
			try.Body = body
		}
		resp, err := l.RoundTripper.RoundTrip(try)
		if err != nil || resp.StatusCode != http.StatusUnauthorized || i == len(l.secrets)-1 {
			return resp, err
		}
		_ = resp.Body.Close()
	}
	return nil, http.ErrNotSupported // not reached: there is at least one secret
}

// CloseIdleConnections closes the idle connections of the underlying transport.
func (l secretTransport) CloseIdleConnections() {
	if c, ok := l.RoundTripper.(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
}

// Authorize adds a secret to the headers of a request.
func Authorize(h http.Header, secret string) { h.Set("Authorization", "Bearer "+secret) }
