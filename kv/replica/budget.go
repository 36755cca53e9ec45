package replica

import (
	"context"
	"errors"
	"slices"
	"time"

	"pingd/kv/engine"
)

// capacityInterval is how often a leader looks for the member with the least memory.
const capacityInterval = time.Second

// entryBudget returns the budget of the next entry, which has size bytes of commands. required
// reports that the entry needs the budget even if none of its commands does, because
// memory has to be checked before each of them. Only the proposer's
// goroutine calls it.
func (r *Replica) entryBudget(size int) (budget engine.Budget, required bool) {
	if now := r.cfg.Clock(); now >= r.capacityDue {
		r.capacityDue = now + capacityInterval
		r.updateCapacity()
	}
	budget = r.engine.Budget()
	return budget, budget.MayFill(size) && !r.engine.Evicts() && r.Knows(engine.BudgetLevel)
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

// doPostponed runs the commands from the given one on, which were postponed, and appends their replies
// to out. If earlier commands were applied, an error cannot stand for all commands. It becomes the
// reply of each remaining one, unless their outcome is unknown.
func (r *Replica) doPostponed(ctx context.Context, cmds []engine.Command, from int, out *engine.Replies) error {
	rest := cmds[from:]
	err := r.Do(ctx, rest, out)
	switch {
	case err == nil || from == 0:
		return err
	case errors.Is(err, ErrUncertain) || slices.ContainsFunc(rest, blocksWithToken): // see refusesBlockedClient
		return ErrUncertain
	}
	for range rest {
		out.AddError(err.Error())
	}
	return nil
}

// resume finishes a request of Start whose commands from the given one on were postponed.
func (r *Replica) resume(ctx context.Context, q *Request, from int) {
	if !r.spawn(func() { q.Run(func() error { return r.doPostponed(ctx, q.Cmds, from, &q.Replies) }) }) {
		q.Finish(ErrUncertain)
	}
}
