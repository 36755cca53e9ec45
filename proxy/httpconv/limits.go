package httpconv

import "time"

// Limits on the memory and the work that a peer can cause. HTTP/2 and HTTP/3 share them, so that a
// client gains nothing by choosing one protocol over the other.
const (
	// ConnWindow is the receive window of a connection.
	ConnWindow = 1 << 20
	// StreamWindow is the initial receive window of a stream.
	StreamWindow = 128 << 10
	// MaxWindowGrowth is how much receive windows may grow while bodies are read as fast as they
	// arrive. It applies to all streams of a connection together in HTTP/2, and to each stream in
	// HTTP/3.
	MaxWindowGrowth = 512 << 10
	// MaxHeaderList limits the decoded headers of a message. Each header counts with 32 bytes of
	// overhead.
	MaxHeaderList = 48 << 10
	// ResetAllowance is by how many the canceled requests may outnumber the completed requests in a
	// minute. A browser that leaves a page cancels up to 100 at once.
	ResetAllowance = 1000
)

// ShutdownDelay is how long a connection stays open after its first GOAWAY frame, even if it has no
// requests. The client may have sent requests before it received the frame. HTTP/2 still serves
// them, and HTTP/3 rejects them in a way that lets the client retry.
const ShutdownDelay = 500 * time.Millisecond
