package perconn

import (
	"testing"

	"pingd/proxy/exchange"
)

// TestBusyConnectionIsNotEvicted: while other clients are waiting for a slot of the Gate, an HTTP/2
// connection is evicted only if it has no request. Its first request uses the connection's own slot
// and the second takes an additional slot, and either must protect it. An eviction ends
// shutdownCtx.
func TestBusyConnectionIsNotEvicted(t *testing.T) {
	slots, shutdownCtx := New(exchange.Config{Gate: exchange.NewGate(4), HTTP2: exchange.NewGate(4)}).openSlots()
	runEvictionRounds := func() {
		for range exchange.IdleEvictionRounds + 1 {
			slots.evictIfIdle()
		}
	}
	freeFirst, freeSecond := slots.Take(), slots.Take()
	freeFirst()
	runEvictionRounds()
	if shutdownCtx.Err() != nil {
		t.Error("the connection ends during its second request")
	}
	freeSecond()
	runEvictionRounds()
	if shutdownCtx.Err() == nil {
		t.Error("an idle connection keeps its slot")
	}
}
