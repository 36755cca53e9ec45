package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A follower whose disk is full refuses entries although its log matches. Raft treats that as a
// mismatch: it goes back one entry and waits longer each time, up to 10 s. The follower would lag
// for that long after its disk has space again, and writes would stop in the meantime if it is
// needed for the majority. The transport therefore retries the request itself, at a fixed interval.
const (
	storeRetryInterval = time.Second
	// storeRetries limits these retries. A follower that runs 0.2 refuses in the same way when its
	// record of the log is wrong, and recovers only after the leader has gone back.
	storeRetries = 10
)

// couldNotStore reports whether a follower has refused entries for a reason other than their term
// or position. Raft sets NoRetryBackoff if the position does not match.
func couldNotStore(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return !resp.Success && !resp.NoRetryBackoff && resp.Term == req.Term && len(req.Entries) > 0
}

// retryUntilStored retries a request that the follower could not store. It may shorten req, from
// which Raft then learns what was sent.
func (t *RaftTransport) retryUntilStored(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	// One new entry is enough to find out whether there is room.
	if i := slices.IndexFunc(req.Entries, func(e *raft.Log) bool { return e.Index > resp.LastLog }); i >= 0 {
		req.Entries = req.Entries[:i+1]
		limitCommitToRequest(req)
	}
	retry := time.NewTicker(storeRetryInterval)
	defer retry.Stop()
	for range storeRetries {
		select {
		case <-retry.C:
		case <-t.cfg.Ctx.Done():
			return t.cfg.Ctx.Err()
		}
		if !t.cfg.Replicates(string(id), req.Term) {
			return nil
		}
		if err := t.sendEntries(id, target, req, resp); err != nil || !couldNotStore(req, resp) {
			return err
		}
	}
	// Give up. Raft now goes back in the log, and this flag keeps it from waiting first.
	resp.NoRetryBackoff = true
	return nil
}
