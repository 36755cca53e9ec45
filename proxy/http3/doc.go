// Package http3 serves HTTP/3 clients (RFC 9114).
//
// The proxy implements its rules once, for HTTP/1.1. Serve therefore presents each request as a
// net.Conn: the handler reads the request from it as HTTP/1.1 text and writes the response to it as
// HTTP/1.1 text. Package httpconv does the conversion, which is the same as for HTTP/2.
//
// QUIC, including streams and flow control, comes from github.com/quic-go/quic-go. This package adds
// the HTTP/3 frames, the control streams and the limits on abusive clients. Headers are compressed
// with the static table of QPACK only. There is no server push, and no 0-RTT.
//
// A connection has one goroutine that accepts request streams, one that accepts unidirectional
// streams, and one for each open stream.
package http3
