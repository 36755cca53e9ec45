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

func TestEventDelayInEventLoops(t *testing.T) {
	for name, delays := range eventDelays(t) {
		slices.Sort(delays)
		if median := delays[len(delays)/2]; median > 20*time.Millisecond {
			t.Errorf("%s: an event takes %v", name, median)
		}
	}
}

func TestHandshakeWhileStoppingInEventLoops(t *testing.T) {
	for _, protocol := range []string{"http/1.1", "h2"} {
		t.Run(protocol, func(t *testing.T) { testHandshakeWhileStopping(t, protocol) })
	}
}

func TestLastBackendStaysDownInEventLoops(t *testing.T) {
	testLastBackendStaysDown(t, 500*time.Millisecond)
}

func TestSlowSenderInEventLoops(t *testing.T) {
	for _, h2 := range []bool{false, true} {
		t.Run(fmt.Sprint("HTTP/2 ", h2), func(t *testing.T) { testSlowSender(t, h2) })
	}
}

func TestSlowReaderIsNotIdleInEventLoops(t *testing.T) {
	testSlowReaderAfterKeepAlive(t)
}
