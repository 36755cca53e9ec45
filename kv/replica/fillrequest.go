package replica

import "github.com/hashicorp/raft"

// Raft limits an AppendEntries request by the number of its entries, and that limit has to be low
// because one entry may be a MiB. But a follower syncs once per request, so with small entries and
// a slow disk it would lag further and further. fillRequest therefore extends requests up to a
// limit in bytes.
const (
	requestEntries = 64      // the most entries that Raft puts into a request
	requestBytes   = 2 << 20 // the size up to which fillRequest adds entries
	entryOverhead  = 128     // bytes that an entry counts for in addition to its data
)

// fillRequest adds entries to a request for the named node if the request has reached Raft's limit.
// This works because Raft reads from the request afterwards what it has sent.
func (r *Replica) fillRequest(name string, req *raft.AppendEntriesRequest) {
	node := r.raftNode()
	if len(req.Entries) < requestEntries || node == nil {
		return
	}
	entries, size := req.Entries, 0
	for _, e := range entries {
		size += len(e.Data) + entryOverhead
	}
	for next, last := entries[len(entries)-1].Index+1, node.LastIndex(); next <= last && size < requestBytes; next++ {
		e := new(raft.Log)
		// A snapshot may have removed the entry. For the last entry of a snapshot, the log returns
		// a no-op as a substitute.
		if r.store.Logs.GetLog(next, e) != nil || e.Type == raft.LogNoop {
			break
		}
		entries, size = append(entries, e), size+len(e.Data)+entryOverhead
	}
	// The entries are added only if this node is still the leader of the request's term.
	if r.replicates(name, req.Term) { // otherwise the added entries may be the next leader's
		req.Entries = entries
	}
}

// reportsLowDisk reports whether another node's last state says that its disk is nearly full.
func (r *Replica) reportsLowDisk(name string) bool {
	seen, _ := r.prober.LastSeen(name)
	return seen.State.LowDisk
}
