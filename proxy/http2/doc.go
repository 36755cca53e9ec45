// Package http2 serves HTTP/2 clients and talks HTTP/2 to servers (RFC 9113). Each
// stream is a net.Conn that carries one exchange of HTTP/1.1, so requests of both
// protocols take the same path through the proxy.
//
//	Serve      a client's connection: calls ServerConfig.Handle with each request's stream
//	Session    the same for an event loop, which reads and writes
//	Pool       connections to a server: Dial returns a stream for one request
//
// There are three layers:
//
//	machine    frames, windows, settings, HPACK and limits, without I/O or a clock:
//	           peer --bytes--> Receive --> handler; peer <--bytes-- Output
//	translate  HTTP/2 fields to HTTP/1.1 text and back (package httpconv).
//	           Messages whose fields could change the meaning of the text are refused
//	           (RFC 9113 section 10.3)
//	conn       the connection's goroutines. One reads and feeds the machine; each stream
//	           has a goroutine that reads and writes. All hold the connection's lock while
//	           they use the machine. One writer at a time sends the output of all streams,
//	           so under load many streams share a system call
//
// HPACK is read by golang.org/x/net/http2/hpack, and written by encoder. docs/decisions/0010-http2.md compares this
// package with golang.org/x/net/http2.
package http2
