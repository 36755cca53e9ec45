package replica

import (
	"context"

	"pingd/kv/engine"
)

// Do runs one client's pipelined commands in order and appends one reply per command to out. After
// an error, out is unchanged; errors.go says what each error guarantees.
//
// When Do succeeds, its writes are on the disks of a majority, and its reads reflect every write
// that was acknowledged before the call. Do is safe for concurrent use.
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

// do implements Do, but may leave partial replies in out. It splits cmds into up to three parts:
// the reads before the first write, the commands that go through the log, and the reads after the
// last write.
func (r *Replica) do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	first, last := writeSpan(cmds)
	if first < 0 {
		return r.read(ctx, cmds, out)
	}
	// Admission chooses the log format version (level), and on the leader checks memory and disk
	// space. It may replace commands with error replies, or postpone commands by leaving them off
	// the end.
	a, err := r.admitWrite(ctx, cmds, fromDo)
	if err != nil {
		return err
	}
	original, level := cmds, a.level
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
	// Reads between two writes go through the log with them. That takes one entry instead of a
	// round trip for each change between reading and writing. On the leader, reads after the last
	// write stay out of the log and run locally, because committing the entry has just confirmed
	// the leadership.
	end := last + 1 // cmds[first:end] go through the log
	admissionPostponed := len(cmds) < len(original)
	if !a.isLeader || admissionPostponed {
		end = len(cmds)
	}
	if level > 1 {
		level = min(level, r.wantedLevel(cmds[first:end])) // the reads that stay out of the log do not count
	}
	before := out.Len()
	committedAsLeader, err := r.proposer.Write(ctx, cmds[first:end], level, out)
	if err != nil {
		return err
	}
	switch firstPostponed := first + out.Len() - before; {
	case firstPostponed < end || admissionPostponed: // commands without a reply were postponed by the entry's budget
		return r.doPostponed(ctx, original, firstPostponed, out)
	case end == len(cmds):
		return nil
	}
	if committedAsLeader {
		r.engine.ReadSettled(r.now().UnixMilli(), cmds[end:], out)
		return nil
	}
	if err := r.read(ctx, cmds[end:], out); err != nil {
		return ErrUncertain // the writes were applied
	}
	return nil
}

// writeSpan returns the indexes of the first and the last command that has to go through the log,
// or -1 for both if there is none.
func writeSpan(cmds []engine.Command) (first, last int) {
	first, last = -1, -1
	for i := range cmds {
		if isWrite(&cmds[i]) {
			if first < 0 {
				first = i
			}
			last = i
		}
	}
	return first, last
}

// isWrite reports whether c has to go through the log. An unknown command does not, because the
// engine only replies with an error.
func isWrite(c *engine.Command) bool {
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

// read runs read-only commands. It runs them locally if this node is the leader, and forwards them
// otherwise.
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
