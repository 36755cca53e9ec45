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

// entryBudget returns the execution budget of the next entry, which has size bytes of commands. The
// budget is stored in the entry, so every node postpones the same commands when it is used up.
//
// required is set if the entry may fill the memory, no keys are evicted to make room, and every
// member supports budgets. The entry then needs a budget even if none of its commands does, because
// memory has to be checked before each command. Only the proposer's goroutine calls entryBudget.
func (r *Replica) entryBudget(size int) (budget engine.Budget, required bool) {
	if now := r.cfg.Clock(); now >= r.nextCapacityUpdate {
		r.nextCapacityUpdate = now + capacityInterval
		r.updateCapacity()
	}
	budget = r.engine.Budget()
	return budget, budget.MayFill(size) && !r.engine.Evicts() && r.Knows(engine.BudgetLevel)
}

// updateCapacity sets the memory capacity from which the engine derives budgets. Every member
// applies every entry, so the member with the least memory decides.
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

// doPostponed runs cmds[from:], which were postponed, and appends their replies to out. If earlier
// commands have been applied, it cannot return an error for all commands. The error then becomes
// the reply to each remaining command, unless their outcome is unknown.
func (r *Replica) doPostponed(ctx context.Context, cmds []engine.Command, from int, out *engine.Replies) error {
	rest := cmds[from:]
	err := r.Do(ctx, rest, out)
	switch {
	case err == nil || from == 0:
		return err
	case errors.Is(err, ErrUncertain) || slices.ContainsFunc(rest, blocksWithToken):
		// A blocking command with a ONCE token must be retried, because an earlier attempt may
		// have popped an element. An error reply would count as its final outcome.
		return ErrUncertain
	}
	for range rest {
		out.AddError(err.Error())
	}
	return nil
}

// resumePostponed finishes a request from Start after q.Cmds[from:] were postponed.
func (r *Replica) resumePostponed(ctx context.Context, q *Request, from int) {
	if !r.spawn(func() { q.Run(func() error { return r.doPostponed(ctx, q.Cmds, from, &q.Replies) }) }) {
		q.Finish(ErrUncertain)
	}
}
