package exchange

import (
	"time"

	"pingd/proxy/rawconn"
)

// While the Gate is crowded, a client keeps its slot only if it makes use of it. Otherwise a single
// attacker could occupy all slots with idle or slow connections.
const (
	// CrowdedIdleTimeout is how long a connection may then be idle or have incomplete request
	// headers.
	CrowdedIdleTimeout = 500 * time.Millisecond
	// Once a client has been sending a body or receiving a response for crowdedBodyGrace, it must
	// have averaged minBytesPerSecond, which even a very slow link achieves.
	crowdedBodyGrace  = 2 * time.Second
	minBytesPerSecond = 500
)

// IsStreaming reports whether the exchange is an event stream or a gRPC call, in which both sides
// may be silent for any length of time.
func (m *Machine) IsStreaming() bool { return m.streaming }

// ClientTooSlow reports whether the client makes so little progress that it should be evicted while
// the Gate is crowded. The engine evicts it by calling Expired.
func (m *Machine) ClientTooSlow() bool {
	now := m.env.Now
	slow := func(since rawconn.Instant, bytes int64) bool {
		took := now.Sub(since)
		return took > crowdedBodyGrace && float64(bytes) < minBytesPerSecond*took.Seconds()
	}
	switch m.stage {
	case stageReadingHeaders:
		return now.Sub(m.Record.Start) > CrowdedIdleTimeout
	case stageLingering:
		lingeringSince := m.deadline.After(-lingerTime)
		return now.Sub(lingeringSince) > CrowdedIdleTimeout
	case stageForwarding, stageFlushing:
		switch {
		case m.streaming: // silence is normal
		case m.toClient.size() > 0: // the proxy is waiting for the client to read the response
			return slow(max(m.Record.Responded, m.Record.Start), m.Record.Out)
		case m.WantClient() && m.response != responseForwarding: // the proxy is waiting for the request body
			return slow(m.Record.Start, m.Record.In)
		}
	}
	return false
}
