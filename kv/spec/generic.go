package spec

// genericCommands are the commands that work on keys of any type. The package comment explains how
// to read an entry.
//
// DeletesKeys, ListsKeys, MovesKey and SetsExpiry are pingd's own flags, which describe what a
// command does. SORT reads keys that are not among its arguments (KeysFromPatterns, unknownKeys).
var genericCommands = []Command{
	{Name: "copy", Arity: -3, Flags: Write | DenyOOM, Keys: key(1, RO|Access).and(key(2, OW|Update)), Since: "6.2.0", Summary: "Copy a key"},
	{Name: "del", Arity: -2, Flags: Write | DeletesKeys, Keys: keys(1, -1, 1, RM|Delete), Tips: "request_policy:multi_shard response_policy:agg_sum", Since: "1.0.0", Summary: "Delete a key"},
	{Name: "dump", Arity: 2, Flags: ReadOnly, Keys: key(1, RO|Access), Tips: "nondeterministic_output", Since: "2.6.0", Summary: "Return a serialized version of the value stored at the specified key."},
	{Name: "exists", Arity: -2, Flags: ReadOnly | Fast, Keys: keys(1, -1, 1, RO), Tips: "request_policy:multi_shard response_policy:agg_sum", Since: "1.0.0", Summary: "Determine if a key exists"},
	{Name: "expire", Arity: -3, Flags: Write | Fast | SetsExpiry, Keys: key(1, RW|Update), Since: "1.0.0", Summary: "Set a key's time to live in seconds"},
	{Name: "expireat", Arity: -3, Flags: Write | Fast | SetsExpiry, Keys: key(1, RW|Update), Since: "1.2.0", Summary: "Set the expiration for a key as a UNIX timestamp"},
	{Name: "expiretime", Arity: 2, Flags: ReadOnly | Fast, Keys: key(1, RO|Access), Since: "7.0.0", Summary: "Get the expiration Unix timestamp for a key"},
	{Name: "keys", Arity: 2, Flags: ReadOnly | ListsKeys, ACL: "keyspace dangerous", Tips: "request_policy:all_shards nondeterministic_output_order", Since: "1.0.0", Summary: "Find all keys matching the given pattern"},
	{Name: "move", Arity: 3, Flags: Write | Fast | MovesKey, Keys: key(1, RW|Access|Update), Since: "1.0.0", Summary: "Move a key to another database"},
	{Name: "object", Arity: -2, Since: "2.2.3", Summary: "A container for object introspection commands", Subs: []Command{
		{Name: "encoding", Arity: 3, Flags: ReadOnly, Keys: key(2, RO), Tips: "nondeterministic_output", Since: "2.2.3", Summary: "Inspect the internal encoding of a Redis object"},
		{Name: "freq", Arity: 3, Flags: ReadOnly, Keys: key(2, RO), Tips: "nondeterministic_output", Since: "4.0.0", Summary: "Get the logarithmic access frequency counter of a Redis object"},
		{Name: "help", Arity: 2, Flags: Loading | Stale, Since: "6.2.0", Summary: "Show helpful text about the different subcommands"},
		{Name: "idletime", Arity: 3, Flags: ReadOnly, Keys: key(2, RO), Tips: "nondeterministic_output", Since: "2.2.3", Summary: "Get the time since a Redis object was last accessed"},
		{Name: "refcount", Arity: 3, Flags: ReadOnly, Keys: key(2, RO), Tips: "nondeterministic_output", Since: "2.2.3", Summary: "Get the number of references to the value of the key"},
	}},
	{Name: "persist", Arity: 2, Flags: Write | Fast, Keys: key(1, RW|Update), Since: "2.2.0", Summary: "Remove the expiration from a key"},
	{Name: "pexpire", Arity: -3, Flags: Write | Fast | SetsExpiry, Keys: key(1, RW|Update), Since: "2.6.0", Summary: "Set a key's time to live in milliseconds"},
	{Name: "pexpireat", Arity: -3, Flags: Write | Fast | SetsExpiry, Keys: key(1, RW|Update), Since: "2.6.0", Summary: "Set the expiration for a key as a UNIX timestamp specified in milliseconds"},
	{Name: "pexpiretime", Arity: 2, Flags: ReadOnly | Fast, Keys: key(1, RO|Access), Since: "7.0.0", Summary: "Get the expiration Unix timestamp for a key in milliseconds"},
	{Name: "pttl", Arity: 2, Flags: ReadOnly | Fast, Keys: key(1, RO|Access), Tips: "nondeterministic_output", Since: "2.6.0", Summary: "Get the time to live for a key in milliseconds"},
	{Name: "randomkey", Arity: 1, Flags: ReadOnly | ListsKeys, Tips: "request_policy:all_shards nondeterministic_output", Since: "1.0.0", Summary: "Return a random key from the keyspace"},
	{Name: "rename", Arity: 3, Flags: Write | MovesKey, Keys: key(1, RW|Access|Delete).and(key(2, OW|Update)), Since: "1.0.0", Summary: "Rename a key"},
	{Name: "renamenx", Arity: 3, Flags: Write | Fast | MovesKey, Keys: key(1, RW|Access|Delete).and(key(2, OW|Insert)), Since: "1.0.0", Summary: "Rename a key, only if the new key does not exist"},
	{Name: "restore", Arity: -4, Flags: Write | DenyOOM, Keys: key(1, OW|Update), ACL: "keyspace dangerous", Since: "2.6.0", Summary: "Create a key using the provided serialized value, previously obtained using DUMP."},
	{Name: "scan", Arity: -2, Flags: ReadOnly | ListsKeys, Tips: "nondeterministic_output request_policy:special", Since: "2.8.0", Summary: "Incrementally iterate the keys space"},
	{Name: "touch", Arity: -2, Flags: ReadOnly | Fast, Keys: keys(1, -1, 1, RO), Tips: "request_policy:multi_shard response_policy:agg_sum", Since: "3.2.1", Summary: "Alters the last access time of a key(s). Returns the number of existing keys specified."},
	{Name: "ttl", Arity: 2, Flags: ReadOnly | Fast, Keys: key(1, RO|Access), Tips: "nondeterministic_output", Since: "1.0.0", Summary: "Get the time to live for a key in seconds"},
	{Name: "type", Arity: 2, Flags: ReadOnly | Fast, Keys: key(1, RO), Since: "1.0.0", Summary: "Determine the type stored at key"},
	{Name: "unlink", Arity: -2, Flags: Write | Fast | DeletesKeys, Keys: keys(1, -1, 1, RM|Delete), Tips: "request_policy:multi_shard response_policy:agg_sum", Since: "4.0.0", Summary: "Delete a key asynchronously in another thread. Otherwise it is just as DEL, but non blocking."},
	{Name: "wait", Arity: 3, Flags: NoScript, ACL: "connection", Tips: "request_policy:all_shards response_policy:agg_min", Since: "3.0.0", Summary: "Wait for the synchronous replication of all the write commands sent in the context of the current connection"},
	{Name: "waitaof", Arity: 4, Flags: NoScript, ACL: "connection", Tips: "request_policy:all_shards response_policy:agg_min", Since: "7.2.0", Summary: "Wait until the write commands of the current connection are on disk, here and on replicas"},

	// ONCE and ONCEINCR exist only in pingd. The syntax of ONCE is ONCE token ms command, so the
	// command that it runs starts at word 3 (InnerAt).
	{Name: "once", Arity: -4, Flags: Write | TakesToken | AllowWhileMigrating, InnerAt: 3, Summary: "Run a command once per token; a retry gets the same reply"},
	{Name: "onceincr", Arity: -4, Flags: Write | DenyOOM, Keys: key(1, RW), Summary: "Increment a key once per token; a retry gets the same numbers"},

	{Name: "sort", Arity: -2, Flags: Write | DenyOOM | KeysFromPatterns, Keys: key(1, RO|Access).and(unknownKeys(RO | Access)).and(hiddenKeyAfter("STORE", 2, OW|Update)), ACL: "set sortedset list dangerous", Since: "1.0.0", Summary: "Sort the elements in a list, set or sorted set", Level: 3},
	{Name: "sort_ro", Arity: -2, Flags: ReadOnly | KeysFromPatterns, Keys: key(1, RO|Access).and(unknownKeys(RO | Access)), ACL: "set sortedset list dangerous", Since: "7.0.0", Summary: "Sort the elements in a list, set or sorted set. Read-only variant of SORT.", Level: 3},
}
