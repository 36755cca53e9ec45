package engine

import (
	"slices"

	"pingd/kv/engine/dedup"
	"pingd/kv/spec"
)

// OutOfMemory is the error reply for a command that is refused because of the memory limit.
const OutOfMemory = "OOM command not allowed when used memory > 'maxmemory'."

// DiskPolicy says which writes the disks have space for. Under every policy, writes of system keys
// may still use the reserve, a small allowance for growth that the leader keeps for them (see the
// type reserve).
type DiskPolicy uint8

const (
	// AllWrites is the policy while the disks have space.
	AllWrites DiskPolicy = iota
	// NoGrowth refuses the commands that may grow the data.
	NoGrowth
	// OnlyDeletes admits the commands that delete keys, and refuses all other writes.
	OnlyDeletes
	// OnlyFlushes admits FLUSHDB and FLUSHALL, and refuses all other writes.
	OnlyFlushes
)

// Disk is the state of the disks, as far as admission depends on it.
type Disk struct {
	Policy DiskPolicy
	Error  string // the reply to a refused command, without "-"
}

// Admission is the outcome of Admit.
type Admission struct {
	Cmds    []Command
	Changed bool // Cmds differs from the commands that were passed
	Refused int  // commands or transactions that are replaced by an error
	NoSpace int  // how many of them were refused because of Disk.Policy

	// Postponed is how many commands are left out at the end of Cmds. They need memory that an
	// earlier command may free, so they have to be admitted again once that command has run.
	Postponed int
}

// Admit is AdmitWithDisk for disks that have space.
func (e *Engine) Admit(cmds []Command, level uint8) Admission {
	return e.AdmitWithDisk(cmds, level, Disk{})
}

// AdmitWithDisk decides on the leader which commands may enter the log, and replaces each of the
// others by an error reply. It refuses the commands that disk.Policy excludes and, while
// RefusesGrowth is true, the commands that may need more memory. Writes of system keys are charged
// to the reserve instead, so call it only once for each command.
//
// A script is not refused, but runs with the knowledge that memory is full, so that it can still
// remove data. Only before scriptLevel is a script refused if it names a command that needs memory.
func (e *Engine) AdmitWithDisk(cmds []Command, level uint8, disk Disk) Admission {
	check := admissionCheck{engine: e, level: level, disk: disk, memoryFull: e.RefusesGrowth()}
	if !check.memoryFull && disk.Policy == AllWrites {
		return Admission{Cmds: cmds}
	}
	return check.admit(cmds, level >= BudgetLevel /* mayPostpone */)
}

// admissionCheck holds the conditions under which one batch of commands is admitted.
type admissionCheck struct {
	engine     *Engine
	level      uint8
	disk       Disk
	memoryFull bool
}

// decision is the outcome of admission for one command.
type decision uint8

const (
	admitted       decision = iota
	admittedAsFull          // the command is a script, and is wrapped in PINGD.FULL (see cmdFull)
	lacksMemory
	lacksDisk
)

// admit examines a pipeline or the commands of a transaction. mayPostpone is set only for a
// pipeline, and only if the log format version supports postponed commands.
func (g *admissionCheck) admit(cmds []Command, mayPostpone bool) Admission {
	frees := false // an admitted command removes keys
	result := Admission{Cmds: slices.Clone(cmds)}
	refuse := func(c *Command, text string) {
		c.SetArgs(nil, nil)
		c.Txn = nil
		c.Literal = []byte("-" + text + "\r\n")
		result.Changed = true
		result.Refused++
	}
	for i := range result.Cmds {
		c := &result.Cmds[i]
		if c.Txn != nil {
			switch inner := g.admit(c.Txn.Cmds, false /* mayPostpone */); {
			case inner.NoSpace > 0:
				refuse(c, g.disk.Error)
				result.NoSpace++
			case inner.Refused > 0:
				refuse(c, "EXECABORT Transaction discarded because of: "+OutOfMemory)
			case inner.Changed:
				c.Txn = &Txn{Watch: c.Txn.Watch, Cmds: inner.Cmds}
				result.Changed = true
			}
			continue
		}
		cmd := c.Resolve()
		switch g.decide(c) {
		case admitted:
			frees = frees || (cmd != nil && cmd.Is(spec.DeletesKeys|spec.Flushes))
		case admittedAsFull:
			c.SetArgs(fullCommand, append([][]byte{fullWord}, c.Args...))
			result.Changed = true
		case lacksMemory:
			if frees && mayPostpone {
				result.Cmds = result.Cmds[:i]
				result.Postponed = len(cmds) - i
				result.Changed = true
				return result
			}
			refuse(c, OutOfMemory)
		case lacksDisk:
			refuse(c, g.disk.Error)
			result.NoSpace++
		}
	}
	return result
}

// decide returns the decision for one command. If the command uses the reserve, decide charges it.
func (g *admissionCheck) decide(c *Command) decision {
	cmd := c.Resolve()
	if cmd == nil || !cmd.ArityOK(len(c.Args)) || !cmd.Writes() {
		return admitted
	}
	if cmd == etcdCommand {
		return g.decideEtcd(c.Args[1])
	}
	if g.engine.chargeReserve(c, g.disk.Policy != AllWrites /* limitRate */) {
		return admitted
	}
	switch {
	case !g.diskAllows(c):
		return lacksDisk
	case !g.memoryFull || !g.engine.needsMemory(c):
		return admitted
	case g.level >= scriptLevel && runsWritingScript(c.WithoutOnce()) && assignedPairs(c) == nil:
		// A script that only assigns a system key (assignedPairs) gets here if the reserve is used up, and
		// is refused like SET.
		return admittedAsFull
	}
	return lacksMemory
}

// diskAllows applies the disk policy to a write that does not use the reserve.
func (g *admissionCheck) diskAllows(c *Command) bool {
	cmd, once := c.Resolve(), c.ResolveOnce()
	switch {
	case g.disk.Policy == AllWrites, cmd.Is(spec.Flushes):
		return true
	case once != nil:
		// ONCE stores the reply of any command, which may be large. Followers send blocking pops
		// with ONCE, and their replies are no larger than what they remove.
		inner := once.Inner.Spec
		isPop := inner != nil && inner.Is(spec.Blocking) && inner.Writes() && !inner.Is(spec.DenyOOM)
		return (isPop && g.disk.Policy == NoGrowth) || g.engine.knowsToken(dedup.Hash(onceNamespace, once.Token))
	case g.disk.Policy == NoGrowth:
		// A command that only sets keys to strings (assignedPairs) gets here if it did not fit in
		// the reserve. Renaming or moving a system key (leavesReserve) would refund its charge
		// although the key still takes space.
		return !cmd.Is(spec.DenyOOM) && assignedPairs(c) == nil && !g.engine.leavesReserve(c.DB, cmd, c.Args)
	case g.disk.Policy == OnlyDeletes && cmd.Is(spec.DeletesKeys):
		return true
	}
	// Under the stricter policies, a single system key may still be renewed or deleted.
	return g.engine.keepsReservedKey(c.DB, cmd, c.Args)
}

// RefusesCommand reports whether a full memory makes Admit refuse a command, however much of the
// reserve is left. MULTI uses it to report the error when the command is queued, as Redis does.
func (e *Engine) RefusesCommand(db uint8, cmd *spec.Command, args [][]byte) bool {
	if !cmd.Is(spec.DenyOOM) || !e.RefusesGrowth() {
		return false
	}
	e.store.RLock()
	defer e.store.RUnlock()
	return e.reservePairs(&Command{DB: db, Spec: cmd, Args: args}) == nil
}

// MemoryUsage returns the size of the data and its limit in bytes. The size is valid only if there is
// a limit. It does not wait for a running command.
func (e *Engine) MemoryUsage() (used, limit int64) {
	if l := e.memory.limit.Load(); l != nil {
		limit = l.Bytes
	}
	return e.memory.used.Load(), limit
}

var fullWord = []byte("PINGD.FULL")

// cmdFull implements PINGD.FULL command [arg ...]. It runs a script that the leader has admitted although
// the data is over its limit.
func cmdFull(c *Call) {
	c.storeFull = true
	c.Execute(c.Args[1:])
	c.storeFull = false
}

// runsWritingScript reports whether a command is EVAL, EVALSHA or FCALL. Whether such a command
// needs memory depends on its script or function.
func runsWritingScript(c *Command) bool {
	cmd := c.Resolve()
	return cmd != nil && cmd.Is(spec.RunsScript) && cmd.Writes()
}

// needsMemory reports whether a command may need more memory.
func (e *Engine) needsMemory(c *Command) bool {
	cmd, args := c.Resolve(), c.Args
	if cmd == nil || !cmd.ArityOK(len(args)) {
		return false
	}
	if once := c.ResolveOnce(); once != nil {
		// A call with a known token only returns the stored reply.
		return !e.knowsToken(dedup.Hash(onceNamespace, once.Token)) && e.needsMemory(&once.Inner)
	}
	if cmd == onceIncrCommand {
		// ONCEINCR key ms token [token ...] stores a reply for each new token.
		for _, token := range args[3:] {
			if !e.knowsToken(dedup.Hash(onceIncrNamespace, args[1], token)) {
				return true
			}
		}
		return false
	}
	if runsWritingScript(c) {
		return e.programOf(cmd, args).mayGrow()
	}
	return cmd.Is(spec.DenyOOM) || e.leavesReserve(c.DB, cmd, args)
}

// knowsToken reports whether a reply is stored under a token of ONCE or ONCEINCR.
func (e *Engine) knowsToken(token dedup.Token) bool {
	e.store.RLock()
	defer e.store.RUnlock()
	_, ok := e.store.Tokens.Get(token, e.store.Now)
	return ok
}
