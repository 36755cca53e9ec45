package transport

import (
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// LocalRaft describes the state of Raft on this node. Its methods are called concurrently.
type LocalRaft interface {
	// Applied returns the last entry that Raft has passed to the state machine or restored from a snapshot.
	Applied() uint64
	// First returns the first entry of the log; 0 if the log is empty.
	First() uint64
	// Contains reports whether the log has an entry with that index and term.
	Contains(index, term uint64) bool
	// Last returns the last entry of the log.
	Last() (index, term uint64)
	// Voters returns the names of the voters in the newest configuration in the log.
	Voters() []string
	// Superseded reports whether name is another node and this node knows of a different leader.
	Superseded(name string) bool
	// ElectionRequested is called when the named node, which may be this node, has asked this node
	// to start an election.
	ElectionRequested(by string)
}

// receiver passes the requests of other nodes to Raft, and corrects those that hashicorp/raft would handle
// wrongly. docs/raft.md lists the reasons.
type receiver struct {
	local      LocalRaft
	spawn      func(func()) bool
	disconnect func(peer string) // closes the connections from a node
	requests   chan raft.RPC     // Raft reads these; unbuffered
	delivering chan struct{}     // semaphore, held while a request is being passed on
	done       <-chan struct{}
}

// deliver corrects a request and waits until Raft takes it or stops.
func (r *receiver) deliver(rpc raft.RPC) {
	select {
	case r.delivering <- struct{}{}:
		defer func() { <-r.delivering }()
	case <-r.done:
		return
	}
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		// hashicorp/raft would commit up to the end of this node's log, even entries that the
		// request has not verified.
		limitCommitToRequest(req)
		r.skipCompactedEntries(req)
	case *raft.RequestVoteRequest:
		nameCandidate(req)
		r.admitNewVoter(&req.RPCHeader, req.LastLogIndex, req.LastLogTerm)
	case *raft.RequestPreVoteRequest:
		r.admitNewVoter(&req.RPCHeader, req.LastLogIndex, req.LastLogTerm)
	case *raft.TimeoutNowRequest:
		// The request has no term. If it arrives late, the election would ignore the lease of the next leader.
		if r.local.Superseded(string(req.ID)) {
			rpc.Respond(&raft.TimeoutNowResponse{}, raft.ErrNotLeader)
			return
		}
		r.local.ElectionRequested(string(req.ID))
	case *raft.InstallSnapshotRequest:
		rpc.Reader = &watchedReader{Reader: rpc.Reader, onStall: func() { r.disconnect(string(req.ID)) }}
		if r.skipSnapshot(rpc, req) {
			return
		}
	}
	r.pass(rpc)
}

func (r *receiver) pass(rpc raft.RPC) {
	select {
	case r.requests <- rpc:
	case <-r.done:
	}
}

// skipCompactedEntries removes applied entries from a request whose previous entry is no longer in the log.
//
// The leader sends entries again if their response was lost, and the follower may have compacted them meanwhile.
// Raft refuses such a request, and the leader then goes further back, so the follower would never catch up.
// Applied entries are committed, so they match those of every leader whose term Raft accepts.
func (r *receiver) skipCompactedEntries(req *raft.AppendEntriesRequest) {
	applied := r.local.Applied()
	if req.PrevLogEntry >= applied || isHeartbeat(req) {
		return
	}
	// If the log still has the previous entry, Raft can check the request itself.
	if first := r.local.First(); first != 0 && first <= max(req.PrevLogEntry, 1) {
		return
	}
	if lastIndexOf(req) < applied { // only the term is left to check
		req.PrevLogEntry, req.PrevLogTerm, req.Entries, req.LeaderCommitIndex = 0, 0, nil, 0
		return
	}
	skipped := applied - req.PrevLogEntry
	req.PrevLogEntry, req.PrevLogTerm, req.Entries = applied, req.Entries[skipped-1].Term, req.Entries[skipped:]
}

// skipSnapshot responds to a snapshot without installing it if this node already has all its
// entries, or if the sender is no longer the leader. It returns true if the request must not be
// passed to Raft.
//
// Raft installs every snapshot that it receives. It would go back to older data, and to the
// snapshot's configuration even if a later log entry has changed the members.
func (r *receiver) skipSnapshot(rpc raft.RPC, req *raft.InstallSnapshotRequest) bool {
	// The heartbeat checks the term. Its response also proves that Raft has finished all earlier requests,
	// so the log does not change before the decision takes effect.
	responses := make(chan raft.RPCResponse, 1)
	r.pass(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term}, RespChan: responses})
	var heartbeat *raft.AppendEntriesResponse
	select {
	case response := <-responses:
		heartbeat, _ = response.Response.(*raft.AppendEntriesResponse)
	case <-r.done:
		return true
	}
	if heartbeat == nil {
		return false // Raft refuses the snapshot for the same reason
	}
	needed := req.LastLogIndex > r.local.Applied() && !r.local.Contains(req.LastLogIndex, req.LastLogTerm)
	if heartbeat.Success && needed {
		return false
	}
	r.spawn(func() {
		_, err := io.Copy(io.Discard, rpc.Reader) // the next request follows on the same connection
		rpc.Respond(&raft.InstallSnapshotResponse{RPCHeader: heartbeat.RPCHeader, Term: heartbeat.Term, Success: heartbeat.Success}, err)
	})
	return true
}

// snapshotStall is how long a follower waits for the next bytes of a snapshot. Raft reads a snapshot in its main
// loop and without a deadline, so a follower whose leader lost power meanwhile could not vote for minutes.
const snapshotStall = 5 * time.Second

// watchedReader calls onStall when a read takes longer than snapshotStall.
type watchedReader struct {
	io.Reader
	onStall func()
}

func (w *watchedReader) Read(p []byte) (int, error) {
	stalled := time.AfterFunc(snapshotStall, w.onStall)
	defer stalled.Stop()
	return w.Reader.Read(p)
}

// nameCandidate adds the candidate's name to its address, which is all that Raft stores of a vote. Two nodes that
// use one address in turn could otherwise both get this node's vote in one term. DecodePeer removes the name.
func nameCandidate(req *raft.RequestVoteRequest) {
	if len(req.ID) > 0 && len(req.Addr) > 0 {
		req.Addr = []byte(Target(string(req.ID), string(req.Addr)))
	}
}

// admitNewVoter lets Raft consider a candidate that may have become a voter in an entry which this node lacks.
//
// Raft refuses candidates that are not voters by its own log. A node that has missed a change of members could
// then neither vote for the new member nor win against its longer log, and a majority would elect no leader. The
// dissertation (section 4.1) lets a node vote without consulting its configuration. Raft uses the ID of the request
// only for that check, so the ID of any voter disables it.
func (r *receiver) admitNewVoter(header *raft.RPCHeader, lastIndex, lastTerm uint64) {
	voters := r.local.Voters()
	if len(voters) == 0 || slices.Contains(voters, string(header.ID)) {
		return
	}
	if index, term := r.local.Last(); lastTerm > term || (lastTerm == term && lastIndex > index) {
		header.ID = []byte(voters[0])
	}
}
