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
// # Terms
//
//   - A service is a group of interchangeable backends. A route maps a host and path to a service.
//   - The store is pingd's replicated key-value store. Proxies that share a store form a cluster.
//   - A gate (exchange.Gate) is a counting semaphore that limits concurrent connections or requests.
//   - An override is an operator's setting for a backend: drained, or with another weight.
//   - A retry is a further attempt after a backend has failed. A redispatch is a retry that goes to
//     another backend.
//   - With direct server return, the kernel forwards a client's packets to a backend, and the
//     backend replies to the client without passing through the proxy.
//   - In a hot restart, a new process takes over the listening sockets while the old process
//     finishes its requests.
//
// For historical reasons, commands, JSON fields and many identifiers call a backend a "server".
//
// # Tests
//
// The tests start a complete proxy with runProxy, or with runWithTLS for an additional TLS
// listener, and write backends and routes in the syntax of --backend and --route. One of three
// wrappers chooses the environment:
//
//	simulate        fake time and a simulated network
//	inBothTiers     the same, or real time and real sockets under the build tag e2e
//	forEachEngine   like inBothTiers, and under that tag also with event loops; it passes the
//	                test a value for Config.Loops
package proxy
