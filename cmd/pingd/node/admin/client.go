package admin

import (
	"net/http"
)

// LoggedIn returns a transport that sends a secret to admin listeners. If one does not accept the
// first, because secrets are being changed, it gets the next.
func LoggedIn(next http.RoundTripper, secrets []string) http.RoundTripper {
	if len(secrets) == 0 {
		return next
	}
	return loggedIn{next, secrets}
}

type loggedIn struct {
	http.RoundTripper
	secrets []string
}

// RoundTrip implements http.RoundTripper.
func (l loggedIn) RoundTrip(r *http.Request) (*http.Response, error) {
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
	return nil, http.ErrNotSupported // there is at least one secret
}

// CloseIdleConnections closes those of the transport below.
func (l loggedIn) CloseIdleConnections() {
	if c, ok := l.RoundTripper.(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
}

// Authorize adds a secret to the header of a request.
func Authorize(h http.Header, secret string) { h.Set("Authorization", "Bearer "+secret) }
