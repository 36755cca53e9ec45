// Package http2 implements HTTP/2 (RFC 9113) for the proxy, toward clients and toward backends.
//
// The proxy implements its rules once, for HTTP/1.1. This package therefore presents each stream as
// a net.Conn that carries one request and its response as HTTP/1.1 text. Package httpconv does the
// conversion. There are three entry points:
//
//	Serve     serves a client connection, with a goroutine for each request
//	Session   serves a client connection for an event loop, which does the I/O
//	Pool      holds connections to one backend; Dial returns a stream for one request
//
// The package has two layers. A machine implements the protocol: frames, flow control, settings,
// HPACK, and the limits on abusive peers. It does no I/O and reads no clock. Bytes go in through
// Receive, events come out through a handler, and Output returns the bytes to send.
//
// A connState adds concurrency. One goroutine reads from the connection and feeds the machine, and
// each stream is used by its own goroutine. All of them hold the connection's lock while they use
// the machine. Only one goroutine writes at a time, and it sends the output of all streams, so
// under load many streams share a system call.
//
// Section numbers in comments refer to RFC 9113, and in hpack.go to RFC 7541. Headers are decoded
// by golang.org/x/net/http2/hpack, and encoded by this package. docs/decisions/0010-http2.md
// compares this package with golang.org/x/net/http2.
package http2
