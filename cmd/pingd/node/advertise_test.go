package node

import (
	"testing"

	"pingd/cmd/pingd/config"
)

// The advertised host replaces the host of a bound address only if that host is the wildcard or
// comes from --bind. A listener with a host of its own keeps it.
func TestWithAdvertisedHost(t *testing.T) {
	for _, tt := range []struct{ bound, bind, advertise, want string }{
		{"0.0.0.0:80", "0.0.0.0", "h1", "h1:80"},
		{"[::]:80", "0.0.0.0", "10.0.0.1", "10.0.0.1:80"},
		{"[::]:80", "::", "fe80::1", "[fe80::1]:80"},
		{"10.0.0.1:80", "10.0.0.1", "db1", "db1:80"},
		{"127.0.0.1:80", "10.0.0.1", "db1", "127.0.0.1:80"},
		{"[::1]:80", "[::1]", "::1", "[::1]:80"},
		{"nonsense", "h", "h", "nonsense"},
	} {
		if got := withAdvertisedHost(tt.bound, tt.bind, tt.advertise); got != tt.want {
			t.Errorf("%s with bind %s: got %s, want %s", tt.bound, tt.bind, got, tt.want)
		}
	}
}

// Behind NAT or Docker's published ports, the advertised ports differ from the bound ports.
func TestAdvertisedListenerAddrs(t *testing.T) {
	p := &process{advertise: "203.0.113.5", opts: config.Options{General: config.General{Bind: "0.0.0.0", Advertise: "203.0.113.5,redis=7001,raft=gw:17001"}}}
	for name, want := range map[string]string{"redis": "203.0.113.5:7001", "raft": "gw:17001", "admin": "203.0.113.5:80"} {
		if got := p.advertisedAddr(name, "0.0.0.0:80"); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

// A wildcard address is dialed on loopback. Other addresses stay as they are.
func TestLocalAddr(t *testing.T) {
	for bound, want := range map[string]string{
		"0.0.0.0:80": "127.0.0.1:80", "[::]:80": "localhost:80", "10.0.0.1:80": "10.0.0.1:80", "db1:80": "db1:80", "nonsense": "nonsense",
	} {
		if got := LocalAddr(bound); got != want {
			t.Errorf("%s: got %s, want %s", bound, got, want)
		}
	}
}

// The advertised host is --advertise or else --bind, without the brackets of an IPv6 address.
func TestAdvertised(t *testing.T) {
	for _, tt := range []struct{ advertise, bind, want string }{
		{"db1", "0.0.0.0", "db1"},
		{"[::1]", "127.0.0.1", "::1"},
		{"", "127.0.0.1", "127.0.0.1"},
		{"", "[::1]", "::1"},
		{"", "db1", "db1"},
	} {
		o := config.Options{General: config.General{Name: "n1", Advertise: tt.advertise, Bind: tt.bind}}
		if got := advertisedHost(t.Context(), o); got != tt.want {
			t.Errorf("advertise %q, bind %q: got %q, want %q", tt.advertise, tt.bind, got, tt.want)
		}
	}
}
