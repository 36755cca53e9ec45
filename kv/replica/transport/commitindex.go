package transport

import "github.com/hashicorp/raft"

// limitCommitToRequest lowers the commit index of a request to the last entry that the request verifies.
//
// A successful request proves that the follower's log matches the leader's up to the last entry of the
// request, and proves nothing about later entries. The Raft paper therefore lets a follower commit no further
// (figure 2, AppendEntries, rule 5). hashicorp/raft commits up to the end of the follower's own log, which may
// hold entries of a former leader that were never committed.
//
// Both the sender and the receiver apply this limit, because the other node may run 0.2, which does not.
func limitCommitToRequest(req *raft.AppendEntriesRequest) {
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, lastIndexOf(req))
}

// lastIndexOf returns the index of the last entry of a request, or of the previous entry if it has none.
func lastIndexOf(req *raft.AppendEntriesRequest) uint64 {
	return req.PrevLogEntry + uint64(len(req.Entries))
}
