package proposer

import (
	"context"
	"errors"

	"pingd/kv/engine"
)

// Write appends commands to the log and their replies to out, which is unchanged after
// an error. level is at least that of every command (see spec.Level). Groups that are
// too large for one entry are split. local reports that this node led when it applied
// them. If out gets fewer replies than there are commands, the remaining commands were
// postponed, and the caller has to write them again.
func (pr *Proposer) Write(ctx context.Context, cmds []engine.Command, level uint8, out *engine.Replies) (local bool, err error) {
	p := newProposal(cmds, level)
	if len(p.body) > pr.cfg.MaxCommand && len(cmds) > 1 {
		return pr.writeHalves(ctx, cmds, level, out)
	}
	return pr.do(ctx, p, false, out)
}

// writeHalves writes a group that is too large for one entry in two halves.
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

// Read answers read-only commands on the leader and appends their replies to out, which
// is unchanged after an error.
func (pr *Proposer) Read(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	_, err := pr.do(ctx, newProposal(cmds, 1), true, out)
	if errors.Is(err, ErrUncertain) {
		return ErrNoLeader // a read without an answer had no effect
	}
	return err
}

func (pr *Proposer) do(ctx context.Context, p *proposal, read bool, out *engine.Replies) (local bool, err error) {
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
	appendRange(out, got.replies, got.from, p.n-got.postponed)
	return got.local, nil
}
