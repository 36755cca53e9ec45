package engine

import (
	"slices"

	"pingd/kv/engine/keyspace"
	"pingd/kv/spec"
)

// accessControl enforces permissions inside the engine.
//
// The client's node checks a command before it goes into the log, but it can only predict the keys
// from the arguments. If the prediction and the command read the arguments differently, a client
// reaches keys that it has no permission for. The rules of a user may also change while a blocking
// command waits. So the engine checks the command of a restricted client twice more:
//
//  1. Before the command starts, authorize repeats the check of the node with the current rules.
//     A command with several keys is therefore refused before it has changed the first key.
//  2. While the command runs, every lookup and every change of a key passes a keyGuard, which
//     aborts the command at the first key that is not permitted. Commands whose keys depend on
//     their options look up all keys before they change any, so an aborted command has no effect.
//
// A client without restrictions costs one comparison for each command and each key.
type accessControl struct {
	userCache

	guard *keyGuard // of the running command; nil if it may touch every key
	// delegated is set while a function of an application's library runs. Its commands need the
	// permissions of Applications in addition to those of the caller.
	delegated bool
	// refused is set when a command outside a script is refused. ONCE then leaves its token unused.
	refused bool

	spare *keyGuard // reused by the next command
}

// reuse returns the state for the next Call: the caches, and nothing of a running command.
func (a *accessControl) reuse() accessControl {
	return accessControl{userCache: a.userCache, spare: a.spare}
}

// keyGuard decides which keys one command may touch.
type keyGuard struct {
	cmd       *spec.Command
	args      [][]byte
	user      *User // nil if only delegated restricts the command
	delegated bool

	// selectors are those of the user that permit the call and every key that it has touched so far.
	selectors []*selector
	// declared holds the keys in the arguments. It is built on first use, which few commands need.
	declared map[string]spec.KeyFlags
	aborted  bool
}

// keyDenied is the panic with which a keyGuard aborts a command. runGuarded recovers it directly
// around the command, so it never passes through the interpreter of a script.
type keyDenied struct{}

// runCommand runs the implementation of c.Spec within the permissions of the client.
func (c *Call) runCommand(run func(*Call)) {
	if c.rights == "" && !c.access.delegated || c.Level < accessLevel {
		run(c)
		return
	}
	c.runGuarded(run)
}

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
	*g = keyGuard{cmd: c.Spec, args: c.Args, user: c.user(), delegated: c.access.delegated, selectors: g.selectors[:0]}
	outer, start, db := c.access.guard, len(c.Out), c.DB
	c.access.guard, c.access.spare = g, nil
	defer func() {
		if g.aborted { // any other panic continues
			_ = recover()
			c.Out, c.DB = c.Out[:start], db
			c.refuse(Denial{Reason: DeniedKey})
		}
		g.args, g.declared = nil, nil
		c.access.guard, c.access.spare = outer, g
	}()
	if d := g.authorize(); d.Reason != Permitted {
		c.refuse(d)
		return
	}
	run(c)
}

// refuse replies that the client may not run the command.
func (c *Call) refuse(d Denial) {
	c.access.refused = !c.inScript
	c.Fail(d.NoPerm())
}

// authorize checks the command and the keys in its arguments, and collects the selectors that
// permit them.
func (g *keyGuard) authorize() Denial {
	if g.delegated {
		if d := applications.Check(g.cmd, g.args); d.Reason != Permitted {
			return d
		}
	}
	if g.user == nil {
		return Denial{}
	}
	for i := range g.user.selectors {
		if s := &g.user.selectors[i]; s.check(g.cmd, g.args, g.user.legacy).Reason == Permitted {
			g.selectors = append(g.selectors, s)
		}
	}
	if len(g.selectors) == 0 {
		return g.user.Check(g.cmd, g.args)
	}
	return Denial{}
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
	permitted := !g.delegated || g.permits(&applications.selectors[0], key, use)
	if g.user != nil {
		g.selectors = slices.DeleteFunc(g.selectors, func(s *selector) bool { return !g.permits(s, key, use) })
		permitted = permitted && len(g.selectors) > 0
	}
	if !permitted {
		g.aborted = true
		panic(keyDenied{})
	}
}

// permits reports whether a selector, which has passed authorize, permits one use of a key.
func (g *keyGuard) permits(s *selector, key []byte, use spec.KeyFlags) bool {
	if s.allKeys || s.permitsKey(key, use) {
		return true
	}
	// For a key in the arguments Redis demands less in two cases. A command that does not reveal
	// the value, such as SET or EXISTS, looks the key up without the permission to read. And a
	// read may update bookkeeping inside the value, such as the position of a consumer group.
	flags, declared := g.findDeclared(key)
	if !declared || !s.permitsKey(key, flags) {
		return false
	}
	return use == spec.Access || flags&spec.RW != 0 || g.cmd.Name == "xreadgroup"
}

// findDeclared returns what the arguments say that the command does with a key.
func (g *keyGuard) findDeclared(key []byte) (flags spec.KeyFlags, ok bool) {
	if g.declared == nil {
		g.declared = map[string]spec.KeyFlags{}
		g.cmd.EachUsedKey(g.args, func(key []byte, f spec.KeyFlags) { g.declared[string(key)] |= f })
	}
	flags, ok = g.declared[string(key)]
	return flags, ok
}

// conceals reports whether the running command must leave a key out of a list of names.
func (c *Call) conceals(key []byte) bool {
	g := c.access.guard
	return g != nil && (g.user != nil && !g.user.Sees(key) || g.delegated && !applications.Sees(key))
}

// actsAsOperator reports whether the running command has the rights of an operator.
func (c *Call) actsAsOperator() bool {
	g := c.access.guard
	return g == nil || !g.delegated && g.user.isOperator()
}
