// Package proxy implements the proxy role: an HTTP and TCP reverse proxy whose backends may come
// and go while it runs. This package holds the configuration, the listeners, the TCP proxy, the
// access log, the status and the operators' API. It assembles the packages below it, which do the
// rest.
//
// The backends of each service come from a Source, such as a fixed list or keys in the store. An
// upstream.Set health-checks them, balances requests among them and pools their connections. A new
// backend is checked at once and gets traffic after its first successful check. A removed backend
// gets no new requests and finishes the ones in flight. No reload is needed.
//
// HTTP connections are served by one of two engines. Package eventloop serves the common kinds of
// requests on a few threads and is the faster one. Package perconn runs a goroutine per connection
// and can serve everything, so an event loop passes it any connection that needs more. Both engines
// ask router.Router what to do with each request, follow the rules of package exchange, and record
// the finished request in the access log, the request history and the metrics.
//
// For historical reasons, commands, JSON fields and many identifiers call a backend a "server".
package proxy
