package engine

import (
	"cmp"
	"math"
)

// The limit for the data and the budget of a log entry are derived from the capacity, which is the
// memory that the process of the smallest node may use, unless the operator sets them in Limit.
const (
	// processBytes is the memory of a node without data: code, buffers and queues.
	processBytes = 64 << 20
	// dataPercent is the share of the remaining memory that the data may take. The rest is for
	// garbage, for changes during a snapshot, and for the budget.
	dataPercent = 60
	// The budget is 1/freeDivisor of the free memory. That leaves room for memory that a budget
	// does not count: the garbage of a command, and the previous copy of a growing buffer.
	freeDivisor = 3
	// ampleBytes is the largest derived budget, unless the data is larger. It keeps a runaway
	// script from filling a large machine before it is aborted.
	ampleBytes = 2 << 30
	// minDerived is the smallest limit or budget that is derived.
	minDerived = 16 << 20
	// minBudgetBytes is the smallest budget, regardless of the settings, because pingd's own
	// scripts must be able to run.
	minBudgetBytes = 1 << 20
	// noLimitBytes is more than any machine has, but small enough that adding to it cannot
	// overflow.
	noLimitBytes = math.MaxInt64 / 4
)

// derivedLimit returns the limit for the data of a node with the given capacity, or 0 for none.
func derivedLimit(capacity int64) int64 {
	if capacity == 0 {
		return 0
	}
	return max((capacity-processBytes)/100*dataPercent, minDerived)
}

// derivedBytes returns Budget.Bytes for a node with the given capacity and data.
func derivedBytes(capacity, used int64) int64 {
	if capacity == 0 {
		return noLimitBytes
	}
	free := capacity - processBytes - used - used/5 // used is an estimate, so add a fifth as a margin
	return max(min(free/freeDivisor, max(used, ampleBytes)), minDerived)
}

// SetCapacity sets how many bytes the process of the smallest node may use, or 0 if that is
// unknown. It does not wait for Apply.
func (e *Engine) SetCapacity(bytes int64) {
	m := &e.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.capacity.Swap(bytes) != bytes || m.limit.Load() == nil {
		m.updateLimit()
	}
}

// Budget returns the budget for the next log entry. It does not wait for Apply.
func (e *Engine) Budget() Budget {
	m := &e.memory
	l := m.limit.Load()
	if l == nil {
		l = &Limit{}
	}
	b := Budget{Steps: cmp.Or(l.BudgetSteps, DefaultSteps), MaxMemory: l.Bytes, Used: m.used.Load()}
	bytes := cmp.Or(l.BudgetBytes, derivedBytes(m.capacity.Load(), b.Used))
	b.Bytes = min(max(bytes, minBudgetBytes), noLimitBytes)
	b.MaxMemory = min(b.MaxMemory, noLimitBytes)
	return b
}

// readBudget returns the budget of each read. An engine with neither a limit nor a capacity serves
// no clients, and its reads have no budget.
func (e *Engine) readBudget() Budget {
	if e.memory.limit.Load() == nil {
		return Budget{}
	}
	return e.Budget()
}

// An entry of bounded commands, whose cost follows from their arguments alone, grows the data by at
// most entryGrowthFactor times the entry's length.
const entryGrowthFactor = 32

// MayFill reports whether an entry with size bytes of bounded commands may take the data over its limit.
func (b *Budget) MayFill(size int) bool {
	return b.MaxMemory > 0 && entryGrowthFactor*int64(size) > b.room()
}

// Evicts reports whether keys are removed at the limit, so that writes need not be refused.
func (e *Engine) Evicts() bool {
	l := e.memory.limit.Load()
	return l != nil && l.evicts()
}
