// Package socket has what servers and clients need of connections beyond package net:
// accepting that survives temporary errors, a limit of connections that
// unauthenticated clients cannot exhaust, dialing that survives lost packets, and a look at the socket below TLS.
package socket
