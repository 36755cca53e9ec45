package engine

import (
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// serve runs one client command and adds its reply to out. The reply may grow out.Buf to at most
// limit bytes.
func (c *Call) serve(cmd *Command, out *Replies, limit int) {
	if c.meter.hasBudget() {
		c.serveWithBudget(cmd, out, limit)
		return
	}
	c.Begin(limit)
	c.run(cmd)
	c.finishReply(out)
	c.settleBridge()
	out.Buf = c.Out
	out.End()
}

// finishReply replaces a reply that exceeds its limit by an error.
func (c *Call) finishReply(out *Replies) {
	if c.Finish() {
		return
	}
	out.Cut = true
	if c.Writes {
		c.Fail("ERR command applied, but its reply exceeds the 512 MB limit of a batch")
	} else {
		c.Fail("ERR reply exceeds the limit of 512 MB: request less at once")
	}
}

// run executes one command or transaction and appends its reply.
func (c *Call) run(cmd *Command) {
	c.DB, c.Proto = cmd.DB, cmd.Proto
	switch {
	case cmd.Literal != nil:
		c.Out = append(c.Out, cmd.Literal...)
	case cmd.Txn != nil:
		c.runTransaction(cmd.Txn)
	default:
		c.rights = cmd.Rights
		c.execute(cmd.Resolve(), cmd.Args)
	}
}

// Execute runs another command from within the current command, in the current database, and
// appends its reply.
func (c *Call) Execute(args [][]byte) {
	if c.meter.hasBudget() && c.nesting == maxNesting {
		c.Fail("ERR commands are nested too deeply")
		return
	}
	outer, outerArgs := c.Spec, c.Args
	c.nesting++
	c.execute(spec.Find(args), args)
	c.nesting--
	c.Spec, c.Args = outer, outerArgs
}

// maxNesting is how deeply commands such as ONCE may run one another.
const maxNesting = 8

// execute checks that a command may run in this call, runs it, and appends its reply or the error.
// cmd is nil for an unknown command.
func (c *Call) execute(cmd *spec.Command, args [][]byte) {
	if len(args) == 0 || c.DB >= Databases {
		c.Fail(msgNoCommand)
		return
	}
	run := c.implementationOf(cmd)
	if run == nil { // OBJECT and MEMORY reply to unknown subcommands themselves
		cmd = spec.Container(args)
		run = c.implementationOf(cmd)
	}
	c.Spec, c.Args = cmd, args
	switch {
	case run == nil:
		c.Fail(resp.MsgUnknownCommand(args))
	case !c.arityOK(cmd, args):
		c.failWrongArity()
	case !c.Writes && cmd.Writes():
		c.Fail(msgReadOnly)
	case c.conflictsWithSource(cmd, args):
		c.Fail(msgFollowing)
	case c.meter.hasBudget():
		c.runCounted(run)
	default:
		c.runCommand(run)
	}
}

// runCounted runs a command and counts its cost. The command's temporary memory stops counting when
// the command returns.
//
// A savepoint is open while a script or transaction runs whose changes can still be rolled back
// (see beginAtomic). Within a savepoint, the budget is checked before each command. A command that
// may need more memory (DenyOOM) also aborts the script or transaction if that has already taken
// the data far beyond its limit.
func (c *Call) runCounted(run func(*Call)) {
	c.chargeCall(c.Spec, c.Args)
	if c.Writes && c.Store.InSavepoint() {
		c.Store.DropGarbage()
		c.checkBudget()
		if c.Spec.Is(spec.DenyOOM) {
			c.checkOvershoot()
		}
	}
	temporary := c.meter.temporary
	c.runCommand(run)
	c.meter.temporary = temporary
}

// implementationOf returns the function of a command. It returns nil if the engine does not run the
// command, or if the command is newer than the log entry.
func (c *Call) implementationOf(cmd *spec.Command) func(*Call) {
	if cmd == nil || cmd.Level > c.Level {
		return nil
	}
	return c.implementations[cmd.Index]
}

// runTransaction runs a MULTI ... EXEC block, unless a watched key has changed. If the cost of some
// command does not follow from its arguments alone, the transaction may exceed the budget. It then
// runs within a savepoint, so that it can be rolled back.
func (c *Call) runTransaction(txn *Txn) {
	for _, w := range txn.Watch {
		if c.Version(w.DB, w.Key) != w.Version {
			c.NullArray()
			return
		}
	}
	if isEviction(txn) { // the leader writes each eviction to the log as a marked transaction
		c.evict(txn)
		return
	}
	mayExceed := c.meter.hasBudget() && !allBounded(txn.Cmds)
	if mayExceed {
		c.beginAtomic()
	}
	c.inTransaction = true
	start := len(c.Out)
	c.Array(len(txn.Cmds))
	for i := range txn.Cmds {
		if cmd := &txn.Cmds[i]; cmd.Txn == nil {
			c.run(cmd)
		} else {
			c.Fail("ERR MULTI calls can not be nested")
		}
		if mayExceed {
			c.checkPartialReply(start)
		}
	}
	c.inTransaction = false
}

// cmdVersion implements PINGD.VERSION key. It replies with the version that WATCH compares.
// Followers use it to get the version from the leader.
func cmdVersion(c *Call) { c.Int(int64(c.Version(c.DB, c.Args[1]))) }

// cmdRemoved implements PINGD.REMOVED key. It replies with a number that changes when the key is
// removed. The version of an absent key is always 0, so WATCH needs this number to notice a key
// that was created and removed again. The number differs between replicas, so within a log entry
// the reply is 0.
func cmdRemoved(c *Call) {
	if c.Writes {
		c.Int(0)
		return
	}
	c.Int(int64(c.Store.RemovalVersion(c.DB, c.Args[1])))
}
