// Package httpconv converts between the messages of HTTP/2 or HTTP/3 and the text of HTTP/1.1.
//
// The proxy implements routing, retries, timeouts and header rewriting once, for HTTP/1.1. Packages
// http2 and http3 convert each stream to HTTP/1.1 text on the way in and back on the way out, so that
// every protocol is subject to the same rules.
//
//	header list to text   AppendRequest, AppendResponse, AppendChunk, AppendLastChunk
//	text to header list   Reader, with EachRequestField and EachResponseField
//
// A header list can hold bytes that have a meaning in HTTP/1.1, such as a line break in a value, and
// could thereby smuggle a second request to a backend. The Append functions reject every message
// whose text would mean something other than its header list (RFC 9113 section 10.3).
//
// The package also defines the limits that HTTP/2 and HTTP/3 have in common. It does no I/O.
package httpconv
