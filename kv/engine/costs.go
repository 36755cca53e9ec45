package engine

import (
	"bytes"
	"slices"
	"strings"

	"pingd/kv/engine/value"
	"pingd/kv/resp/glob"
	"pingd/kv/spec"
)

// This file defines the costs of commands. The numbers decide where a command in the log is
// aborted, so they are part of the log format, and changing one requires a new log format version.
// BenchmarkStep shows how long a step of each command takes.

// Every command is charged commandSteps, plus the cost of its arguments, its reply and the store's
// allocations. A command whose work is not proportional to these adds the rest with Call.charge or
// Call.require.
const (
	commandSteps  = 8
	argumentSteps = 4

	copiedPerStep  = 64 // bytes that are allocated and copied
	scannedPerStep = 64 // bytes that are hashed or compared
	encodedPerStep = 16 // bytes that are encoded or decoded one by one
	replySteps     = 4  // for each string or score in a reply, in addition to its bytes

	elementSteps = 12  // to find, add or remove an element of a large value
	pendingSteps = 200 // to move a pending entry of a stream, which is in three trees
	elementBytes = 96  // the memory of an element in a result, without its name

	eventBytes = 160 // the memory of a keyspace event, without its key
)

// slowArgumentSteps holds the steps per argument of the commands that need more than argumentSteps.
var slowArgumentSteps = map[string]int{
	"del": 8, "unlink": 8, "mset": 8, "msetex": 8, "msetnx": 8, "onceincr": 32,
	"hdel": 12, "hmget": 12, "hmset": 8, "hset": 8, "hgetdel": 16, "hgetex": 32, "hsetex": 24, "hpersist": 24,
	"hexpire": 32, "hexpireat": 32, "hpexpire": 32, "hpexpireat": 32,
	"hexpiretime": 16, "hpexpiretime": 16, "hpttl": 16, "httl": 16,
	"lpush": 8, "lpushx": 8, "rpush": 8, "rpushx": 8, "lset": 16,
	"sadd": 12, "smismember": 12, "srem": 12,
	"geoadd": 16, "geohash": 24, "geopos": 48, "zadd": 16, "zincrby": 16, "zmscore": 12, "zrem": 24,
	"xack": 64, "xackdel": 128, "xclaim": 64, "xdel": 128, "xdelex": 128, "xnack": 128, "xread": 32, "xreadgroup": 32,
	"xrange": 48, "xrevrange": 64, "xtrim": 32, "bitfield": 8, "bitfield_ro": 8,
	"georadius": 32, "georadius_ro": 32, "georadiusbymember": 32, "georadiusbymember_ro": 32, "geosearch": 32, "geosearchstore": 32,
}

// boundedCommands need work and memory only in proportion to their arguments, and have short
// replies. The size of a log entry limits them, so they never exceed a budget. They need no
// savepoint in a transaction, and do not raise the log format version, so a cluster that runs only
// these commands can be downgraded to 0.2. Omitting a command from this list is safe.
var boundedCommands = []string{
	"dbsize", "del", "exists", "expire", "expireat", "expiretime", "move", "persist", "pexpire", "pexpireat", "pexpiretime",
	"pttl", "rename", "renamenx", "select", "touch", "ttl", "type", "unlink",
	"decr", "decrby", "incr", "incrby", "mset", "msetex", "msetnx", "onceincr", "psetex", "set", "setex", "setnx", "strlen",
	"hdel", "hexists", "hexpire", "hexpireat", "hincrby", "hlen", "hmset", "hpersist", "hpexpire", "hpexpireat", "hset", "hsetex", "hsetnx",
	"llen", "lpush", "lpushx", "lset", "ltrim", "rpush", "rpushx",
	"sadd", "scard", "sismember", "smove", "srem",
	"geoadd", "zadd", "zcard", "zcount", "zincrby", "zrem", "zscore",
	"xack", "xadd", "xdel", "xlen",
	"pingd.load", "pingd.removed", "pingd.sizes", "pingd.user", "pingd.users", "pingd.version",
}

// commandCost holds the parts of a command's cost that are known before it runs.
type commandCost struct {
	argumentSteps  int
	bounded        bool
	listsFunctions bool // it copies or sorts the list of all functions
}

// commandCosts is indexed by spec.Command.Index.
var commandCosts = func() []commandCost {
	list := make([]commandCost, spec.Len())
	for _, cmd := range spec.All() {
		list[cmd.Index] = commandCost{
			argumentSteps:  max(slowArgumentSteps[cmd.Name], argumentSteps),
			bounded:        slices.Contains(boundedCommands, cmd.Name),
			listsFunctions: strings.HasPrefix(cmd.Name, "function|"),
		}
	}
	return list
}()

var (
	evalCommand     = spec.Named("eval")
	fullCommand     = spec.Named("pingd.full")
	onceIncrCommand = spec.Named("onceincr")
	setCommand      = spec.Named("set")
	xaddCommand     = spec.Named("xadd")
)

// isBounded reports whether a call is one of boundedCommands, without an option that makes its cost
// depend on the data. A call that can only get an error reply is bounded too.
func isBounded(c *Command) bool {
	c = c.WithoutOnce()
	cmd, args := c.Resolve(), c.Args
	switch {
	case cmd == nil || !cmd.ArityOK(len(args)):
		return true
	case cmd == setCommand:
		if len(args) == 3 {
			return true
		}
		options := args[3:]
		// Comparing the old value (IFEQ and similar options) or returning it costs as much as the
		// value is long.
		return !spec.Compares(options) && !slices.ContainsFunc(options, func(arg []byte) bool { return isWord(arg, "GET") })
	case cmd == xaddCommand:
		// Options such as DELREF and ACKED make the trim examine every entry.
		return !hasRedis8TrimOption(cmd, args)
	}
	return commandCosts[cmd.Index].bounded
}

// IsBounded reports whether the cost of a command or transaction follows from its arguments.
func IsBounded(cmd *Command) bool {
	if cmd.Txn != nil {
		return allBounded(cmd.Txn.Cmds)
	}
	return isBounded(cmd)
}

// allBounded reports whether isBounded holds for all commands of a transaction.
func allBounded(cmds []Command) bool {
	for i := range cmds {
		if cmd := &cmds[i]; cmd.Args != nil && !isBounded(cmd) {
			return false
		}
	}
	return true
}

// chargeCall charges for a command and its arguments.
func (c *Call) chargeCall(cmd *spec.Command, args [][]byte) {
	c.charge(commandSteps + len(args)*commandCosts[cmd.Index].argumentSteps + sizeOfArguments(args)/scannedPerStep)
	if commandCosts[cmd.Index].listsFunctions {
		libraries, functions := c.Store.Functions.Len()
		c.charge((libraries + functions) * elementSteps)
	}
}

func sizeOfArguments(args [][]byte) (size int) {
	for _, arg := range args {
		size += len(arg)
	}
	return size
}

// Bulk replies with a string, and charges for it.
func (c *Call) Bulk(b []byte) {
	c.charge(replySteps)
	c.Writer.Bulk(b)
}

// Double replies with a score, and charges for it.
func (c *Call) Double(f float64) {
	c.charge(replySteps)
	c.Writer.Double(f)
}

// requireElement calls require for one element that is added to a result.
func (c *Call) requireElement(name []byte) {
	c.require(elementSteps+len(name)/scannedPerStep, elementBytes+len(name))
}

// requireElements calls require for a copy of up to count elements of v, assuming that they have
// the average size.
func (c *Call) requireElements(v value.Value, count int64) {
	if all := v.Elements(); c.meter.hasBudget() && count > 0 && all > 0 {
		n := int(min(count, int64(all)))
		c.require(0, n*(value.Weight(v)/all))
	}
}

// requireSample calls require for choosing up to count distinct random elements of v.
func (c *Call) requireSample(v value.Value, count int64) {
	all := v.Elements()
	n := int(min(count, int64(all)))
	if n > all/3 { // a large sample is drawn from a list of all elements
		n = all
	}
	c.requireElements(v, int64(n))
	c.require(n*elementSteps, n*elementBytes/2)
}

// patternBytesPerStep is how many bytes of a glob pattern are compared in a step.
const patternBytesPerStep = 8

// matchPattern is glob.Match, limited by the budget. It must precede the command's first change.
func (c *Call) matchPattern(pattern, name []byte) bool {
	if !c.meter.hasBudget() {
		return glob.Match(pattern, name)
	}
	matched, compared := glob.MatchWithin(pattern, name, (c.meter.remaining().Steps+1)*patternBytesPerStep)
	c.require(compared/patternBytesPerStep, 0)
	return matched
}

// chargeFloat charges for parsing or formatting a number of INCRBYFLOAT. With a large exponent, a
// short text stands for thousands of digits.
func (c *Call) chargeFloat(text []byte) {
	digits := min(len(text), value.MaxFloatText)
	// A fixed cost, a pass over the digits, and the conversion of a big number, which is quadratic.
	c.charge(40 + digits + digits*digits/1024)
	// An exponent of three or more digits is charged like the longest number.
	if at := bytes.LastIndexAny(text[:digits], "eEpP"); at >= 0 && digits-at > len("e-99") {
		c.charge(value.MaxFloatText * 8)
	}
}
