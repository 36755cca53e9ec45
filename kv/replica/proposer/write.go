package proposer

import (
	"context"
	"errors"

	"pingd/kv/engine"
)

// Write commits cmds to the log and appends their replies to out. level is the highest log format
// version that any of the commands needs (see spec.Level). Commands that are too large for one
// entry are split over several entries. local reports that this node was the leader when it applied
// them.
//
// If out receives fewer replies than there are commands, the remaining commands were postponed, and
// the caller has to write them again.
func (pr *Proposer) Write(ctx context.Context, cmds []engine.Command, level uint8, out *engine.Replies) (local bool, err error) {
	p := newProposal(cmds, level)
	if len(p.body) > pr.cfg.MaxCommand && len(cmds) > 1 {
		return pr.writeHalves(ctx, cmds, level, out)
	}
	return pr.submitAndWait(ctx, p, false /* read */, out)
}

// writeHalves writes the two halves of cmds one after the other.
func (pr *Proposer) writeHalves(ctx context.Context, cmds []engine.Command, level uint8, out *engine.Replies) (bool, error) {
	half, before := len(cmds)/2, out.Len()
	if _, err := pr.Write(ctx, cmds[:half], level, out); err != nil || out.Len() < before+half {
		return false, err
	}
	local, err := pr.Write(ctx, cmds[half:], level, out)
	if err != nil {
		return false, ErrUncertain // the first half was applied
	}
	return local, nil
}

// Read executes read-only commands on the leader and appends their replies to out. After an error,
// out is unchanged.
func (pr *Proposer) Read(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	_, err := pr.submitAndWait(ctx, newProposal(cmds, 1 /* level */), true /* read */, out)
	if errors.Is(err, ErrUncertain) {
		return ErrNoLeader // a read has no effect, so its outcome is never uncertain
	}
	return err
}

// submitAndWait queues p, waits for its outcome and appends its replies to out.
func (pr *Proposer) submitAndWait(ctx context.Context, p *proposal, read bool, out *engine.Replies) (local bool, err error) {
	if len(p.body) > pr.cfg.MaxCommand {
		return false, ErrTooLarge
	}
	pr.pending.Add(1)
	defer pr.pending.Add(-1)
	if err := pr.submit(p, read); err != nil {
		return false, err
	}
	var got outcome
	select {
	case got = <-p.done:
	case <-ctx.Done():
		if pr.withdraw(p) {
			return false, ErrCanceled
		}
		return false, ErrUncertain
	}
	if got.err != nil {
		return false, got.err
	}
	appendReplyRange(out, got.replies, got.from, p.numCmds-got.postponed)
	return got.local, nil
}
