package transport

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// testRaft implements LocalRaft. Its zero value has applied nothing.
type testRaft struct {
	node  *raft.Raft
	store *raft.InmemStore
}

func (l *testRaft) Applied() uint64 {
	if l.node == nil {
		return 0
	}
	return l.node.AppliedIndex()
}

func (l *testRaft) First() uint64 {
	first, _ := l.store.FirstIndex()
	return first
}

func (l *testRaft) Contains(index, term uint64) bool {
	var e raft.Log
	return l.store.GetLog(index, &e) == nil && e.Term == term
}

func (l *testRaft) Last() (index, term uint64) { return l.node.LastIndex(), 7 }

func (l *testRaft) Voters() (names []string) {
	for _, s := range l.node.GetConfiguration().Configuration().Servers {
		names = append(names, string(s.ID))
	}
	return names
}

func (l *testRaft) Superseded(string) bool { return false }

func (l *testRaft) ElectionRequested(string) {}

// testFollower is a real Raft node that listens on a bus. The test plays the other nodes.
type testFollower struct {
	testRaft
	t      *testing.T
	from   Network
	target raft.ServerAddress
}

func startFollower(t *testing.T) *testFollower {
	t.Helper()
	f := &testFollower{t: t, testRaft: testRaft{store: raft.NewInmemStore()}}
	f.from, _ = startNetwork(t, "leader", testTimeout)
	bus, addr := startBus(t, Identity{Cluster: "c", Name: "f", Instance: "f"}, "secret")
	conf := raft.DefaultConfig()
	conf.LocalID, conf.Logger = "f", hclog.NewNullLogger()
	conf.HeartbeatTimeout, conf.ElectionTimeout, conf.TrailingLogs = time.Hour, time.Hour, 1
	network := NewRaftTransport(RaftConfig{Network: bus.Network(addr, 0, testTimeout, &f.testRaft, conf.Logger)})
	node, err := raft.NewRaft(conf, &raft.MockFSMConfigStore{FSM: &raft.MockFSM{}}, f.store, f.store, raft.NewInmemSnapshotStore(), network)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Shutdown().Error() })
	f.node, f.target = node, Target("f", addr)
	return f
}

func headerOf(name, addr string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(name), Addr: []byte(addr)}
}

func membersOf(names ...string) []byte {
	var c raft.Configuration
	for _, name := range names {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(name)})
	}
	return raft.EncodeConfiguration(c)
}

// append sends a request, waits until the follower is idle, and reports whether it has accepted the request.
func (f *testFollower) append(req *raft.AppendEntriesRequest) bool {
	f.t.Helper()
	req.RPCHeader = headerOf("leader", "leader")
	var resp raft.AppendEntriesResponse
	if err := f.from.AppendEntries("f", f.target, req, &resp); err != nil {
		f.t.Fatal(err)
	}
	synctest.Wait()
	return resp.Success
}

// fill sends 30 entries, of which the first and the last set the members, and commits some of them.
func (f *testFollower) fill(commit uint64) {
	f.t.Helper()
	req := entriesRequest(0, 30, commit)
	req.Entries[0].Type, req.Entries[0].Data = raft.LogConfiguration, membersOf("f", "leader")
	req.Entries[29].Type, req.Entries[29].Data = raft.LogConfiguration, membersOf("f", "leader", "third")
	if !f.append(req) {
		f.t.Fatal("the entries were refused")
	}
}

// sendSnapshot sends, as the leader of term, a snapshot that ends with the entry at index, whose
// term is 7.
func (f *testFollower) sendSnapshot(term, index uint64) raft.InstallSnapshotResponse {
	f.t.Helper()
	state := []byte{0x90} // an empty list, as raft.MockFSM encodes it
	var resp raft.InstallSnapshotResponse
	if err := f.from.InstallSnapshot("f", f.target, &raft.InstallSnapshotRequest{
		RPCHeader: headerOf("leader", "leader"), SnapshotVersion: 1, Term: term, LastLogIndex: index, LastLogTerm: 7,
		Configuration: membersOf("f", "leader"), ConfigurationIndex: 1, Size: int64(len(state)),
	}, &resp, bytes.NewReader(state)); err != nil {
		f.t.Fatal(err)
	}
	return resp
}

// A snapshot of entries that the follower already has is acknowledged but not installed, because it
// would undo a later change of members.
func TestSnapshotOfKnownEntriesChangesNothing(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := startFollower(t)
		f.fill(20)
		for _, index := range []uint64{10, 20, 25} {
			if resp := f.sendSnapshot(7, index); !resp.Success {
				t.Errorf("the snapshot of entry %d was refused", index)
			}
			members := f.node.GetConfiguration().Configuration().Servers
			if applied := f.Applied(); applied != 20 || len(members) != 3 {
				t.Errorf("after the snapshot of entry %d: entry %d is applied, members %v", index, applied, members)
			}
		}
		if resp := f.sendSnapshot(6, 25); resp.Success || resp.Term != 7 {
			t.Errorf("the response to a former leader: %+v", resp)
		}
		if resp := f.sendSnapshot(7, 40); !resp.Success || f.Applied() != 40 {
			t.Errorf("a snapshot of new entries: %+v, entry %d is applied", resp, f.Applied())
		}
	})
}

// A follower accepts entries that it has already compacted, unless they come from a former term or
// another log. entriesRequest takes the previous index, the number of entries and the commit index.
func TestCompactedEntriesMayArriveAgain(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := startFollower(t)
		f.fill(30)
		if err := f.node.Snapshot().Error(); err != nil || f.First() != 30 {
			t.Fatalf("the log begins at entry %d after a snapshot; %v", f.First(), err)
		}
		stale := entriesRequest(5, 3, 8)
		stale.Term = 6
		conflicting := entriesRequest(25, 6, 30)
		conflicting.Entries[4].Term = 6
		if f.append(stale) || f.append(conflicting) {
			t.Error("a request of a former term, or of another log, was accepted")
		}
		for _, req := range []*raft.AppendEntriesRequest{entriesRequest(0, 3, 3), entriesRequest(5, 3, 8), entriesRequest(25, 5, 30), entriesRequest(25, 8, 33)} {
			if !f.append(req) {
				t.Errorf("entries %d to %d were refused", req.PrevLogEntry+1, lastIndexOf(req))
			}
		}
		if last, applied := f.node.LastIndex(), f.Applied(); last != 33 || applied != 33 {
			t.Errorf("the log ends at %d, entry %d is applied", last, applied)
		}
	})
}

// Votes are counted by name: a second candidate at the same address gets no vote in the same
// term, and the first candidate may ask again.
func TestTwoCandidatesAtOneAddressGetOneVote(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := startFollower(t)
		requestVote := func(name string, term uint64) bool {
			var resp raft.RequestVoteResponse
			req := &raft.RequestVoteRequest{RPCHeader: headerOf(name, "10.0.0.1:16379"), Term: term}
			if err := f.from.RequestVote("f", f.target, req, &resp); err != nil {
				t.Fatal(err)
			}
			return resp.Granted
		}
		votes := []bool{requestVote("a", 2), requestVote("b", 2), requestVote("a", 2)}
		if !slices.Equal(votes, []bool{true, false, true}) {
			t.Errorf("votes for a, b and a again: %v", votes)
		}
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: headerOf("a", "10.0.0.1:16379"), Term: 2}
		if err := f.from.AppendEntries("f", f.target, heartbeat, &raft.AppendEntriesResponse{}); err != nil || !requestVote("a", 3) {
			t.Errorf("the follower does not recognize its leader as the candidate of the next term; %v", err)
		}
	})
}

// A candidate that the follower does not know as a voter gets a vote only if its log is longer. It
// may then have become a voter in an entry that the follower lacks.
func TestUnknownCandidateNeedsLongerLog(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := startFollower(t)
		f.fill(30)
		for _, last := range []uint64{29, 30, 31} {
			req := &raft.RequestVoteRequest{RPCHeader: headerOf("new", "new"), Term: 8, LastLogIndex: last, LastLogTerm: 7, LeadershipTransfer: true}
			var resp raft.RequestVoteResponse
			err := f.from.RequestVote("f", f.target, req, &resp)
			if want := last > 30; err != nil || resp.Granted != want || (resp.Term == 8) != want {
				t.Errorf("a candidate with %d entries: %+v, %v", last, resp, err)
			}
		}
	})
}

// A follower disconnects a leader whose snapshot stops arriving, but not one that is merely slow.
// Before it delivers a snapshot, the receiver passes Raft a heartbeat that checks the sender's
// term. The test plays Raft and accepts that heartbeat.
func TestStalledSnapshotEndsItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		data, connection := io.Pipe()
		r := &receiver{
			local: &testRaft{store: raft.NewInmemStore()}, requests: make(chan raft.RPC), delivering: make(chan struct{}, 1),
			disconnect: func(peer string) { _ = connection.CloseWithError(errors.New("disconnected " + peer)) },
		}
		go r.deliver(raft.RPC{Command: &raft.InstallSnapshotRequest{RPCHeader: headerOf("leader", ""), LastLogIndex: 9}, Reader: data})
		heartbeat := <-r.requests
		heartbeat.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
		go func() {
			for range 5 { // slow, but not stalled
				time.Sleep(snapshotStall / 2)
				_, _ = connection.Write([]byte("x"))
			}
		}()
		got, err := io.ReadAll((<-r.requests).Reader)
		if string(got) != strings.Repeat("x", 5) || err == nil || err.Error() != "disconnected leader" {
			t.Errorf("read %q, %v", got, err)
		}
	})
}

func TestCloseRaftFromClosesOnlyThatNode(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		follower, target := startNetwork(t, "follower", testTimeout)
		stalled, _ := startNetwork(t, "stalled", testTimeout)
		other, _ := startNetwork(t, "other", testTimeout)
		closedPipe, openPipe := openPipeline(t, stalled, target), openPipeline(t, other, target)
		replicate(t, closedPipe, follower)
		replicate(t, openPipe, follower)
		follower.(*busNetwork).stream.receiver.disconnect("stalled")
		if _, err := closedPipe.AppendEntries(sampleRequest(), &raft.AppendEntriesResponse{}); err == nil && (<-closedPipe.Consumer()).Error() == nil {
			t.Error("the connection is still open")
		}
		replicate(t, openPipe, follower)
	})
}

// A node that has reached term 8 sends no request of term 7, the term of entriesRequest, either
// singly or in a pipeline. recordingNetwork keeps the commit index of any request that gets
// through.
func TestFormerLeaderSendsNoEntries(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		leader, _, _, _ := slowFollower(t, &diskState{})
		network := &recordingNetwork{}
		leader.Network, leader.cfg.Term = network, func() uint64 { return 8 }
		single := leader.AppendEntries("f", "", entriesRequest(10, 5, 12), &raft.AppendEntriesResponse{})
		_, piped := openPipeline(t, leader, "").AppendEntries(entriesRequest(10, 5, 12), &raft.AppendEntriesResponse{})
		if single == nil || piped == nil || network.commit != 0 {
			t.Errorf("a request of term 7 left a node of term 8: %v, %v", single, piped)
		}
	})
}
