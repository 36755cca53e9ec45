package logstore

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
)

// interruptedStable fails after a number of writes, as if the node had crashed at that point.
type interruptedStable struct {
	raft.StableStore
	writesLeft atomic.Int64
}

func (s *interruptedStable) Set(key, value []byte) error {
	if s.writesLeft.Add(-1) < 0 {
		return errors.New("power cut")
	}
	return s.StableStore.Set(key, value)
}

// Raft stores a vote with two writes, one for its term and one for the candidate. Here a node has
// voted for one candidate, and crashes between the two writes of its vote for another candidate in
// the next term. After its restart it must not take the first candidate's request in that term for
// a duplicate, which Raft would grant without comparing the logs.
func TestInterruptedVoteIsNoVoteForFormerCandidate(t *testing.T) {
	requestVote := func(from *raft.InmemTransport, candidate string, term, lastIndex uint64) bool {
		req := &raft.RequestVoteRequest{RPCHeader: leaderHeader, Term: term, LastLogIndex: lastIndex, LastLogTerm: 1}
		req.ID, req.Addr = []byte(candidate), []byte(candidate)
		var resp raft.RequestVoteResponse
		const follower = "f" // the ID and the address that startFollower uses
		must(t, from.RequestVote(follower, follower, req, &resp))
		return resp.Granted
	}
	disk := raft.NewInmemStore()
	must(t, disk.StoreLogs(entries(1, 5, "x")))
	start := func(stable raft.StableStore) (*Store, *raft.InmemTransport) {
		s := NewStore("dir", Parts{Logs: disk, Stable: stable, Snapshots: raft.NewInmemSnapshotStore()})
		return s, startFollower(t, s)
	}
	stable := &interruptedStable{StableStore: disk}
	stable.writesLeft.Store(100)
	s, candidates := start(stable)
	if !requestVote(candidates, "former", 2, 5) {
		t.Fatal("the first vote was refused")
	}
	must(t, s.Logs.StoreLogs(entries(6, 9, "x")))
	stable.writesLeft.Store(2) // enough for the new term and the first of the vote's two writes
	if requestVote(candidates, "next", 3, 9) {
		t.Fatal("a vote was granted that is not stored")
	}

	_, candidates = start(disk) // restart
	if requestVote(candidates, "former", 3, 5) {
		t.Error("a candidate that lacks entries got the vote")
	}
	if !requestVote(candidates, "next", 3, 9) || requestVote(candidates, "third", 3, 9) {
		t.Error("the node does not vote exactly once in the term")
	}
}
