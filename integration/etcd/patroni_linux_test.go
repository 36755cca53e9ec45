//go:build e2e

package etcd

import (
	"testing"
)

// The guide leads to a database that takes writes through the virtual address. Patroni keeps its
// primary when the store's leader, to which it is connected, loses power.
func TestPatroni(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	primary, _ := s.awaitReplication()
	if writer := s.writeNote("first"); writer != primary {
		t.Fatalf("%s has committed a write, but the primary is %s", writer.Name, primary.Name)
	}
	// The first renewal in the log may have begun before the fault.
	s.expectPrimaryStays(primary, 2, func() { s.powerOffStoreLeader(primary) })
}
