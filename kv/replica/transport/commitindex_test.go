package transport

import (
	"testing"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// entriesRequest returns a request with count entries after the entry at index previous.
func entriesRequest(previous uint64, count int, commit uint64) *raft.AppendEntriesRequest {
	req := &raft.AppendEntriesRequest{Term: 7, PrevLogEntry: previous, PrevLogTerm: 7, LeaderCommitIndex: commit}
	for range count {
		appendEntry(req)
	}
	return req
}

func appendEntry(req *raft.AppendEntriesRequest) {
	req.Entries = append(req.Entries, &raft.Log{Index: req.PrevLogEntry + uint64(len(req.Entries)) + 1, Term: 7})
}

// commitCases show that a request may not commit beyond its own last entry. Each has the given
// number of entries after previous, and want is the commit index that must reach Raft.
var commitCases = []struct {
	name         string
	previous     uint64
	entries      int
	commit, want uint64
}{
	{name: "commit index after the entries", previous: 10, entries: 5, commit: 100, want: 15},
	{name: "commit index among the entries", previous: 10, entries: 5, commit: 12, want: 12},
	{name: "no entries", previous: 10, commit: 100, want: 10},
	{name: "start of the log", entries: 2, commit: 100, want: 2},
}

// recordingNetwork simulates a follower that runs 0.2, which trusts the commit index that it receives.
type recordingNetwork struct {
	Network
	commit uint64 // of the last request
}

func (n *recordingNetwork) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	n.commit, resp.Success = req.LeaderCommitIndex, true
	return nil
}

func (n *recordingNetwork) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return recordingPipeline{newStuckPipeline(), n}, nil
}

type recordingPipeline struct {
	*stuckPipeline
	network *recordingNetwork
}

func (p recordingPipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	return nil, p.network.AppendEntries("", "", req, resp)
}

func TestLeaderCommitsOnlyWhatRequestVerifies(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		leader, _, _, _ := slowFollower(t, &diskState{})
		network := &recordingNetwork{}
		leader.Network = network
		pipe := openPipeline(t, leader, "")
		for path, send := range map[string]func(*raft.AppendEntriesRequest) error{
			"single request": func(req *raft.AppendEntriesRequest) error {
				return leader.AppendEntries("f", "", req, &raft.AppendEntriesResponse{})
			},
			"pipeline": func(req *raft.AppendEntriesRequest) error {
				_, err := pipe.AppendEntries(req, &raft.AppendEntriesResponse{})
				return err
			},
		} {
			// Fill lets the leader add entries to a request. First it adds none, and then one,
			// which raises the highest index that the request may commit from 15 to 16.
			leader.cfg.Fill = func(string, *raft.AppendEntriesRequest) {}
			for _, c := range commitCases {
				if err := send(entriesRequest(c.previous, c.entries, c.commit)); err != nil || network.commit != c.want {
					t.Errorf("%s, %s: commit index %d, want %d; %v", path, c.name, network.commit, c.want, err)
				}
			}
			leader.cfg.Fill = func(_ string, req *raft.AppendEntriesRequest) { appendEntry(req) }
			if err := send(entriesRequest(10, 5, 100)); err != nil || network.commit != 16 {
				t.Errorf("%s, with an added entry: commit index %d, want 16; %v", path, network.commit, err)
			}
		}
	})
}

// The bare Network simulates a leader that runs 0.2, which sends its own commit index.
func TestFollowerCommitsOnlyWhatRequestVerifies(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		leader, _ := startNetwork(t, "leader", testTimeout)
		follower, target := startNetwork(t, "follower", testTimeout)
		pipe := openPipeline(t, leader, target)
		for path, send := range map[string]func(*raft.AppendEntriesRequest) error{
			"single request": func(req *raft.AppendEntriesRequest) error {
				return leader.AppendEntries("", target, req, &raft.AppendEntriesResponse{})
			},
			"pipeline": func(req *raft.AppendEntriesRequest) error {
				if _, err := pipe.AppendEntries(req, &raft.AppendEntriesResponse{}); err != nil {
					return err
				}
				return (<-pipe.Consumer()).Error()
			},
		} {
			for _, c := range commitCases {
				sent := make(chan error, 1)
				go func() { sent <- send(entriesRequest(c.previous, c.entries, c.commit)) }()
				rpc := <-follower.Consumer()
				if got := rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex; got != c.want {
					t.Errorf("%s, %s: commit index %d, want %d", path, c.name, got, c.want)
				}
				rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
				if err := <-sent; err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}
