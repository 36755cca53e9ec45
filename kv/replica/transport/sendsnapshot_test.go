package transport

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// A follower may take arbitrarily long to restore a snapshot. The transfer is aborted only when the
// follower is silent.
func TestSnapshotEndsWhenFollowerIsSilent(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		follower, target := startNetwork(t, "follower", time.Hour)
		network, _ := startNetwork(t, "leader", time.Hour)
		_, addr := splitTarget(string(target))
		bus := network.(*busNetwork).stream.bus
		silentFrom := time.Now().Add(time.Minute)
		leader := NewRaftTransport(RaftConfig{
			Network: network, Ctx: context.Background(), Spawn: bus.spawn, Disconnect: bus.CloseRaftTo,
			Resolve:    func(_, addr string) string { return addr },
			SilentFor:  func(string) time.Duration { return time.Since(silentFrom) },
			Replicates: func(string, uint64) bool { return false },
			LowDisk:    func(string) bool { return false },
		})
		go func() {
			heartbeat := <-follower.Consumer() // the receiver checks the term with a heartbeat first
			heartbeat.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			_, _ = io.Copy(io.Discard, (<-follower.Consumer()).Reader)
		}()
		req := &raft.InstallSnapshotRequest{RPCHeader: headerOf("leader", ""), LastLogIndex: 1 << 20, Size: 4}
		err := leader.InstallSnapshot("follower", raft.ServerAddress(addr), req, &raft.InstallSnapshotResponse{}, strings.NewReader("data"))
		if silent := time.Since(silentFrom); err == nil || silent < snapshotStall || silent > snapshotStall+time.Second {
			t.Errorf("error %v after %v of silence", err, silent)
		}
	})
}
