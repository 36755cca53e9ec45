package engine

import (
	"slices"

	"pingd/kv/engine/dedup"
	"pingd/kv/spec"
)

// OutOfMemory is the error for a command that is refused because of the limit.
const OutOfMemory = "OOM command not allowed when used memory > 'maxmemory'."

// DiskPolicy says which writes the disks have space for. The reserve is available under every policy.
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
// RefusesGrowth is true, the commands that may need more memory. Writes of pingd's own state are
// charged to the reserve instead, so call it once for each command.
//
// A script is only told that memory is full, so that it can still remove data. Before level 4 of the
// log, a script is refused if it names a command that needs memory.
func (e *Engine) AdmitWithDisk(cmds []Command, level uint8, disk Disk) Admission {
	g := gate{e: e, level: level, disk: disk, memoryFull: e.RefusesGrowth()}
	if !g.memoryFull && disk.Policy == AllWrites {
		return Admission{Cmds: cmds}
	}
	return g.admit(cmds, level >= BudgetLevel)
}

// gate holds the conditions of one admission.
type gate struct {
	e          *Engine
	level      uint8
	disk       Disk
	memoryFull bool
}

// removesKeys has the commands with which clients make room in a full store.
var removesKeys = map[string]bool{"del": true, "unlink": true, "flushdb": true, "flushall": true}

// ruling is the decision about one command.
type ruling uint8

const (
	admitted       ruling = iota
	admittedAsFull        // it runs behind PINGD.FULL
	lacksMemory
	lacksDisk
)

// admit examines a pipeline or the commands of a transaction. Only a pipeline can be postponed, and
// only if all nodes know how.
func (g *gate) admit(cmds []Command, mayPostpone bool) Admission {
	frees := false // an admitted command removes keys
	a := Admission{Cmds: slices.Clone(cmds)}
	refuse := func(c *Command, text string) {
		c.Args, c.Spec, c.Txn, c.Literal = nil, nil, nil, []byte("-"+text+"\r\n")
		a.Changed = true
		a.Refused++
	}
	for i := range a.Cmds {
		c := &a.Cmds[i]
		if c.Txn != nil {
			switch inner := g.admit(c.Txn.Cmds, false); {
			case inner.NoSpace > 0:
				refuse(c, g.disk.Error)
				a.NoSpace++
			case inner.Refused > 0:
				refuse(c, "EXECABORT Transaction discarded because of: "+OutOfMemory)
			case inner.Changed:
				c.Txn, a.Changed = &Txn{Watch: c.Txn.Watch, Cmds: inner.Cmds}, true
			}
			continue
		}
		cmd := c.Resolve()
		switch g.rule(c.DB, cmd, c.Args) {
		case admitted:
			frees = frees || cmd != nil && removesKeys[cmd.Name]
		case admittedAsFull:
			c.Args, c.Spec, a.Changed = append([][]byte{fullWord}, c.Args...), nil, true
		case lacksMemory:
			if frees && mayPostpone {
				a.Cmds, a.Postponed, a.Changed = a.Cmds[:i], len(cmds)-i, true
				return a
			}
			refuse(c, OutOfMemory)
		case lacksDisk:
			refuse(c, g.disk.Error)
			a.NoSpace++
		}
	}
	return a
}

func (g *gate) rule(db uint8, cmd *spec.Command, args [][]byte) ruling {
	if cmd == nil || !cmd.ArityOK(len(args)) || !cmd.Writes() {
		return admitted
	}
	if g.e.chargeReserve(db, cmd, args, g.disk.Policy != AllWrites) {
		return admitted
	}
	switch {
	case !g.diskAllows(db, cmd, args):
		return lacksDisk
	case !g.memoryFull || !g.e.needsMemory(db, cmd, args):
		return admitted
	case g.level >= scriptLevel && runsScript(cmd, args) && assignedPairs(db, cmd, args) == nil:
		return admittedAsFull
	}
	return lacksMemory
}

// diskAllows applies the disk policy to a write that does not use the reserve.
func (g *gate) diskAllows(db uint8, cmd *spec.Command, args [][]byte) bool {
	switch {
	case g.disk.Policy == AllWrites, cmd.Name == "flushdb", cmd.Name == "flushall":
		return true
	case cmd.Name == "once":
		// ONCE stores the reply of any command, which may be large. Followers send blocking pops
		// with ONCE, and their replies are no larger than what they remove.
		inner := spec.Find(args[3:])
		isPop := inner != nil && inner.Is(spec.Blocking) && inner.Writes() && !inner.Is(spec.DenyOOM)
		return isPop && g.disk.Policy == NoGrowth || g.e.knowsToken(dedup.Hash(onceSpace, args[1]))
	case g.disk.Policy == NoGrowth:
		return !cmd.Is(spec.DenyOOM) && assignedPairs(db, cmd, args) == nil && !g.e.leavesReserve(db, cmd, args)
	case g.disk.Policy == OnlyDeletes && (cmd.Name == "del" || cmd.Name == "unlink"):
		return true
	}
	return g.e.keepsReservedKey(db, cmd, args)
}

// RefusesCommand reports whether a full memory makes Admit refuse a command, however much of the
// reserve is left. MULTI uses it to report the error when the command is queued, as Redis does.
func (e *Engine) RefusesCommand(db uint8, cmd *spec.Command, args [][]byte) bool {
	if !cmd.Is(spec.DenyOOM) || !e.RefusesGrowth() {
		return false
	}
	e.store.RLock()
	defer e.store.RUnlock()
	return e.reservePairs(db, cmd, args) == nil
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

// cmdFull is PINGD.FULL command [arg ...]. It runs a script that the leader has admitted although
// the data is over its limit.
func cmdFull(c *Call) {
	c.full = true
	c.Execute(c.Args[1:])
	c.full = false
}

// runners are the commands whose script or function says whether it needs memory.
var runners = map[string]bool{"eval": true, "evalsha": true, "fcall": true}

// runsScript reports whether a command runs a script or function; ONCE may precede it.
func runsScript(cmd *spec.Command, args [][]byte) bool {
	if cmd.Name == "once" {
		cmd = spec.Find(args[3:])
	}
	return runners[cmd.Name]
}

// needsMemory reports whether a command may need more memory.
func (e *Engine) needsMemory(db uint8, cmd *spec.Command, args [][]byte) bool {
	if cmd == nil || !cmd.ArityOK(len(args)) {
		return false
	}
	switch cmd.Name {
	case "once": // a token that is known gets its reply again
		return !e.knowsToken(dedup.Hash(onceSpace, args[1])) && e.needsMemory(db, spec.Find(args[3:]), args[3:])
	case "onceincr":
		for _, token := range args[3:] {
			if !e.knowsToken(dedup.Hash(onceIncrSpace, args[1], token)) {
				return true
			}
		}
		return false
	}
	if runners[cmd.Name] {
		return e.programOf(cmd, args).grows()
	}
	return cmd.Is(spec.DenyOOM) || e.leavesReserve(db, cmd, args)
}

func (e *Engine) knowsToken(token dedup.Token) bool {
	e.store.RLock()
	defer e.store.RUnlock()
	_, ok := e.store.Tokens.Get(token, e.store.Now)
	return ok
}
