// Package counter implements the visit counter: GET / increments a number in the store and returns
// the new value. The store is reached through an Incrementer, and the counter announces its address
// to the proxies through a Registrar.
//
// # Batching and retries
//
// A replicated write takes much longer than an HTTP request, so the counter does not make one write
// per visit. It has one call to the store in flight at a time, and all visits that arrive meanwhile
// share the next call. Each visit still gets its own number.
//
// Every visit has a token, and the store counts each token once. A visit is therefore not counted
// twice when the call to the store is retried, or when a proxy retries the request. The token is
// made from the request's Idempotency-Key header, or generated if there is none.
//
// # Goroutines
//
//	conn.serve        one per connection; parses requests and queues their visits
//	batcher.run       calls Incrementer.Incr with the waiting visits
//	batcher.deliver   writes the responses without blocking, with one write per connection
//	Counter.sweep     periodically closes slow and idle connections, and responds to
//	                  visits that have timed out
//
// The counter has its own small HTTP/1.1 server, built on the parser in proxy/http1. It supports
// pipelining. It accepts GET and HEAD requests without a body, and closes the connection after any
// request that has one.
package counter
