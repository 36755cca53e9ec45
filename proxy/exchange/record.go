package exchange

import (
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// Record describes a request that has ended. A Record and the memory to which it points are valid
// only until the function that receives it returns.
type Record struct {
	// Client is the address of the original client, even if the request came through trusted
	// proxies. Method, Target and Host are as received; they are empty if the request could not be
	// parsed.
	Client, Method, Target, Host []byte
	// Server is the last backend that was tried, or nil.
	Server *upstream.Server
	// Service is the name of the service, or empty for the unnamed default service. ID is the
	// request ID, if there is one.
	Service string
	ID      []byte
	// Secure is true for requests over TLS. HTTP2 is true for both HTTP/2 and HTTP/3, and HTTP3
	// only for HTTP/3.
	Secure, HTTP2, HTTP3 bool
	// Why is the reason why the last backend was picked.
	Why upstream.Reason
	// Failed holds the first failed attempts, and FailedCount counts all of them.
	Failed      [4]Attempt
	FailedCount int
	// Status is the status that the client got, 0 for none.
	Status int
	// End says how the exchange ended: EndOK or what went wrong.
	End string
	// Start is when the first byte of the request arrived. For the last attempt, Picked is when the
	// request got a slot of the backend, Connected when it had a connection, and Responded when the
	// response headers arrived. Done is when the request ended. Steps that were not reached are 0.
	Start, Picked, Connected, Responded, Done rawconn.Instant
	// Retries counts all retries, and Redispatches the retries that went to a different backend.
	Retries, Redispatches int
	// In and Out count body bytes from and to the client, chunk framing included.
	In, Out int64
	// Reused is true if the backend connection had carried a request before.
	Reused bool
}

// Attempt is a failed attempt to get a response from a backend.
type Attempt struct {
	Server  *upstream.Server
	Failure Failure
	At      rawconn.Instant
}

// Fail records a failed attempt on r.Server.
func (r *Record) Fail(f Failure, now rawconn.Instant) {
	if r.FailedCount < len(r.Failed) {
		r.Failed[r.FailedCount] = Attempt{Server: r.Server, Failure: f, At: now}
	}
	r.FailedCount++
}

// Values of Record.End. For other own responses of the proxy, End is the reason that the response
// gives.
const (
	EndOK          = "ok"
	EndRefused     = "request refused: " // followed by the reason
	EndClientGone  = "the client went away"
	EndClientStall = "the client stalled"
	EndTruncated   = "the backend's response ended early"
	EndStalled     = "the backend stalled in its response"
	EndEarly       = "the backend responded before the request was complete"
	EndTunnel      = "tunnel closed"
	EndStopped     = "the proxy stopped"
)

// Recorder stores the records of one worker.
type Recorder interface {
	// Record stores the record of a request that has ended. It must not block.
	Record(*Record)
	// Flush forwards the stored records. The worker calls it when it is idle.
	Flush()
}
