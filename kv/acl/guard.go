package acl

import (
	"slices"

	"pingd/kv/spec"
)

// Guard decides which keys one running command may touch. The engine calls Authorize before the
// command starts and PermitsKey for every key that the command looks up or changes. A Guard can be
// reused for the next command.
type Guard struct {
	cmd  *spec.Command
	args [][]byte
	user *User // nil if only delegated restricts the command
	// delegated is set for the commands of a function whose library was loaded by, or on behalf of,
	// an application (FUNCTION DELEGATE). Such commands need the fixed permissions of Applications
	// in addition to the permissions of the calling user.
	delegated bool

	// selectors are the user's selectors that permit the call and every key that it has touched so far.
	selectors []*selector
	// declared holds the keys in the arguments. It is built on first use, which few commands need.
	declared map[string]spec.KeyFlags
}

// Authorize prepares the guard for a command, and checks the command and the keys in its arguments.
// user may be nil if delegated is set.
func (g *Guard) Authorize(cmd *spec.Command, args [][]byte, user *User, delegated bool) Denial {
	*g = Guard{cmd: cmd, args: args, user: user, delegated: delegated, selectors: g.selectors[:0]}
	if delegated {
		if d := applications.Check(cmd, args); d.Reason != Permitted {
			return d
		}
	}
	if user == nil {
		return Denial{}
	}
	for i := range user.selectors {
		if s := &user.selectors[i]; s.check(cmd, args, user.legacy).Reason == Permitted {
			g.selectors = append(g.selectors, s)
		}
	}
	if len(g.selectors) == 0 {
		return user.Check(cmd, args)
	}
	return Denial{}
}

// Release drops the references to the arguments of the finished command.
func (g *Guard) Release() { g.args, g.declared = nil, nil }

// PermitsKey reports whether the command may read (spec.Access) or write (spec.Update) a key. One
// selector has to permit all keys of a command, so each call may narrow the later decisions.
func (g *Guard) PermitsKey(key []byte, use spec.KeyFlags) bool {
	permitted := !g.delegated || g.selectorPermits(&applications.selectors[0], key, use)
	if g.user != nil {
		g.selectors = slices.DeleteFunc(g.selectors, func(s *selector) bool { return !g.selectorPermits(s, key, use) })
		permitted = permitted && len(g.selectors) > 0
	}
	return permitted
}

// selectorPermits reports whether a selector that has passed Authorize permits one use of a key.
func (g *Guard) selectorPermits(s *selector, key []byte, use spec.KeyFlags) bool {
	if s.allKeys || s.permitsKey(key, use) {
		return true
	}
	// Redis demands less for a key in the arguments, in two cases. A command that does not reveal
	// the value, such as SET or EXISTS, looks the key up without the permission to read (use is
	// Access). And a read may update bookkeeping inside the value, such as the position of a
	// consumer group (the key is declared RW, or the command is XREADGROUP).
	flags, declared := g.findDeclared(key)
	if !declared || !s.permitsKey(key, flags) {
		return false
	}
	return use == spec.Access || flags&spec.RW != 0 || g.cmd == xreadgroupCommand
}

var xreadgroupCommand = spec.Named("xreadgroup")

// findDeclared returns what the command does with a key according to its arguments.
func (g *Guard) findDeclared(key []byte) (flags spec.KeyFlags, ok bool) {
	if g.declared == nil {
		g.declared = map[string]spec.KeyFlags{}
		g.cmd.EachUsedKey(g.args, func(key []byte, f spec.KeyFlags) { g.declared[string(key)] |= f })
	}
	flags, ok = g.declared[string(key)]
	return flags, ok
}

// Conceals reports whether the command must leave a key out of a list of key names.
func (g *Guard) Conceals(key []byte) bool {
	return (g.user != nil && !g.user.Sees(key)) || (g.delegated && !applications.Sees(key))
}

// ActsAsOperator reports whether the command has the rights of an operator.
func (g *Guard) ActsAsOperator() bool { return !g.delegated && g.user.isOperator() }
