// Package socket provides the connection helpers that package net lacks: an accept loop that
// survives temporary errors, a connection limit that unauthenticated clients cannot exhaust, a
// dialer that recovers quickly from lost packets, and functions that inspect a socket without
// reading from it.
package socket
