package engine

import (
	"strconv"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/spec"
)

var followCommands = commandFuncs{"pingd.follow": cmdFollow}

// These are the errors of PINGD.FOLLOW that a caller must distinguish. The name of the unknown
// command follows followUnknownPrefix.
const (
	FollowOutdated      = "OUTDATED the position of the copy has changed"
	followUnknownPrefix = "UNKNOWN "
)

// msgFollowing is the error for client writes while the store is copying a Redis server.
const msgFollowing = "READONLY The data is being copied from another server, which takes the writes until the switch. REPLICAOF NO ONE ends that, INFO replication shows it"

// cmdFollow implements PINGD.FOLLOW version state [db count word ...] ..., which applies a batch of
// commands from the Redis server that this store is copying. It also stores state, the position of
// the copy after these commands; an empty state ends the copy. Nothing changes if version is not
// the current keyspace.Source.Version or if a command is unknown. The reply is the number of
// commands that failed, and the first error.
func cmdFollow(c *Call) {
	if string(c.Args[1]) != strconv.FormatUint(c.Store.Source.Version, 10) {
		c.Fail(FollowOutdated)
		return
	}
	args, unknown := c.Args, ""
	ok := eachFollowedCommand(args, func(_ uint8, words [][]byte) {
		// Look for an unknown command before anything runs. PINGD.FOLLOW must not contain itself.
		if cmd := spec.Find(words); unknown == "" && (c.implementationOf(cmd) == nil || cmd.Name == "pingd.follow") {
			unknown = string(words[0])
		}
	})
	switch {
	case !ok:
		c.Fail(msgSyntax)
		return
	case unknown != "":
		c.Fail(followUnknownPrefix + unknown)
		return
	}
	c.beginAtomic()
	if string(args[2]) != "" { // set it first, because this batch may start the copy
		c.Store.SetSource(string(args[2]))
	}
	start := len(c.Out)
	failed, firstError := 0, ""
	c.fromSource = true
	eachFollowedCommand(args, func(db uint8, words [][]byte) {
		c.DB = db
		c.Execute(words)
		if c.Out[start] == '-' {
			failed++
			if failed == 1 {
				// Drop the "-" and the CRLF of the error reply.
				firstError = string(words[0]) + ": " + string(c.Out[start+1:len(c.Out)-2])
			}
		}
		c.charge((len(c.Out) - start) / copiedPerStep)
		c.Out = c.Out[:start]
	})
	c.fromSource = false
	if string(args[2]) == "" {
		c.Store.SetSource("")
	}
	c.Array(2)
	c.Int(int64(failed))
	c.BulkString(firstError)
}

// Follows reports whether PINGD.FOLLOW can run a command.
func Follows(words [][]byte) bool {
	cmd := spec.Find(words)
	return cmd != nil && Runs(cmd) && cmd.ArityOK(len(words))
}

// eachFollowedCommand calls fn for each command in the arguments of PINGD.FOLLOW. It returns false
// if the arguments are malformed.
func eachFollowedCommand(args [][]byte, fn func(db uint8, words [][]byte)) bool {
	for rest := args[3:]; len(rest) > 0; {
		if len(rest) < 3 {
			return false
		}
		db, okDB := value.ParseInt(rest[0])
		n, okN := value.ParseInt(rest[1])
		validDB := okDB && db >= 0 && db < Databases
		validCount := okN && n >= 1 && n <= int64(len(rest)-2)
		if !validDB || !validCount {
			return false
		}
		fn(uint8(db), rest[2:2+n])
		rest = rest[2+n:]
	}
	return true
}

// hasPassed reports whether an expiry time is in the past. For a copied command it never is,
// because the source decides when keys expire.
func (c *Call) hasPassed(at int64) bool { return at <= c.Now && !c.fromSource }

// conflictsWithSource reports whether a client's command would change data that the store is
// copying from a Redis server. System keys, ACL users and scripts are not part of that data.
func (c *Call) conflictsWithSource(cmd *spec.Command, args [][]byte) bool {
	if c.fromSource || c.Store.Source.State == "" || !cmd.Writes() {
		return false
	}
	if cmd.Is(spec.AllowWhileMigrating) || cmd.Group == spec.GroupScripting {
		return false
	}
	keys, allSystemKeys := 0, true
	countKey := func(key []byte, _ spec.KeyFlags) {
		keys++
		allSystemKeys = allSystemKeys && c.DB == 0 && keyspace.IsSystemKey(key)
	}
	if c.Level < accessLevel { // older entries must find their keys in the way that 0.2 did
		cmd.EachKeyFlags(args, countKey)
	} else {
		cmd.EachUsedKey(args, countKey)
	}
	return keys == 0 || !allSystemKeys
}

// Source returns the state of the copy of a Redis server.
func (e *Engine) Source() keyspace.Source {
	e.store.RLock()
	defer e.store.RUnlock()
	return e.store.Source
}

// OnSource sets a function that is called after a change of the source, on the goroutine that
// applied it. Set it before the first Apply and the first Restore.
func (e *Engine) OnSource(fn func()) { e.onSource = fn }
