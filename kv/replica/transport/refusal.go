package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A follower whose disk is full refuses entries although its log matches. Raft treats that like a mismatch: it
// goes back one entry, and waits longer each time, up to 10 s. The follower would stay behind for that long after
// its disk has room again, and writes would stop meanwhile if it is needed for the majority. So the transport
// repeats the request itself, at a fixed interval.
const (
	storeRetryInterval = time.Second
	// storeRetries limits the repetitions. A follower of 0.2 refuses in the same way when its record of the log
	// is wrong, and recovers only after the leader has gone back.
	storeRetries = 10
)

// couldNotStore reports whether a follower has refused entries for another reason than their term or position.
func couldNotStore(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return !resp.Success && !resp.NoRetryBackoff && resp.Term == req.Term && len(req.Entries) > 0
}

// repeatUntilStored repeats a request that the follower could not store. Raft reads from req what was sent.
func (t *RaftTransport) repeatUntilStored(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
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
	resp.NoRetryBackoff = true
	return nil
}
