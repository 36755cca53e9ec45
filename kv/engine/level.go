package engine

import (
	"slices"

	"pingd/kv/engine/loadfmt"
	"pingd/kv/engine/value"
	"pingd/kv/rdb"
	"pingd/kv/spec"
)

// redis8Level is the first log format version in which existing commands accept the options that
// Redis 8 added.
const redis8Level = 5

// usesRedis8Option holds, at the spec.Command.Index of each such command, a function that reports
// whether a call uses one of these options.
var usesRedis8Option = func() []func(cmd *spec.Command, args [][]byte) bool {
	list := make([]func(*spec.Command, [][]byte) bool, spec.Len())
	for name, has := range map[string]func(*spec.Command, [][]byte) bool{
		"bitop":          func(_ *spec.Command, args [][]byte) bool { return bitOperations[string(lowerBytes(args[1]))].redis8 },
		"geosearch":      hasPolygonOption,
		"geosearchstore": hasPolygonOption,
		"hsetex": func(_ *spec.Command, args [][]byte) bool {
			return isKeyCondition(args[2]) || isKeyCondition(args[3]) || isKeyCondition(args[4])
		},
		"set":         func(_ *spec.Command, args [][]byte) bool { return spec.Compares(args[3:]) },
		"xadd":        hasRedis8TrimOption,
		"xread":       hasRedis8ReadOption,
		"xreadgroup":  hasRedis8ReadOption,
		"xtrim":       hasRedis8TrimOption,
		"zinter":      hasAggregateCount,
		"zinterstore": hasAggregateCount,
		"zrank":       hasExtraArgs,
		"zrevrank":    hasExtraArgs,
		"zscan":       func(_ *spec.Command, args [][]byte) bool { return slices.ContainsFunc(args[3:], isNoScores) },
		"zunion":      hasAggregateCount,
		"zunionstore": hasAggregateCount,
	} {
		list[spec.Named(name).Index] = has
	}
	return list
}()

// hasExtraArgs reports whether a call has more arguments than the command accepted before
// redis8Level. As in Redis, a negative Arity is the negated minimum number of arguments.
func hasExtraArgs(cmd *spec.Command, args [][]byte) bool { return len(args) > -cmd.Arity }

// arityOK is like spec.Command.ArityOK, but applies the arity that the command had in the entry's
// log format version.
func (c *Call) arityOK(cmd *spec.Command, args [][]byte) bool {
	if !cmd.ArityOK(len(args)) {
		return false
	}
	if c.Level < redis8Level && (cmd.Name == "zrank" || cmd.Name == "zrevrank") {
		return !hasExtraArgs(cmd, args)
	}
	return true
}

// LevelOf returns the lowest log format version (see spec.Level) that can carry all of cmds.
// Unknown commands need only version 1, because every release rejects them.
func LevelOf(cmds []Command) uint8 {
	level := uint8(1)
	for i := range cmds {
		c := &cmds[i]
		if c.Txn != nil {
			level = max(level, LevelOf(c.Txn.Cmds))
			continue
		}
		level = max(level, levelOfCommand(c))
	}
	return level
}

// levelOfCommand is LevelOf for one command that is not a transaction.
func levelOfCommand(c *Command) uint8 {
	cmd, args := c.Resolve(), c.Args
	if cmd == nil || !Runs(cmd) {
		return 1
	}
	// An argument may need a higher level than the command.
	level := uint8(1)
	switch {
	case !cmd.ArityOK(len(args)):
	case cmd.Is(spec.TakesToken): // ONCE
		level = levelOfCommand(c.WithoutOnce())
	case usesRedis8Option[cmd.Index] != nil && usesRedis8Option[cmd.Index](cmd, args):
		level = redis8Level
	case cmd.Name == "restore":
		if t := value.TypeOfRDB(rdb.DumpKind(args[3])); t != nil {
			level = t.Level
		}
	case cmd.Name == "pingd.follow":
		eachFollowedCommand(args, func(_ uint8, words [][]byte) {
			level = max(level, levelOfCommand(&Command{Spec: spec.Find(words), Args: words}))
		})
	case cmd.Name == "pingd.load":
		level = loadfmt.Level(args[1])
	}
	if level > spec.Level { // no release supports it, so all nodes reject it in the same way
		level = 1
	}
	return max(cmd.Level, level)
}

// LevelWanted returns the log format version that an entry with cmds should preferably have, or 0
// if the version from LevelOf is enough. If some node does not support the result, the leader uses
// the highest version that all nodes support. A higher version gives the entry a budget, makes a
// flush keep the system keys, and lets scripts call newer commands.
func LevelWanted(cmds []Command) (level uint8) {
	for i := range cmds {
		if c := &cmds[i]; c.Txn != nil {
			level = max(level, LevelWanted(c.Txn.Cmds))
		} else {
			level = max(level, levelWantedByCommand(c), accessLevelWanted(c))
		}
	}
	return level
}

// levelWantedByCommand is LevelWanted for one command that is not a transaction. Only commands
// whose cost depends on the data (not isBounded) need a budget.
func levelWantedByCommand(c *Command) uint8 {
	cmd, args := c.Resolve(), c.Args
	switch {
	case cmd == nil || !Runs(cmd):
	case cmd.Group == spec.GroupScripting && cmd.Writes():
		return spec.Level
	case cmd == setCommand && len(args) == 6 && isWord(args[3], "PX") && isWord(args[5], "GET"):
		// Every node renews its registration with this command, so it must not prevent a downgrade
		// to 0.2. It needs no budget, because its reply is a value that the command frees.
	case !isBounded(c):
		return BudgetLevel
	case len(args) > 5 && (cmd.Name == "set" || cmd.Name == "getex") && repeatsExpiry(args):
		return repeatedExpiryLevel
	case c.ResolveOnce() != nil:
		return levelWantedByCommand(c.WithoutOnce())
	}
	return 0
}
