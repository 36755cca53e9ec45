//go:build deep

package etcd

import (
	"testing"

	"pingd/integration/testkit/thirdparty"
)

// pingd responds to random requests as the current etcd does.
func TestSameResponsesAsCurrentEtcd(t *testing.T) {
	t.Parallel()
	compareServers(t, startEtcd(t, thirdparty.CurrentEtcd), startPingdFollower(t), pingdDifferences)
}

// The list of changes between the two versions of etcd is complete. This also checks the comparison
// itself, without pingd.
func TestEtcdVersionsDifferOnlyAsListed(t *testing.T) {
	t.Parallel()
	compareServers(t, startEtcd(t, thirdparty.DebianEtcd), startEtcd(t, thirdparty.CurrentEtcd), changesSinceDebianEtcd)
}
