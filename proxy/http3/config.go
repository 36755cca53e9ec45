package http3

import (
	"net"
	"time"
)

// Limits on what a client can make the proxy hold. They have the same values as in package http2, so
// that a client gains nothing by choosing one protocol over the other.
const (
	// connWindow is the largest receive window of a connection.
	connWindow = 1 << 20
	// streamWindow is the initial receive window of a stream.
	streamWindow = 128 << 10
	// maxGrowth is how much the window of a stream may grow while its body is read as fast as it arrives.
	maxGrowth = 512 << 10
	// maxHeaderList limits the decoded headers of a message. Each header counts with 32 bytes of overhead.
	maxHeaderList = 48 << 10
	// resetAllowance is by how many the canceled requests may outnumber the completed ones in a minute.
	resetAllowance = 1000
)

// shutdownDelay is how long a connection without requests stays open after GOAWAY.
const shutdownDelay = 500 * time.Millisecond

// ServerConfig configures Serve. Handle is required.
type ServerConfig struct {
	// Handle is called in a new goroutine for each request. It reads the request from the net.Conn as
	// HTTP/1.1, writes the response as HTTP/1.1 and closes the net.Conn.
	Handle func(net.Conn)
	// First is the timeout for the first request, and for the headers of every request (default 10s).
	First time.Duration
	// Idle is how long a connection may stay without requests after the first one (default 60s).
	Idle time.Duration
	// Stall is the timeout for each write (default 30s).
	Stall time.Duration
}

func (c ServerConfig) withDefaults() ServerConfig {
	if c.First <= 0 {
		c.First = 10 * time.Second
	}
	if c.Idle <= 0 {
		c.Idle = 60 * time.Second
	}
	if c.Stall <= 0 {
		c.Stall = 30 * time.Second
	}
	return c
}
