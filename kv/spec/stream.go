package spec

// streamCommands are the commands for streams. The package comment explains how to read an entry.
// keysAfter("STREAMS", 1, -1, 2, ...) means: search for the keyword STREAMS from word 1 on; the
// first half of the words after it are keys.
var streamCommands = []Command{
	{Name: "xack", Arity: -4, Flags: Write | Fast, Keys: key(1, RW|Update), Since: "5.0.0", Summary: "Marks a pending message as correctly processed, effectively removing it from the pending entries list of the consumer group. Return value of the command is the number of messages successfully acknowledged, that is, the IDs we were actually able to resolve in the PEL.", Level: 4},
	{Name: "xackdel", Arity: -6, Flags: Write | Fast, Keys: key(1, RW|Update|Delete), Since: "8.2.0", Summary: "Acknowledge entries for a consumer group and delete them", Level: 5},
	{Name: "xadd", Arity: -5, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Update), Tips: "nondeterministic_output", Since: "5.0.0", Summary: "Appends a new entry to a stream", Level: 4},
	{Name: "xautoclaim", Arity: -6, Flags: Write | Fast, Keys: key(1, RW|Delete), Tips: "nondeterministic_output", Since: "6.2.0", Summary: "Changes (or acquires) ownership of messages in a consumer group, as if the messages were delivered to the specified consumer.", Level: 4},
	{Name: "xcfgset", Arity: -2, Flags: Write | Fast, Keys: key(1, RW|Update), Since: "8.6.0", Summary: "Set for how long a stream remembers the names of entries, and how many", Level: 5},
	{Name: "xclaim", Arity: -6, Flags: Write | Fast, Keys: key(1, RW|Update), Tips: "nondeterministic_output", Since: "5.0.0", Summary: "Changes (or acquires) ownership of a message in a consumer group, as if the message was delivered to the specified consumer.", Level: 4},
	{Name: "xdel", Arity: -3, Flags: Write | Fast, Keys: key(1, RW|Delete), Since: "5.0.0", Summary: "Removes the specified entries from the stream. Returns the number of items actually deleted, that may be different from the number of IDs passed in case certain IDs do not exist.", Level: 4},
	{Name: "xdelex", Arity: -5, Flags: Write | Fast, Keys: key(1, RW|Delete), Since: "8.2.0", Summary: "Delete entries, depending on the references that consumer groups have to them", Level: 5},
	{Name: "xgroup", Arity: -2, Since: "5.0.0", Summary: "A container for consumer groups commands", Subs: []Command{
		{Name: "create", Arity: -5, Flags: Write | DenyOOM, Keys: key(2, RW|Insert), Since: "5.0.0", Summary: "Create a consumer group.", Level: 4},
		{Name: "createconsumer", Arity: 5, Flags: Write | DenyOOM, Keys: key(2, RW|Insert), Since: "6.2.0", Summary: "Create a consumer in a consumer group.", Level: 4},
		{Name: "delconsumer", Arity: 5, Flags: Write, Keys: key(2, RW|Delete), Since: "5.0.0", Summary: "Delete a consumer from a consumer group.", Level: 4},
		{Name: "destroy", Arity: 4, Flags: Write, Keys: key(2, RW|Delete), Since: "5.0.0", Summary: "Destroy a consumer group.", Level: 4},
		{Name: "help", Arity: 2, Flags: Loading | Stale, Since: "5.0.0", Summary: "Show helpful text about the different subcommands"},
		{Name: "setid", Arity: -5, Flags: Write, Keys: key(2, RW|Update), Since: "5.0.0", Summary: "Set a consumer group to an arbitrary last delivered ID value.", Level: 4},
	}},
	{Name: "xinfo", Arity: -2, Since: "5.0.0", Summary: "A container for stream introspection commands", Subs: []Command{
		{Name: "consumers", Arity: 4, Flags: ReadOnly, Keys: key(2, RO|Access), Tips: "nondeterministic_output", Since: "5.0.0", Summary: "List the consumers in a consumer group", Level: 4},
		{Name: "groups", Arity: 3, Flags: ReadOnly, Keys: key(2, RO|Access), Since: "5.0.0", Summary: "List the consumer groups of a stream", Level: 4},
		{Name: "help", Arity: 2, Flags: Loading | Stale, Since: "5.0.0", Summary: "Show helpful text about the different subcommands"},
		{Name: "stream", Arity: -3, Flags: ReadOnly, Keys: key(2, RO|Access), Since: "5.0.0", Summary: "Get information about a stream", Level: 4},
	}},
	{Name: "xlen", Arity: 2, Flags: ReadOnly | Fast, Keys: key(1, RO), Since: "5.0.0", Summary: "Return the number of entries in a stream", Level: 4},
	{Name: "xnack", Arity: -7, Flags: Write | Fast, Keys: key(1, RW|Update), Since: "8.8.0", Summary: "Release pending entries, so that other consumers get them at once", Level: 5},
	{Name: "xpending", Arity: -3, Flags: ReadOnly, Keys: key(1, RO|Access), Tips: "nondeterministic_output", Since: "5.0.0", Summary: "Return information and entries from a stream consumer group pending entries list, that are messages fetched but never acknowledged.", Level: 4},
	{Name: "xrange", Arity: -4, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "5.0.0", Summary: "Return a range of elements in a stream, with IDs matching the specified IDs interval", Level: 4},
	{Name: "xread", Arity: -4, Flags: ReadOnly | Blocking, Keys: keysAfter("STREAMS", 1, -1, 2, RO|Access), Since: "5.0.0", Summary: "Return never seen elements in multiple streams, with IDs greater than the ones reported by the caller for each stream. Can block.", Level: 4},
	{Name: "xreadgroup", Arity: -7, Flags: Write | Blocking, Keys: keysAfter("STREAMS", 4, -1, 2, RO|Access), Since: "5.0.0", Summary: "Return new entries from a stream using a consumer group, or access the history of the pending entries for a given consumer. Can block.", Level: 4},
	{Name: "xrevrange", Arity: -4, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "5.0.0", Summary: "Return a range of elements in a stream, with IDs matching the specified IDs interval, in reverse order (from greater to smaller IDs) compared to XRANGE", Level: 4},
	{Name: "xsetid", Arity: -3, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Update), Since: "5.0.0", Summary: "An internal command for replicating stream values", Level: 4},
	{Name: "xtrim", Arity: -4, Flags: Write, Keys: key(1, RW|Delete), Tips: "nondeterministic_output", Since: "5.0.0", Summary: "Trims the stream to (approximately if '~' is passed) a certain size", Level: 4},
}
