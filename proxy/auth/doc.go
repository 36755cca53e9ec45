// Package auth authenticates the requests of routes with the auth= option. It supports two
// methods, and a route that has both must pass both.
//
// Basic authentication (RFC 7617) checks a user name and password against an htpasswd file
// with bcrypt hashes. The file is reloaded when it changes.
//
// Forward authentication, like nginx's auth_request, sends the headers of each request to an
// auth server such as Authelia or oauth2-proxy. A 2xx response admits the request. Any other
// response is passed to the client.
//
// # The cost of bcrypt
//
// A browser sends the password with every request, and bcrypt is slow by design, so checking
// every request would limit a route to a few requests per second. Instead, the last correct
// password of each user is cached as a keyed SHA-256 hash, and only other passwords are checked
// with bcrypt. Two limits keep clients that guess passwords from using up the CPU: each client
// may fail only at a low rate, and at most a quarter of the cores run bcrypt at once.
//
// Both bcrypt and the call to an auth server block, which the proxy's event loops must not do.
// Authentication therefore has two steps. Authenticator.Begin never blocks and returns an Attempt.
// If Attempt.MayBlock is true, the router moves the request out of the event loop before it calls
// Attempt.Admit.
//
// Throughout the package, q (exchange.Query) is the request, and p (exchange.Plan) says what the
// proxy does with it. Setting p.Own or p.File makes the proxy send that response instead of asking
// a backend.
package auth
