//go:build e2e

package node

import (
	"net"
	"testing"

	"pingd/cmd/pingd/config"
)

// A node that listens on all addresses advertises the local address of its route, which the kernel
// chooses.
func TestAdvertisedByRoute(t *testing.T) {
	// With a wildcard --bind, the result is an address of this machine, or its name if it has no
	// address.
	o := config.Options{General: config.General{Name: "n1", Bind: "0.0.0.0"}}
	got := advertisedHost(t.Context(), o)
	if ip := net.ParseIP(got); got != "n1" && (ip == nil || ip.IsUnspecified() || ip.IsLoopback()) {
		t.Errorf("got %q", got)
	}
	if ip := sourceAddrFor(t.Context(), "127.0.0.1:1"); !ip.IsLoopback() {
		t.Errorf("the route to this machine begins at %v", ip)
	}
	if ip := sourceAddrFor(t.Context(), "not an address"); ip.IsValid() {
		t.Errorf("got %v", ip)
	}
}
