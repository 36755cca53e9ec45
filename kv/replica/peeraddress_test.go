package replica

import (
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"unsafe"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// Most configuration changes keep all addresses. They must not write to Raft's records of the
// followers, which other goroutines read without a lock.
func TestUnchangedPeerAddressIsNotWritten(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.form()
		c.awaitVoters(3)
		synctest.Wait() // Raft's main goroutine is idle, so this one may read its map of followers
		node := leader.replica().raftNode()
		id := raft.ServerID(c.others(leader)[0].name)
		followers := fieldByName(fieldByName(reflect.ValueOf(node), "leaderState"), "replState")
		peer := fieldPointer[raft.Server](followers.MapIndex(reflect.ValueOf(id)), "peer")
		before := string(peer.Address)

		equal := raft.Server{ID: id, Address: raft.ServerAddress(strings.Clone(before))}
		if err := setPeerAddresses(node, []raft.Server{equal}); err != nil {
			t.Fatal(err)
		}
		if unsafe.StringData(string(peer.Address)) != unsafe.StringData(before) {
			t.Error("the address was replaced by an equal one")
		}
	})
}
