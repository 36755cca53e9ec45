package engine

import (
	"strconv"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/spec"
)

var followCommands = functions{"pingd.follow": cmdFollow}

// Errors of PINGD.FOLLOW that a caller has to tell apart.
const (
	FollowOutdated = "OUTDATED the position of the copy has changed"
	followUnknown  = "UNKNOWN "
)

// msgFollowing is the error for writes of clients while the store copies another server.
const msgFollowing = "READONLY The data is being copied from another server, which takes the writes until the switch. REPLICAOF NO ONE ends that, INFO replication shows it"

// cmdFollow is PINGD.FOLLOW version state [db words word ...] ...: it runs commands of the server
// that this store copies, and stores the position behind them, or, if the state is empty, ends
// the copy. If the version is not the present one, or a command is unknown, nothing changes. It
// replies with how many commands failed, and the first error.
func cmdFollow(c *Call) {
	if string(c.Args[1]) != strconv.FormatUint(c.Store.Source.Version, 10) {
		c.Fail(FollowOutdated)
		return
	}
	args, unknown := c.Args, ""
	ok := eachFollowed(args, func(_ uint8, words [][]byte) {
		if cmd := spec.Find(words); unknown == "" && (c.function(cmd) == nil || cmd.Name == "pingd.follow") {
			unknown = string(words[0])
		}
	})
	switch {
	case !ok:
		c.Fail(msgSyntax)
		return
	case unknown != "":
		c.Fail(followUnknown + unknown)
		return
	}
	c.beginAtomic()
	if string(args[2]) != "" { // it may begin with the commands
		c.Store.SetSource(string(args[2]))
	}
	start, failed, first := len(c.Out), 0, ""
	c.follows = true
	eachFollowed(args, func(db uint8, words [][]byte) {
		c.DB = db
		c.Execute(words)
		if c.Out[start] == '-' {
			if failed++; failed == 1 {
				first = string(words[0]) + ": " + string(c.Out[start+1:len(c.Out)-2])
			}
		}
		c.charge((len(c.Out) - start) / copiedPerStep)
		c.Out = c.Out[:start]
	})
	c.follows = false
	if string(args[2]) == "" {
		c.Store.SetSource("")
	}
	c.Array(2)
	c.Int(int64(failed))
	c.BulkString(first)
}

// Follows reports whether PINGD.FOLLOW can run a command.
func Follows(words [][]byte) bool {
	cmd := spec.Find(words)
	return cmd != nil && Runs(cmd) && cmd.ArityOK(len(words))
}

// eachFollowed calls fn for the commands that PINGD.FOLLOW has; false if it is malformed.
func eachFollowed(args [][]byte, fn func(db uint8, words [][]byte)) bool {
	for rest := args[3:]; len(rest) > 0; {
		if len(rest) < 3 {
			return false
		}
		db, okDB := value.ParseInt(rest[0])
		n, okN := value.ParseInt(rest[1])
		if !okDB || !okN || db < 0 || db >= Databases || n < 1 || n > int64(len(rest)-2) {
			return false
		}
		fn(uint8(db), rest[2:2+n])
		rest = rest[2+n:]
	}
	return true
}

// passed reports whether a command has to treat what expires at that time as expired.
func (c *Call) passed(at int64) bool { return at <= c.Now && !c.follows }

// leavesToSource reports whether a command would change data that the store copies from another
// server. Pingd's own keys, users and scripts are not part of that.
func (c *Call) leavesToSource(cmd *spec.Command, args [][]byte) bool {
	if c.follows || c.Store.Source.State == "" || !cmd.Writes() {
		return false
	}
	if cmd.Is(spec.AllowWhileMigrating) || cmd.Group == spec.GroupScripting {
		return false
	}
	keys, own := 0, true
	note := func(key []byte, _ spec.KeyFlags) {
		keys++
		own = own && c.DB == 0 && keyspace.IsOwn(key)
	}
	if c.Level < accessLevel {
		cmd.EachKeyFlags(args, note)
	} else {
		cmd.EachUsedKey(args, note)
	}
	return keys == 0 || !own
}

// Source returns the state of the copy of another server.
func (e *Engine) Source() keyspace.Source {
	e.store.RLock()
	defer e.store.RUnlock()
	return e.store.Source
}

// OnSource sets a function that is called after a change of the source, on the goroutine that
// applied it. Set it before the first Apply and the first Restore.
func (e *Engine) OnSource(fn func()) { e.onSource = fn }
