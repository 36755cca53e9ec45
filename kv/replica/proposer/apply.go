package proposer

import (
	"context"
	"errors"
	"time"
)

// applyResult is the result of Config.Apply for one entry.
type applyResult struct {
	response any
	err      error
}

var (
	// errAbandoned means that this node lost its leadership while Raft was still working on the
	// entry.
	errAbandoned = errors.New("entry abandoned: it may still be applied")
	// errApplierBusy means that the entry was not passed to Raft, because an abandoned entry has
	// not returned yet.
	errApplierBusy = errors.New("an earlier entry is still being applied")
)

// leaderCheckInterval is how often applyEntry checks that this node is still the leader.
const leaderCheckInterval = 100 * time.Millisecond

// runApplier passes entries to Raft, one at a time. Raft blocks while the disk hangs, so the call
// has a goroutine of its own. That lets applyEntry abandon the entry and forward its commands to
// the next leader.
func (pr *Proposer) runApplier(ctx context.Context) {
	for {
		select {
		case data := <-pr.entries:
			var result applyResult
			result.response, result.err = pr.cfg.Apply(data)
			pr.results <- result
		case <-ctx.Done():
			return
		}
	}
}

// applyEntry passes one entry to runApplier and waits for the result as long as this node is the
// leader.
func (pr *Proposer) applyEntry(ctx context.Context, data []byte) (any, error) {
	// runApplier handles one entry at a time, so it must have returned from the abandoned entry
	// first.
	if pr.abandoned {
		select {
		case <-pr.results: // the commands of the abandoned entry went to the next leader
			pr.abandoned = false
		default:
			return nil, errApplierBusy
		}
	}
	select {
	case pr.entries <- data:
	case <-ctx.Done():
		return nil, errApplierBusy
	}
	pr.leaderCheck.Reset(leaderCheckInterval)
	for {
		select {
		case result := <-pr.results:
			return result.response, result.err
		case <-pr.leaderCheck.C:
			if pr.cfg.Route().Self {
				pr.failOverdueWhileApplying(time.Now())
				pr.leaderCheck.Reset(leaderCheckInterval)
				continue
			}
		case <-ctx.Done():
		}
		pr.abandoned = true
		return nil, errAbandoned
	}
}
