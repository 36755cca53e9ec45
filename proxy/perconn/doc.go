// Package perconn is the proxy's general engine, with one goroutine for each client connection. It
// performs TLS handshakes, serves HTTP/3, tunnels upgraded connections, sends large files, and
// connects to backends that need more than HTTP/1.1 over TCP. Where the event loops of package
// eventloop are not available, it serves all clients. The proxy's rules are in exchange.Machine;
// this package only reads, writes and connects.
//
//	client.serve
//	   waitForRequest     waits for the first bytes of a request, without a buffer
//	   serveRequests      alternates between runActions and waitForEvent (one read, or a pause)
//	      startUpload     a second goroutine, while the request body is still arriving
//	      tunnel          two goroutines, after an upgrade
//
// Each stream of an HTTP/2 or HTTP/3 connection is a client with its own goroutine. The stream is a
// net.Conn that carries HTTP/1.1 text, so the same code serves it.
//
// # Uploads
//
// A backend may respond before it has read the request body, so the proxy must forward the body and
// wait for the response at the same time. The client's goroutine reads from the backend, and a
// helper goroutine forwards the body. Both use the machine while holding requestState.machineMu,
// which they release around blocking reads and writes. Only the client's goroutine performs the
// machine's actions, apart from writing the body. The helper leaves the other actions in
// pendingActions and interrupts the read from the backend.
//
// # Overload
//
// exchange.Gate limits the number of concurrent requests, and is "crowded" while clients wait for
// one of its slots. The engine then runs an eviction round at short intervals. Each client records
// what the proxy is waiting for it to do (waitReason), and is evicted if the proxy has waited for
// too many rounds.
package perconn
