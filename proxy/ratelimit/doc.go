// Package ratelimit limits the request rate of each client. It reads no clock and does no I/O: the
// caller passes the time and the counts of other proxies.
//
// A client is an IPv4 address, or the /64 network of an IPv6 address, since that is what one
// subscriber gets. Each client has a token bucket that holds Rate.Burst requests and refills at a
// constant rate. The bucket is stored as one number, the time at which it will be full again. The
// distance from now to that time is the client's debt.
//
// Memory use is fixed. The table has room for 65,536 clients and is organized like a CPU cache: a
// client hashes to a set of eight entries, and the entry with the least debt is evicted. An evicted
// client starts again with a full bucket, so any error is in the client's favour.
//
// Proxies that share a limit report their busy clients to each other several times a second (Drain)
// and subtract the requests that the others admitted (Charge). A client that spreads its requests
// over n proxies can exceed its burst by the requests that n-1 proxies admit between two reports.
package ratelimit
