package engine

import (
	"cmp"
	"slices"
	"sync/atomic"

	"pingd/kv/lua"
)

// BudgetLevel is the first log format version in which every entry has a Budget.
const BudgetLevel = 6

// DefaultSteps is the work that one command, script or transaction may do unless the operator
// sets another budget: a few seconds of CPU.
const DefaultSteps = 120_000_000

// MinSteps and MaxSteps bound the budgets that the operator may set. Below MinSteps, ordinary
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
	Steps int64 // work, in the unit of lua.Cost
	Bytes int64 // memory that may be allocated, including replies

	MaxMemory int64 // the leader's limit for the data, or 0 for none
	Used      int64 // the size of the leader's data before the entry
}

// An entry postpones its remaining commands when it has used these fractions of the budget.
const (
	entryStepsDivisor = 10
	entryBytesDivisor = 4
)

// minOvershoot is how far a script or transaction may always take the data beyond MaxMemory. As in
// Redis, a script that has begun to write is not refused at the limit itself.
const minOvershoot = 16 << 20

// room returns by how much the data may grow before it is over its limit.
func (b *Budget) room() int64 { return max(b.MaxMemory-b.Used, 0) }

// entryMeter counts what the commands of one log entry have used.
type entryMeter struct {
	started      bool // weight has been set
	steps, bytes int64
	peak         int64 // the most bytes that one command has used, including temporary bytes
	weight       int64 // the approximate size of the data in bytes (keyspace.Store.Weight) before the entry
	full         bool  // the remaining commands are postponed

	// compiled holds the scripts and libraries whose compilation was charged. Whether a replica
	// really compiles a script depends on its own cache, which must not affect the cost. So the
	// charge follows this model of a cache, which is empty when the entry begins.
	compiled     map[any]struct{}
	compiledText int

	progress *atomic.Uint64 // see Engine.ScriptProgress; nil for reads
}

// reset prepares the meter for the next entry, and keeps the memory of its map.
func (e *entryMeter) reset() {
	e.forgetCompiled()
	*e = entryMeter{compiled: e.compiled, progress: e.progress}
}

// longScriptSteps is the number of steps after which a script counts as long. They take a few
// tenths of a second.
const longScriptSteps = 10_000_000

// ScriptProgress returns a counter that keeps growing while Apply runs a long script. Such a script
// has a budget and will finish, so its client may keep waiting. ScriptProgress does not wait for
// Apply.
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
	entry *entryMeter // the total of the log entry that the command belongs to

	steps, bytes int64
	temporary    int64  // bytes that are garbage once the innermost command ends
	allocated    int64  // the value of keyspace.Store.Allocated that bytes already includes
	exceeded     string // the error reply, once the budget is exceeded

	readTurn readTurn // makes a read that needs much memory wait for other such reads
}

// hasBudget reports whether the log entry or the read is limited by a Budget.
func (m *meter) hasBudget() bool { return m.Steps > 0 }

// remaining returns the part of the budget that is not used yet.
func (m *meter) remaining() lua.Cost {
	return lua.Cost{Steps: int(max(m.Steps-m.steps, 1)), Bytes: int(max(m.Bytes-m.bytes-m.temporary, 0))}
}

// These are the error replies of commands that exceed the budget.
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

// charge counts work that is bounded by the data or the arguments. It never aborts the command, so
// it may follow a change. If the work takes a script or transaction over the budget, the script or
// transaction is aborted after the current command.
func (c *Call) charge(steps int) { c.meter.steps += int64(steps) }

// require counts work and temporary memory before they are spent, and aborts the command if they
// exceed the budget. It must precede the command's first change.
func (c *Call) require(steps, bytes int) {
	m := &c.meter
	if !m.hasBudget() {
		return
	}
	m.steps += int64(steps)
	m.temporary += int64(bytes)
	c.checkBudget()
}

// checkBudget aborts the command if it has exceeded the budget.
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

// settleCost adds the costs that are counted elsewhere to the meter: Call.work and the allocations
// of the store.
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

// checkOvershoot aborts a script or transaction that has taken the data far beyond its limit. It
// runs before each command that may need more memory.
func (c *Call) checkOvershoot() {
	if m := &c.meter; m.MaxMemory > 0 && c.growth() > m.room()+max(m.MaxMemory, minOvershoot) {
		c.abort(OutOfMemory)
	}
}

// beginAtomic makes the changes from now on reversible, until the client's command ends.
func (c *Call) beginAtomic() {
	if !c.meter.hasBudget() || !c.Writes || c.Store.InSavepoint() {
		return
	}
	c.Store.Savepoint()
	c.savepointMark = outputMark{expired: c.expired, expiredFields: c.expiredFields}
	if c.Events != nil {
		c.savepointMark.events = len(*c.Events)
	}
	if c.messages != nil {
		c.savepointMark.messages = len(*c.messages)
	}
}

// outputMark records how many events, messages and expirations a Call had produced when a savepoint
// began.
type outputMark struct {
	events, messages       int
	expired, expiredFields int64
}

// rollback undoes all changes since beginAtomic, and drops their events and messages.
func (c *Call) rollback() {
	c.Store.Rollback()
	c.expired, c.expiredFields = c.savepointMark.expired, c.savepointMark.expiredFields
	if c.Events != nil {
		*c.Events = slices.Delete(*c.Events, c.savepointMark.events, len(*c.Events))
	}
	if c.messages != nil {
		*c.messages = slices.Delete(*c.messages, c.savepointMark.messages, len(*c.messages))
	}
}

// replyCopies is how many copies of a reply a node may hold: its buffer grows in steps, and it is
// copied for the client or for another node.
const replyCopies = 3

// serveWithBudget runs one client command under its budget and adds the reply to out. The reply may
// grow the output buffer to at most limit bytes. If the command created a savepoint,
// serveWithBudget commits it or rolls it back. A postponed command gets an empty reply.
func (c *Call) serveWithBudget(cmd *Command, out *Replies, limit int) {
	m, start := &c.meter, len(c.Out)
	if m.entry.full {
		out.End()
		return
	}
	m.steps, m.bytes, m.temporary = 0, 0, 0
	m.allocated = c.Store.Allocated()
	m.exceeded = ""
	// The reply counts replyCopies times against the memory budget. If that allows a smaller reply
	// than limit does, lower the limit. Begin passes the limit to the reply writer.
	budgetLimitsReply := m.Bytes/replyCopies < int64(limit-start)
	if budgetLimitsReply {
		limit = start + int(m.Bytes/replyCopies)
	}
	c.Begin(limit)
	c.runUntilExceeded(cmd)
	c.settleCost()
	c.chargeReply(len(c.Out) - start)

	inSavepoint := c.Writes && c.Store.InSavepoint()
	// An oversized reply counts as an exceeded budget if nothing was changed, or if the changes can
	// be undone. Otherwise the changes stay, and msgReplyMemory tells the client so.
	if c.TooLarge() && budgetLimitsReply && (inSavepoint || !c.Writes) {
		m.exceeded = cmp.Or(m.exceeded, msgMemory)
	}
	switch {
	case m.exceeded != "":
		if inSavepoint {
			c.rollback()
		}
		c.replaceReply(cmd, start)
	case c.TooLarge() && budgetLimitsReply:
		c.Finish() // removes the oversized reply
		c.Fail(msgReplyMemory)
	default:
		if inSavepoint {
			c.Store.Commit()
		}
		c.finishReply(out)
	}
	c.settleBridge()
	out.Buf = c.Out
	out.End()
	m.entry.peak = max(m.entry.peak, m.bytes)
	if c.Writes {
		c.addToEntry()
	}
}

// runUntilExceeded is like run, but recovers from the panic of abort and resets the state of the
// commands that the panic unwound.
func (c *Call) runUntilExceeded(cmd *Command) {
	defer func() {
		if c.meter.exceeded == "" {
			return
		}
		if p := recover(); p != nil && p != (budgetExceeded{}) {
			panic(p)
		}
		c.nesting = 0
		c.inScript, c.inTransaction = false, false
		c.inOnce = false
		c.fromSource = false
		c.storeFull = false
	}()
	c.run(cmd)
}

// replaceReply replaces the reply that begins at start with the error for the exceeded budget.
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

// checkPartialReply is like checkBudget, but also counts the unfinished reply of a transaction,
// which begins at start.
func (c *Call) checkPartialReply(start int) {
	if c.TooLarge() {
		c.abort(msgMemory)
	}
	size := len(c.Out) - start
	c.chargeReply(size)
	c.checkBudget()
	c.chargeReply(-size) // take the charge back, because the complete reply is charged at the end
}

// addToEntry adds the cost of a command to its entry, and decides whether another command may run.
func (c *Call) addToEntry() {
	m, e := &c.meter, c.meter.entry
	e.steps += m.steps
	e.bytes += m.bytes
	usedShare := e.steps >= m.Steps/entryStepsDivisor || e.bytes >= m.Bytes/entryBytesDivisor
	// Comparing e.bytes first avoids computing the growth for entries that are far from the limit.
	filledStore := m.MaxMemory > 0 && e.bytes > m.room() && c.growth() > m.room()
	e.full = e.full || m.exceeded != "" || usedShare || filledStore
}

// chargeCompilation charges for compiling a script or library, unless that was already charged in
// this log entry. It reports whether it charged.
func (c *Call) chargeCompilation(program any, size int) bool {
	e := c.meter.entry
	if !c.meter.hasBudget() {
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
