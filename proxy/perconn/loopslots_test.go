package perconn

import (
	"testing"

	"pingd/proxy/exchange"
)

// TestBusyConnectionIsNotEvicted: while the Gate is crowded, an HTTP/2 connection is evicted only
// if it has no request, regardless of which request uses the connection's own slot.
func TestBusyConnectionIsNotEvicted(t *testing.T) {
	l, leave := New(exchange.Config{Gate: exchange.NewGate(4), HTTP2: exchange.NewGate(4)}).openSlots()
	rounds := func() {
		for range exchange.IdleEvictionRounds + 1 {
			l.evictIfIdle()
		}
	}
	first, second := l.Take(), l.Take()
	first()
	if rounds(); leave.Err() != nil {
		t.Error("the connection ends during its second request")
	}
	second()
	if rounds(); leave.Err() == nil {
		t.Error("an idle connection keeps its slot")
	}
}
