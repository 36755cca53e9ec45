package engine

import (
	"pingd/kv/acl"
	"pingd/kv/engine/keyspace"
	"pingd/kv/spec"
)

// accessLevel is the first log format version in which the engine checks the permissions of every
// command that has Command.Rights, and in which libraries of functions have an owner.
const accessLevel = acl.Level

// accessControl enforces permissions inside the engine.
//
// The client's node checks a command before it goes into the log, but it can only predict the keys
// from the arguments. If the prediction and the command read the arguments differently, a client
// reaches keys that it has no permission for. The rules of a user may also change while a blocking
// command waits. So the engine checks the command of a restricted client twice more:
//
//  1. Before the command starts, Authorize repeats the check of the node with the current rules.
//     A command with several keys is therefore refused before it has changed the first key.
//  2. While the command runs, every lookup and every change of a key passes a keyGuard, which
//     aborts the command at the first key that is not permitted. Commands whose keys depend on
//     their options look up all keys before they change any, so an aborted command has no effect.
//
// A client without restrictions costs one comparison for each command and each key.
type accessControl struct {
	users acl.Cache

	guard *keyGuard // of the running command; nil if it may touch every key
	// delegated is set while a function from a library that belongs to applications runs. Its
	// commands need the permissions of acl.Applications in addition to the permissions of the
	// caller.
	delegated bool
	// refused is set when a command outside a script is refused. ONCE then leaves its token unused.
	refused bool

	spare *keyGuard // an unused guard, which saves the next command an allocation
}

// reuse returns the state for the next Call. It keeps the caches and drops the state of the running
// command.
func (a *accessControl) reuse() accessControl {
	return accessControl{users: a.users, spare: a.spare}
}

// keyGuard is the acl.Guard of a running command, which it aborts at the first forbidden key.
type keyGuard struct {
	acl.Guard
	aborted bool
}

// keyDenied is the panic with which a keyGuard aborts a command. runGuarded recovers it directly
// around the command, so it never passes through the interpreter of a script.
type keyDenied struct{}

// runCommand runs the implementation of c.Spec within the permissions of the client.
func (c *Call) runCommand(run func(*Call)) {
	unrestricted := c.rights == "" && !c.access.delegated
	if unrestricted || c.Level < accessLevel {
		run(c)
		return
	}
	c.runGuarded(run)
}

// runGuarded authorizes the command and runs it under a keyGuard. A refused command gets an error
// reply.
func (c *Call) runGuarded(run func(*Call)) {
	if c.Spec.Unwrap(c.Args) != nil {
		// The inner command is checked when it runs. ONCE itself needs no permission here, because
		// nodes add it to the blocking commands of their clients.
		run(c)
		return
	}
	g := c.access.spare
	if g == nil {
		g = new(keyGuard)
	}
	g.aborted = false
	outer := c.access.guard
	start, db := len(c.Out), c.DB
	c.access.guard, c.access.spare = g, nil
	defer func() {
		if g.aborted { // any other panic continues
			_ = recover()
			c.Out, c.DB = c.Out[:start], db
			c.refuse(acl.Denial{Reason: acl.DeniedKey})
		}
		g.Release()
		c.access.guard, c.access.spare = outer, g
	}()
	if d := g.Authorize(c.Spec, c.Args, c.user(), c.access.delegated); d.Reason != acl.Permitted {
		c.refuse(d)
		return
	}
	run(c)
}

// refuse replies that the client may not run the command.
func (c *Call) refuse(d acl.Denial) {
	c.access.refused = !c.inScript
	c.Fail(d.NoPerm())
}

// guardLookup aborts the running command unless it may look at a key.
func (c *Call) guardLookup(key []byte) {
	if c.access.guard != nil {
		c.access.guard.require(key, spec.Access)
	}
}

// guardCreate aborts the running command unless it may create a key.
func (c *Call) guardCreate(key []byte) {
	if c.access.guard != nil {
		c.access.guard.require(key, spec.Update)
	}
}

// guardChange aborts the running command unless it may change or remove an entry.
func (c *Call) guardChange(ent *keyspace.Entry) {
	if c.access.guard != nil {
		c.access.guard.require(ent.Name(), spec.Update)
	}
}

// unguarded runs housekeeping that a command triggers but is not responsible for, such as the
// removal of an expired key that the client may only read.
func (c *Call) unguarded(housekeeping func()) {
	g := c.access.guard
	c.access.guard = nil
	housekeeping()
	c.access.guard = g
}

// require aborts the command unless it may read (spec.Access) or write (spec.Update) a key.
func (g *keyGuard) require(key []byte, use spec.KeyFlags) {
	if !g.PermitsKey(key, use) {
		g.aborted = true
		panic(keyDenied{})
	}
}

// conceals reports whether the running command must omit a key from a list of key names.
func (c *Call) conceals(key []byte) bool {
	g := c.access.guard
	return g != nil && g.Conceals(key)
}

// actsAsOperator reports whether the running command has the rights of an operator.
func (c *Call) actsAsOperator() bool {
	g := c.access.guard
	return g == nil || g.ActsAsOperator()
}

// user returns the user whose command runs, or nil if the client may do everything.
func (c *Call) user() *acl.User {
	return c.access.users.Resolve(c.rights, c.Level, c.Store.Users.Rules)
}

// accessLevelWanted returns accessLevel if the entry of a restricted client's command should have
// it, and 0 otherwise. It is wanted for commands whose keys the client's node cannot be sure about
// (they depend on options, are listed by the command, or are chosen by a script), and for blocking
// commands, whose user may lose permissions during the wait. Keys at fixed positions cannot mislead
// the node's check. Ordinary writes therefore keep the older format, and a downgrade to 0.2 remains
// possible.
func accessLevelWanted(c *Command) uint8 {
	if c.Rights == "" {
		return 0
	}
	cmd, _ := spec.Innermost(c.Resolve(), c.Args)
	if cmd == nil {
		return 0
	}
	mayOutliveRules := cmd.Is(spec.Blocking) && c.Rights != acl.ApplicationRights
	if cmd.Is(spec.MovableKeys|spec.ListsKeys) || cmd.Group == spec.GroupScripting || mayOutliveRules {
		return accessLevel
	}
	return 0
}
