//go:build deep

package proxy

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// The tests in this file repeat some fake-time tests with the event loops, which need real sockets
// and real time. They can fail on an overloaded machine.

// Server-sent events are forwarded without delay.
func TestEventDelayInEventLoops(t *testing.T) {
	for name, delays := range eventDelays(t) {
		slices.Sort(delays)
		if median := delays[len(delays)/2]; median > 20*time.Millisecond {
			t.Errorf("%s: an event takes %v", name, median)
		}
	}
}

// A client that is in its TLS handshake when the proxy stops is still served.
func TestHandshakeWhileStoppingInEventLoops(t *testing.T) {
	for _, protocol := range []string{"http/1.1", "h2"} {
		t.Run(protocol, func(t *testing.T) { testHandshakeWhileStopping(t, protocol) })
	}
}

// Once the only backend has been down for longer than Config.Hold, requests fail at once.
func TestLastBackendStaysDownInEventLoops(t *testing.T) {
	testLastBackendStaysDown(t, 500*time.Millisecond /* tolerance */)
}

// A client that uploads at the minimum rate is not evicted from a full proxy.
func TestSlowSenderInEventLoops(t *testing.T) {
	for _, h2 := range []bool{false, true} {
		t.Run(fmt.Sprint("HTTP/2 ", h2), func(t *testing.T) { testSlowSender(t, h2) })
	}
}

// A client that reads slowly gets its entire response, although the keep-alive timeout expires.
func TestSlowReaderIsNotIdleInEventLoops(t *testing.T) {
	testSlowReaderAfterKeepAlive(t)
}
