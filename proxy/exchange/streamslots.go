package exchange

import "net"

// StreamSlots hands out slots of the Gate to the requests of one HTTP/2 connection. One request at
// a time uses the slot of the connection itself. Package perconn implements the interface for the
// connections that it passes to the event loops.
type StreamSlots interface {
	// Take takes a slot for a request and returns the function that frees it. It returns nil if no
	// slot is free.
	Take() (free func())
	// Serve serves the request on stream in a new goroutine and then closes the stream. free frees
	// the request's slot. If free is nil, the goroutine first waits for a slot.
	Serve(stream net.Conn, free func())
	// OnEvict sets the function that is called when the connection should close after its current
	// requests, to make room for other clients.
	OnEvict(do func())
	// Close frees the slot of the connection as soon as no request uses it.
	Close()
}
