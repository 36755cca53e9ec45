// Package http1 parses and writes HTTP/1.x messages. It is strict, and does no I/O.
//
// This package decides what a sequence of bytes means to the proxy. To prevent request smuggling,
// it rejects requests that two implementations could interpret differently: both Content-Length and
// Transfer-Encoding, a bare LF, a folded line, a NUL, whitespace before a colon, or a second Host.
// A few such mistakes are common in responses, and are normalized there instead. Everything else is
// forwarded byte for byte, except for the hop-by-hop headers (RFC 9110 section 7.6.1).
//
// The package has three parts:
//
//	Request.Parse, Response.Parse     parse the start line and the headers
//	Chunked.Next, Chunked.Scan        find the data and the end of a chunked body
//	Request.Append, Response.Append   write the start line and the headers for the next hop
//
// As in RFC 9110, a "field" is a header or a trailer. The "header section" in this package includes
// the start line and the empty line after the headers.
//
// A parsed message holds offsets into the buffer from which it was parsed, and no copies. The
// caller must pass the same buffer to every later call, and must not change the header section in
// between. Parsing and forwarding do not allocate. The zero value of every type is ready to use,
// and no type is safe for concurrent use.
package http1
