package http3

import (
	"net"
	"time"
)

// ServerConfig configures Serve. Handle is required.
type ServerConfig struct {
	// Handle is called in a new goroutine for each request. It reads the request from the net.Conn as
	// HTTP/1.1, writes the response as HTTP/1.1 and closes the net.Conn.
	Handle func(net.Conn)
	// FirstRequestTimeout is the timeout for the first request, and for the headers of every
	// request (default 10s).
	FirstRequestTimeout time.Duration
	// IdleTimeout is how long a connection may stay without requests after the first request
	// (default 60s).
	IdleTimeout time.Duration
	// WriteTimeout is the timeout for each write (default 30s).
	WriteTimeout time.Duration
}

func (c ServerConfig) withDefaults() ServerConfig {
	if c.FirstRequestTimeout <= 0 {
		c.FirstRequestTimeout = 10 * time.Second
	}
	if c.IdleTimeout <= 0 {
		c.IdleTimeout = 60 * time.Second
	}
	if c.WriteTimeout <= 0 {
		c.WriteTimeout = 30 * time.Second
	}
	return c
}
