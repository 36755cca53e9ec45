package replica

import (
	"context"
	"errors"
	"time"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

// capacityInterval is how often a leader looks for the member with the least memory.
const capacityInterval = time.Second

// entryBudget returns the budget of the next entry, which has size bytes of commands. required
// reports that the entry needs the budget even if none of its commands does. Only the proposer's
// goroutine calls it.
func (r *Replica) entryBudget(size int) (budget engine.Budget, required bool) {
	if now := r.cfg.Clock(); now >= r.capacityDue {
		r.capacityDue = now + capacityInterval
		r.updateCapacity()
	}
	required = size > 0 && r.engine.NearLimit(size) && r.Knows(engine.BudgetLevel)
	return r.engine.Budget(), required
}

// updateCapacity tells the engine what the cluster can afford. Every member applies every entry, so
// the member with the least memory decides.
func (r *Replica) updateCapacity() {
	capacity := r.cfg.Memory
	for _, s := range r.members.Others() {
		seen, _ := r.prober.LastSeen(string(s.ID))
		if memory := seen.State.Memory; memory > 0 && (capacity == 0 || memory < capacity) {
			capacity = memory
		}
	}
	r.engine.SetCapacity(capacity)
}

// doPostponed runs the commands that an entry has postponed, and appends their replies to out.
// Earlier commands of the same client were applied, so an error cannot stand for all of them: it
// becomes the reply of each remaining command. Only ErrUncertain is returned.
func (r *Replica) doPostponed(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	err := r.Do(ctx, cmds, out)
	if err == nil || errors.Is(err, ErrUncertain) {
		return err
	}
	for range cmds {
		out.Buf = resp.AppendError(out.Buf, err.Error())
		out.End()
	}
	return nil
}

// resume finishes a request of Start whose commands from the given one on were postponed.
func (r *Replica) resume(ctx context.Context, q *Request, from int) {
	if !r.spawn(func() { q.Run(func() error { return r.doPostponed(ctx, q.Cmds[from:], &q.Replies) }) }) {
		q.Finish(ErrUncertain)
	}
}
