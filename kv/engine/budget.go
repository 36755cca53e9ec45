package engine

import (
	"cmp"
	"slices"
	"sync/atomic"

	"pingd/kv/lua"
)

// BudgetLevel is the level of the log from which on every entry has a Budget.
const BudgetLevel = 6

// DefaultSteps is the work that one command, script or transaction may do unless the operator
// sets another budget: a few seconds of CPU.
const DefaultSteps = 120_000_000

// MinSteps and MaxSteps are the range of budgets that the operator may set. With less, ordinary
// commands would fail.
const (
	MinSteps = 1_000_000
	MaxSteps = 100_000_000_000
)

// Budget limits the work and the memory of a log entry.
//
// Every replica applies every entry, and applies it again after a restart. An entry that runs for
// an hour or exhausts the memory would therefore stop the whole cluster for good. A timeout or a
// measurement of the heap cannot prevent that, because replicas would stop at different points and
// end up with different data. Instead the leader writes the budget into the entry, and each command
// computes its cost from its arguments and from the data.
//
// Two rules apply:
//
//   - Each command, script or transaction may use the complete budget. If it needs more, it fails
//     and changes nothing. So its result does not depend on which other clients share the entry.
//   - Once the commands of an entry have used a share of the budget, or have filled the store, the
//     remaining commands are postponed: they do not run, and get an empty reply. The node that
//     proposed them proposes them again. So a long pipeline neither fails nor holds up the log.
//
// The zero value is no budget: the rules of entries below BudgetLevel apply.
type Budget struct {
	Steps int64 // of work, in the unit of lua.Cost
	Bytes int64 // that may be allocated, replies included

	MaxMemory int64 // the leader's limit for the data; 0: none
	Used      int64 // the size of the leader's data before the entry
}

// An entry postpones its remaining commands when it has used these fractions of the budget.
const (
	entryStepsDivisor = 10
	entryBytesDivisor = 4
)

// minOvershoot is how far a script or transaction may always take the data beyond MaxMemory. As in
// Redis, one that has begun to write is not refused at the limit itself.
const minOvershoot = 16 << 20

// room returns by how much the data may grow before it is over its limit.
func (b *Budget) room() int64 { return max(b.MaxMemory-b.Used, 0) }

// entryMeter counts what the commands of one log entry have used.
type entryMeter struct {
	started      bool
	steps, bytes int64
	peak         int64 // the most bytes that one command has used, temporary ones included
	weight       int64 // of the data before the entry
	full         bool  // the remaining commands are postponed

	// compiled has the scripts and libraries whose compilation was charged. Whether a replica
	// really compiles one depends on its cache, so the charge follows this model of a cache that
	// is empty when the entry begins.
	compiled     map[any]struct{}
	compiledText int

	progress *atomic.Uint64 // see Engine.ScriptProgress; nil for reads
}

func (e *entryMeter) reset() {
	e.forgetCompiled()
	*e = entryMeter{compiled: e.compiled, progress: e.progress}
}

// longScriptSteps is after how many steps a script counts as long: some tenths of a second.
const longScriptSteps = 10_000_000

// ScriptProgress returns a counter that keeps growing while a long script of the log runs. Such a
// script has a budget and will end, so its client may wait for it. It does not wait for Apply.
func (e *Engine) ScriptProgress() uint64 { return e.progress.Load() }

func (e *entryMeter) forgetCompiled() {
	if len(e.compiled) > 0 {
		clear(e.compiled)
	}
	e.compiledText = 0
}

// meter counts the cost of the command, script or transaction that is running.
type meter struct {
	Budget
	entry *entryMeter

	steps, bytes int64
	temporary    int64  // bytes that are garbage once the innermost command ends
	allocated    int64  // keyspace.Store.Allocated, as far as bytes includes it
	exceeded     string // the error reply, once the budget is exceeded

	readTurn readTurn
}

// on reports whether there is a budget.
func (m *meter) on() bool { return m.Steps > 0 }

// left returns the part of the budget that is not used yet.
func (m *meter) left() lua.Cost {
	return lua.Cost{Steps: int(max(m.Steps-m.steps, 1)), Bytes: int(max(m.Bytes-m.bytes-m.temporary, 0))}
}

// Error replies of commands that exceed the budget.
const (
	msgSteps       = "ERR command exceeds the limit of steps: do less at once, or raise --store-budget-steps. Nothing was changed"
	msgScriptSteps = "ERR script exceeds the limit of steps: do less in one script, or raise --store-budget-steps. Nothing was changed"
	msgMemory      = "OOM command needs more memory than one command may use: do less at once, or raise --store-budget-memory. Nothing was changed"
	msgReplyMemory = "ERR command applied, but its reply needs more memory than one command may use (--store-budget-memory)"
)

// budgetExceeded is the panic that ends a command which exceeds its budget.
type budgetExceeded struct{}

// abort ends the command, script or transaction with an error reply. The caller must not have
// changed data, unless there is a savepoint.
func (c *Call) abort(text string) {
	c.meter.exceeded = text
	panic(budgetExceeded{})
}

// charge counts work that the data or the arguments bound. It never ends the command, so it may
// follow a change. A script or transaction that it takes over the budget ends after the command.
func (c *Call) charge(steps int) { c.meter.steps += int64(steps) }

// require counts work and temporary memory before they are spent, and ends the command if they
// exceed the budget. It must precede the command's first change.
func (c *Call) require(steps, bytes int) {
	m := &c.meter
	if !m.on() {
		return
	}
	m.steps += int64(steps)
	m.temporary += int64(bytes)
	c.checkBudget()
}

// checkBudget ends the command if it has exceeded the budget.
func (c *Call) checkBudget() {
	c.settleCost()
	m := &c.meter
	bytes := m.bytes + m.temporary
	switch {
	case bytes > m.Bytes:
		c.abort(msgMemory)
	case m.steps > m.Steps && c.inScript:
		c.abort(msgScriptSteps)
	case m.steps > m.Steps:
		c.abort(msgSteps)
	}
	m.entry.peak = max(m.entry.peak, bytes)
	m.readTurn.takeIfLarge(bytes)
}

// settleCost adds to the meter what is counted elsewhere: Call.work, and allocations of the store.
func (c *Call) settleCost() {
	m := &c.meter
	allocated := c.Store.Allocated() - m.allocated
	m.allocated += allocated
	m.bytes += allocated
	m.steps += int64(c.work)*workSteps + allocated/copiedPerStep
	c.work = 0
}

// growth returns by how much the data has grown since the entry began.
func (c *Call) growth() int64 { return c.Store.Weight() - c.meter.entry.weight }

// checkOvershoot ends a script or transaction that has taken the data far beyond its limit, before
// a command that may need more memory.
func (c *Call) checkOvershoot() {
	if m := &c.meter; m.MaxMemory > 0 && c.growth() > m.room()+max(m.MaxMemory, minOvershoot) {
		c.abort(OutOfMemory)
	}
}

// beginAtomic makes the changes from now on reversible, until the client's command ends.
func (c *Call) beginAtomic() {
	if !c.meter.on() || !c.Writes || c.Store.InSavepoint() {
		return
	}
	c.Store.Savepoint()
	c.before = outputMark{expired: c.expired, expiredFields: c.expiredFields}
	if c.Events != nil {
		c.before.events = len(*c.Events)
	}
	if c.messages != nil {
		c.before.messages = len(*c.messages)
	}
}

// outputMark is how much a Call had reported when a savepoint began.
type outputMark struct {
	events, messages       int
	expired, expiredFields int64
}

// rollback takes back all changes since beginAtomic, with their events and messages.
func (c *Call) rollback() {
	c.Store.Rollback()
	c.expired, c.expiredFields = c.before.expired, c.before.expiredFields
	if c.Events != nil {
		*c.Events = slices.Delete(*c.Events, c.before.events, len(*c.Events))
	}
	if c.messages != nil {
		*c.messages = slices.Delete(*c.messages, c.before.messages, len(*c.messages))
	}
}

// replyCopies is how many copies of a reply a node may hold: its buffer grows in steps, and it is
// copied for the client or for another node.
const replyCopies = 3

// serveWithBudget is serve for a call that has a budget.
func (c *Call) serveWithBudget(cmd *Command, out *Replies, limit int) {
	m, start := &c.meter, len(c.Out)
	if m.entry.full {
		out.End()
		return
	}
	m.steps, m.bytes, m.temporary, m.allocated, m.exceeded = 0, 0, 0, c.Store.Allocated(), ""
	budgetLimitsReply := m.Bytes/replyCopies < int64(limit-start)
	if budgetLimitsReply {
		limit = start + int(m.Bytes/replyCopies)
	}
	c.Begin(limit)
	c.runUntilExceeded(cmd)
	c.settleCost()
	c.chargeReply(len(c.Out) - start)

	atomic := c.Writes && c.Store.InSavepoint()
	if c.TooLarge() && budgetLimitsReply && (atomic || !c.Writes) {
		m.exceeded = cmp.Or(m.exceeded, msgMemory)
	}
	switch {
	case m.exceeded != "":
		if atomic {
			c.rollback()
		}
		c.replaceReply(cmd, start)
	case c.TooLarge() && budgetLimitsReply:
		c.Finish()
		c.Fail(msgReplyMemory)
	default:
		if atomic {
			c.Store.Commit()
		}
		c.finishReply(out)
	}
	out.Buf = c.Out
	out.End()
	m.entry.peak = max(m.entry.peak, m.bytes)
	if c.Writes {
		c.addToEntry()
	}
}

// runUntilExceeded is run, but returns when the budget is exceeded.
func (c *Call) runUntilExceeded(cmd *Command) {
	defer func() {
		if c.meter.exceeded == "" {
			return
		}
		if p := recover(); p != nil && p != (budgetExceeded{}) {
			panic(p)
		}
		c.nesting, c.inScript, c.inTransaction, c.once, c.follows, c.full = 0, false, false, false, false, false
	}()
	c.run(cmd)
}

// replaceReply replaces the reply that begins at start by the error of the exceeded budget.
func (c *Call) replaceReply(cmd *Command, start int) {
	c.Out, c.Proto = c.Out[:start], cmd.Proto
	c.Begin(0)
	if cmd.Txn != nil {
		c.Fail("EXECABORT Transaction discarded because of: " + c.meter.exceeded)
	} else {
		c.Fail(c.meter.exceeded)
	}
}

// chargeReply counts a reply of n bytes.
func (c *Call) chargeReply(n int) {
	c.meter.steps += int64(n / copiedPerStep)
	c.meter.bytes += int64(n) * replyCopies
}

// checkPartialReply is checkBudget for a transaction whose reply begins at start and is not
// counted yet.
func (c *Call) checkPartialReply(start int) {
	if c.TooLarge() {
		c.abort(msgMemory)
	}
	size := len(c.Out) - start
	c.chargeReply(size)
	c.checkBudget()
	c.chargeReply(-size)
}

// addToEntry adds the cost of a command to its entry, and decides whether another command may run.
func (c *Call) addToEntry() {
	m, e := &c.meter, c.meter.entry
	e.steps += m.steps
	e.bytes += m.bytes
	e.full = e.full || m.exceeded != "" ||
		e.steps >= m.Steps/entryStepsDivisor ||
		e.bytes >= m.Bytes/entryBytesDivisor ||
		m.MaxMemory > 0 && e.bytes > m.room() && c.growth() > m.room()
}

// chargeCompilation charges for compiling a script or library, unless the entry has done so.
// It reports whether it charged.
func (c *Call) chargeCompilation(program any, size int) bool {
	e := c.meter.entry
	if !c.meter.on() {
		return false
	}
	if _, ok := e.compiled[program]; ok {
		return false
	}
	cost := lua.CompileCost(min(size, lua.MaxSource))
	c.require(cost.Steps, cost.Bytes)
	if len(e.compiled) >= lua.MaxCompiled || e.compiledText+size > lua.MaxCompiledText {
		e.forgetCompiled()
	}
	if e.compiled == nil {
		e.compiled = map[any]struct{}{}
	}
	e.compiled[program] = struct{}{}
	e.compiledText += size
	return true
}
