// Package resp reads and writes RESP2 and RESP3, the Redis serialization protocol.
//
// Servers read commands with Reader, which enforces Limits and reports errors with the same texts
// as Redis. They write replies with Writer.
//
// Clients read replies from a connection with ReadReply, and take apart replies in memory with
// CutElement and Skip. A client that uses a library to parse replies protects the library with
// CheckedConn.
package resp
