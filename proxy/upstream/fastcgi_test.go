package upstream

import (
	"net/netip"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// A request with FastCGI does not resolve the backend's name again, unless the address has changed.
func TestFastCGIResolvesOnce(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		n := &fakeNetwork{dials: map[string][]time.Time{}, down: map[string]bool{}}
		s := NewSet(Config{Dial: n.dial})
		s.Update(parseBackends("php:9000 proto=fastcgi fastcgi-root=/srv"))
		server := s.Servers()[0]
		const found = "10.0.0.1:9000"
		at := netip.MustParseAddrPort(found)
		server.resolved.Store(&at) // as a health check would
		for _, want := range []struct {
			down         bool // the resolved address refuses the connection
			found, named int  // expected connection attempts so far, to that address and to the name
		}{
			{down: false, found: 1, named: 0},
			{down: false, found: 2, named: 0},
			{down: true, found: 3, named: 1}, // falls back to the name
			{down: true, found: 3, named: 2}, // the address has been forgotten
		} {
			n.setDown(found, want.down)
			c, err := server.Dial(t.Context(), time.Minute, netip.AddrPort{}, netip.AddrPort{})
			if err != nil {
				t.Fatal(err)
			}
			_ = c.Close()
			if a, b := n.dialCount(found), n.dialCount("php:9000"); a != want.found || b != want.named {
				t.Errorf("%d connections to the address and %d to the name, not %d and %d", a, b, want.found, want.named)
			}
		}
	})
}
