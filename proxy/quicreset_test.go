package proxy

import (
	"net/netip"
	"testing"

	"pingd/proxy/tlscert"
)

// The key for QUIC's stateless resets depends only on the cluster's current secret and the local
// address and port. A proxy that takes a virtual address over can thus reset its predecessor's
// connections, and nobody else can.
func TestResetKeys(t *testing.T) {
	derive := func(secrets tlscert.Secrets) resetKeys {
		keys, err := newResetKeys(secrets)
		if err != nil {
			t.Fatal(err)
		}
		return keys
	}
	here := derive(tlscert.Secrets{Cluster: []string{"secret", "former"}})
	peer := derive(tlscert.Secrets{Cluster: []string{"secret"}, Own: "own"})
	otherCluster := derive(tlscert.Secrets{Own: "own"})
	want := *here.forAddress(netip.MustParseAddrPort("10.0.0.100:443"))
	for _, tc := range []struct {
		name string
		keys resetKeys
		addr string
		same bool // whether the key equals the key of "here" for 10.0.0.100:443
	}{
		{"another machine has the address", peer, "10.0.0.100:443", true},
		{"dual-stack socket", peer, "[::ffff:10.0.0.100]:443", true},
		{"another address", here, "10.0.0.1:443", false},
		{"another port", here, "10.0.0.100:8443", false},
		{"another secret", otherCluster, "10.0.0.100:443", false},
	} {
		if same := *tc.keys.forAddress(netip.MustParseAddrPort(tc.addr)) == want; same != tc.same {
			t.Errorf("%s: same key: %t", tc.name, same)
		}
	}
	if here.forAddress(netip.MustParseAddrPort("[::]:443")) != nil || here.forAddress(netip.AddrPort{}) != nil {
		t.Error("an unknown address has a key, which all machines would share")
	}
}
