// Package router parses the routes of the proxy (--route and --proxy-tcp) and decides what happens
// to each HTTP request.
//
// A route has a Pattern (a host and a path prefix), optional Conditions, and a Service. The Service
// holds the backends and the route's other options. ParseSpec turns the text of a route into a
// Spec, from which package proxy builds the Service.
//
// Router implements exchange.Router: it reads a request (exchange.Query, named q in this package)
// and fills in an exchange.Plan (named p). A plan either names the backends (Plan.Set) or holds a
// response that the proxy sends itself (Plan.Own or Plan.File). The first of these steps that
// applies determines the plan:
//
//	the request is an ACME challenge       the challenge response
//	HTTPS is required but was not used     a redirect
//	the site is closed for maintenance     503
//	the path disguises a protected route   400
//	the route's Guard rejects the client   401, 429 or the auth server's response
//	the route has a matching static file   the file
//	the route redirects or has answer=     that response
//	no route or default service applies    404
//	the client exceeds the rate limit      429
//	otherwise                              the service's backends, with the hash key and
//	                                       the backend that the sticky cookie names
//
// The proxy has two engines: event loops, which must never block, and a goroutine per connection.
// When an event loop asks (exchange.Query.InEventLoop) about a request that needs blocking work or a
// backend protocol that the loop does not speak, the router sets exchange.Plan.SwitchEngine. The other
// engine then takes the connection and routes the request again.
package router
