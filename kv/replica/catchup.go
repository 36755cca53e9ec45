package replica

import "github.com/hashicorp/raft"

// Raft limits a request by the number of its entries, which has to be low because an entry may have a MiB. A
// follower syncs once for each request: with a slow disk it would fall ever further behind small entries.
const (
	requestEntries = 64      // that Raft puts into a request at most
	requestBytes   = 2 << 20 // up to which further ones are added
	entryOverhead  = 128     // bytes that an entry counts for beside its data
)

// fillRequest adds further entries to a request for the named node, if Raft's limit has cut it short. Raft
// takes from the request what it has sent.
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
		// A snapshot may have removed the entry. In place of its last one the log then returns a no-op.
		if r.store.Logs.GetLog(next, e) != nil || e.Type == raft.LogNoop {
			break
		}
		entries, size = append(entries, e), size+len(e.Data)+entryOverhead
	}
	if r.replicates(name, req.Term) { // else these may be entries of the next leader
		req.Entries = entries
	}
}

// reportsLowDisk reports whether the last state of another node says that its disk is nearly full.
func (r *Replica) reportsLowDisk(name string) bool {
	seen, _ := r.prober.LastSeen(name)
	return seen.State.LowDisk
}
