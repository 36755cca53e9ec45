package replica

import (
	"context"

	"pingd/kv/engine"
)

// Do runs one client's pipeline group in order and appends one reply for each command
// to out, which is unchanged after an error. See the errors of this package for what
// each of them guarantees. What a successful Do wrote is on the disks of a majority,
// and what it read is no older than the call. Safe for concurrent use.
func (r *Replica) Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	if r.checker.Diverged() {
		return ErrDiverged
	}
	n, size := out.Len(), len(out.Buf)
	err := r.do(ctx, cmds, out)
	if err != nil {
		out.Ends, out.Buf = out.Ends[:n], out.Buf[:size]
	}
	return err
}

func (r *Replica) do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	first, last := writeSpan(cmds)
	if first < 0 {
		return r.read(ctx, cmds, out)
	}
	a, err := r.admitWrite(ctx, cmds, fromDo)
	if err != nil {
		return err
	}
	all, level := cmds, a.level
	if a.Changed {
		cmds = a.Cmds
		first, last = writeSpan(cmds)
		if first < 0 {
			return r.read(ctx, cmds, out)
		}
	}
	if first > 0 {
		if err := r.read(ctx, cmds[:first], out); err != nil {
			return err
		}
	}
	// Reads between writes go through the log with them: one entry in place of a round
	// trip for each change between reading and writing. Reads after the last write are
	// answered here if this node leads: the entry has just confirmed that.
	end := last + 1
	if !a.isLeader || len(cmds) < len(all) {
		end = len(cmds)
	}
	if level > 1 {
		level = min(level, r.wantedLevel(cmds[first:end])) // the reads that stay out of the log do not count
	}
	before := out.Len()
	local, err := r.proposer.Write(ctx, cmds[first:end], level, out)
	if err != nil {
		return err
	}
	switch next := first + out.Len() - before; {
	case next < end || len(cmds) < len(all): // postponed by the entry, or by the admission
		return r.doPostponed(ctx, all, next, out)
	case end == len(cmds):
		return nil
	}
	if local {
		r.engine.ReadSettled(r.now().UnixMilli(), cmds[end:], out)
		return nil
	}
	if err := r.read(ctx, cmds[end:], out); err != nil {
		return ErrUncertain // the writes were applied
	}
	return nil
}

// writeSpan returns the first and the last command that has to go through the log; -1
// if there is none.
func writeSpan(cmds []engine.Command) (first, last int) {
	first, last = -1, -1
	for i := range cmds {
		if writes(&cmds[i]) {
			if first < 0 {
				first = i
			}
			last = i
		}
	}
	return first, last
}

// writes reports whether c has to go through the log. Unknown commands do not: the
// engine answers them with an error.
func writes(c *engine.Command) bool {
	if c.Txn != nil {
		first, _ := writeSpan(c.Txn.Cmds)
		return first >= 0
	}
	if len(c.Args) == 0 {
		return false
	}
	cmd := c.Resolve()
	return cmd != nil && cmd.Writes()
}

// read answers read-only commands: here if this node leads, else through the leader.
func (r *Replica) read(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	if r.route().Self {
		err := r.readAsLeader(ctx, cmds, out)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ErrCanceled
		}
	}
	return r.proposer.Read(ctx, cmds, out)
}
