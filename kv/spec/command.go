package spec

import "strings"

// Command describes a command, or a subcommand of a container command such as CLIENT.
type Command struct {
	// Name is in lower case. The entry of a subcommand is written with its own name, such as
	// "list", which is expanded to "client|list" when the table is built.
	Name  string
	Arity int // number of words including the name; -n means at least n
	Flags Flags
	Keys  KeySpecs

	// ACL lists the command's ACL categories, except for the categories that follow from its flags.
	// If it is empty, the command has the category of its group.
	ACL  string
	Tips string // Redis's command tips, separated by spaces

	Since   string // the Redis version that introduced the command; empty for pingd's own commands
	Summary string

	// Level is the first log format version whose entries may contain the command. Entries that
	// omit it get 1. See the constant Level.
	Level uint8

	// NonBlocking is set for blocking commands. It names the equivalent command that never waits.
	NonBlocking string

	// InnerAt is set for the wrappers ONCE and PINGD.FULL, which run another command. It is the
	// position of that command's name among the words of a call. See Unwrap.
	InnerAt int

	// Channels says which arguments are the channels that the command publishes or subscribes to.
	Channels ChannelArgs

	Subs []Command // the subcommands of a container command

	// The remaining fields are filled in when the table is built.
	Group Group
	Index int // position in All; use it to index slices that have one element per command

	isSub bool
}

// Flags are properties of a command.
type Flags uint64

// The flags up to MovableKeys are Redis's, in the order in which COMMAND INFO shows them. The flags
// from Hidden on are pingd's own.
const (
	Write Flags = 1 << iota // changes data, and so goes through the log
	ReadOnly
	DenyOOM // may need more memory
	Admin
	PubSub
	NoScript
	Blocking
	Loading
	Stale
	SkipMonitor
	SkipSlowlog
	Fast            // its cost does not grow with the data
	NoAuth          // allowed before AUTH
	NoMandatoryKeys // calls without keys are valid
	NoAsyncLoading
	NoMulti // refused within MULTI
	AllowBusy
	MovableKeys // some keys are outside Range; set when the table is built

	// Hidden commands are not shown by COMMAND.
	Hidden
	// Repeatable commands are safe to retry if the reply was lost. ReadOnly commands are safe to
	// retry without this flag.
	Repeatable
	// MayWrite commands go through the log like Write commands, but COMMAND does not show them as
	// writes. An example is EVAL, whose script may change data.
	MayWrite

	// RunsScript marks the commands that run a Lua script or function.
	RunsScript
	// ScriptCache marks the subcommands of SCRIPT. They manage scripts and never change a key.
	ScriptCache
	// TakesToken marks ONCE, whose first arguments are a token and the time for which the store
	// keeps the reply under that token.
	TakesToken
	// ListsKeys marks the commands that reply with the names of keys that the client did not name.
	ListsKeys
	// DeletesKeys marks the commands that do nothing but delete the keys in their arguments.
	DeletesKeys
	// Flushes marks the commands that empty one database or all databases.
	Flushes
	// MovesKey marks the commands that give their first key another name or another database.
	MovesKey
	// SetsExpiry marks the commands that change nothing but the expiry time of one key.
	SetsExpiry
	// KeysFromPatterns marks SORT and SORT_RO, which read further keys through BY and GET patterns.
	KeysFromPatterns
	// KeysInPayload marks the commands whose keys are encoded inside their arguments, so that no
	// key specification finds them.
	KeysInPayload
	// AllowWhileMigrating marks writes that are accepted while the store copies a Redis server.
	// They either change no keys, or run other commands that are checked individually.
	AllowWhileMigrating
	// KeepsCaching marks the subcommands of CLIENT, which do not use up a preceding CLIENT CACHING.
	KeepsCaching
	// ClusterControl marks the subcommands of PINGD, which must work even while a script is busy.
	ClusterControl
	// ApplicationTraffic marks the connection commands that applications send routinely. Unlike
	// the rest of their group, they are refused on the connections that are reserved for operators.
	ApplicationTraffic

	// shownFlags are the flags that COMMAND INFO shows.
	shownFlags = Hidden - 1
	// inheritedFlags are the flags that subcommands take over from their container command.
	inheritedFlags = Hidden | Repeatable | ScriptCache | KeepsCaching | ClusterControl
)

// ChannelArgs says which arguments of a command are Pub/Sub channels that need a permission.
type ChannelArgs uint8

const (
	// NoChannels means that the command neither publishes nor subscribes.
	NoChannels ChannelArgs = iota
	// OneChannel means that the first argument is the channel to publish to.
	OneChannel
	// ChannelNames means that all arguments are channels to subscribe to.
	ChannelNames
	// ChannelPatterns means that all arguments are patterns to subscribe to.
	ChannelPatterns
)

// ChannelsOf returns the channels or patterns that a call publishes or subscribes to. The call must
// have a valid number of words.
func (c *Command) ChannelsOf(args [][]byte) [][]byte {
	switch c.Channels {
	case OneChannel:
		return args[1:2]
	case ChannelNames, ChannelPatterns:
		return args[1:]
	}
	return nil
}

// Unwrap returns the words of the command that a wrapper runs. It returns nil if c is not a wrapper
// or the call ends before the inner command.
func (c *Command) Unwrap(args [][]byte) [][]byte {
	if c.InnerAt == 0 || len(args) <= c.InnerAt {
		return nil
	}
	return args[c.InnerAt:]
}

// Innermost removes all wrappers from a call and returns the command that remains, with its words.
// The command is nil if it is unknown.
func Innermost(cmd *Command, args [][]byte) (*Command, [][]byte) {
	for cmd != nil {
		inner := cmd.Unwrap(args)
		if inner == nil {
			break
		}
		cmd, args = Find(inner), inner
	}
	return cmd, args
}

var flagNames = []string{
	"write", "readonly", "denyoom", "admin", "pubsub", "noscript", "blocking", "loading", "stale", "skip_monitor",
	"skip_slowlog", "fast", "no_auth", "no_mandatory_keys", "no_async_loading", "no_multi", "allow_busy", "movablekeys",
}

// Names returns the names of the flags, as COMMAND INFO shows them.
func (f Flags) Names() []string { return namesOfBits(uint32(f&shownFlags), flagNames) }

// namesOfBits returns all[i] for each bit i that is set.
func namesOfBits(bits uint32, all []string) []string {
	var list []string
	for i, name := range all {
		if bits&(1<<i) != 0 {
			list = append(list, name)
		}
	}
	return list
}

// Is reports whether the command has any of the flags.
func (c *Command) Is(f Flags) bool { return c.Flags&f != 0 }

// Writes reports whether calls of the command go through the log.
func (c *Command) Writes() bool { return c.Is(Write | MayWrite) }

// ArityOK reports whether a call may have this number of words, including the name.
func (c *Command) ArityOK(words int) bool {
	return words == c.Arity || (c.Arity < 0 && words >= -c.Arity)
}

// Categories are the names of all ACL categories, in the order of ACL CAT.
var Categories = []string{
	"keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap", "hyperloglog", "geo", "stream",
	"pubsub", "admin", "fast", "slow", "blocking", "dangerous", "connection", "transaction", "scripting",
}

// groupCategories maps a group to the ACL category that its commands have by default.
var groupCategories = map[Group]string{
	GroupGeneric: "keyspace", GroupString: "string", GroupHash: "hash", GroupList: "list", GroupSet: "set", GroupSortedSet: "sortedset",
	GroupStream: "stream", GroupBitmap: "bitmap", GroupHyperLogLog: "hyperloglog", GroupGeo: "geo", GroupConnection: "connection",
	GroupTransactions: "transaction", GroupScripting: "scripting",
}

// HasCategory reports whether the command is in an ACL category.
func (c *Command) HasCategory(name string) bool {
	switch name {
	case "write":
		return c.Is(Write)
	case "read":
		return c.Is(ReadOnly) && c.Group != GroupScripting
	case "pubsub":
		return c.Is(PubSub)
	case "blocking":
		return c.Is(Blocking)
	case "fast":
		return c.Is(Fast)
	case "slow":
		return !c.Is(Fast)
	case "admin", "dangerous":
		if c.Is(Admin) {
			return true
		}
	}
	if c.ACL == "" {
		return len(c.Subs) == 0 && name == groupCategories[c.Group]
	}
	return hasWord(c.ACL, name)
}

func hasWord(list, word string) bool {
	for w := range strings.FieldsSeq(list) {
		if w == word {
			return true
		}
	}
	return false
}
