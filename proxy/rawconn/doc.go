// Package rawconn reads and writes sockets with a timeout for each call, at a lower cost than
// net.Conn.
//
// It saves time in two ways. First, on Linux it makes raw system calls, which bypass the Go
// scheduler. On a non-blocking descriptor they return at once, and notifying the scheduler of each
// call would cost more than parsing a request. Second, it does not update the connection's deadline
// if the deadline that is already set is earlier. If that earlier deadline expires, the call simply
// waits again for the remaining time.
//
// The package also has small tools that the proxy's engines share: a cheap monotonic clock
// (Instant), copying in both directions (Tunnel), and a limit on idle backend connections (Spares).
package rawconn
