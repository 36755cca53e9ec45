package spec

// stringCommands are the commands for strings. The package comment explains how to read an entry.
// VariableFlags means that the options of a call decide what it does with its key.
var stringCommands = []Command{
	{Name: "append", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Insert), Since: "2.0.0", Summary: "Append a value to a key"},
	{Name: "decr", Arity: 2, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Access|Update), Since: "1.0.0", Summary: "Decrement the integer value of a key by one"},
	{Name: "decrby", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Access|Update), Since: "1.0.0", Summary: "Decrement the integer value of a key by the given number"},
	{Name: "delex", Arity: -2, Flags: Write | Fast, Keys: key(1, RW|Delete|VariableFlags), Since: "8.4.0", Summary: "Delete a key if its string value, or the digest of it, compares as given", Level: 5},
	{Name: "delifeq", Arity: 3, Flags: Write | Fast, Keys: key(1, RM|Delete), Since: "9.0.0", Summary: "Delete a key if its string value is the given one", Level: 5},
	{Name: "digest", Arity: 2, Flags: ReadOnly | Fast, Keys: key(1, RO|Access), Since: "8.4.0", Summary: "Get the XXH3 hash of a string value", Level: 5},
	{Name: "get", Arity: 2, Flags: ReadOnly | Fast, Keys: key(1, RO|Access), Since: "1.0.0", Summary: "Get the value of a key"},
	{Name: "getdel", Arity: 2, Flags: Write | Fast, Keys: key(1, RW|Access|Delete), Since: "6.2.0", Summary: "Get the value of a key and delete the key"},
	{Name: "getex", Arity: -2, Flags: Write | Fast | SetsExpiry, Keys: key(1, RW|Access|Update), Since: "6.2.0", Summary: "Get the value of a key and optionally set its expiration"},
	{Name: "getrange", Arity: 4, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "2.4.0", Summary: "Get a substring of the string stored at a key"},
	{Name: "getset", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Access|Update), Since: "1.0.0", Summary: "Set the string value of a key and return its old value"},
	{Name: "incr", Arity: 2, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Access|Update), Since: "1.0.0", Summary: "Increment the integer value of a key by one"},
	{Name: "incrby", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Access|Update), Since: "1.0.0", Summary: "Increment the integer value of a key by the given amount"},
	{Name: "incrbyfloat", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Access|Update), Since: "2.6.0", Summary: "Increment the float value of a key by the given amount"},
	{Name: "increx", Arity: -2, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Access|Update), Since: "8.8.0", Summary: "Increment the numeric value of a key within bounds, and set its expiration", Level: 5},
	{Name: "lcs", Arity: -3, Flags: ReadOnly, Keys: keys(1, 2, 1, RO|Access), Since: "7.0.0", Summary: "Find longest common substring"},
	{Name: "mget", Arity: -2, Flags: ReadOnly | Fast, Keys: keys(1, -1, 1, RO|Access), Tips: "request_policy:multi_shard", Since: "1.0.0", Summary: "Get the values of all the given keys"},
	{Name: "mset", Arity: -3, Flags: Write | DenyOOM, Keys: keys(1, -1, 2, OW|Update), Tips: "request_policy:multi_shard response_policy:all_succeeded", Since: "1.0.1", Summary: "Set multiple keys to multiple values"},
	{Name: "msetex", Arity: -4, Flags: Write | DenyOOM, Keys: countedPairs(1, OW|Update), Tips: "request_policy:multi_shard response_policy:all_succeeded", Since: "8.4.0", Summary: "Set multiple keys to multiple values and their common expiration", Level: 5},
	{Name: "msetnx", Arity: -3, Flags: Write | DenyOOM, Keys: keys(1, -1, 2, OW|Insert), Tips: "request_policy:multi_shard response_policy:agg_min", Since: "1.0.1", Summary: "Set multiple keys to multiple values, only if none of the keys exist"},
	{Name: "psetex", Arity: 4, Flags: Write | DenyOOM, Keys: key(1, OW|Update), Since: "2.6.0", Summary: "Set the value and expiration in milliseconds of a key"},
	{Name: "set", Arity: -3, Flags: Write | DenyOOM, Keys: key(1, RW|Access|Update|VariableFlags), Since: "1.0.0", Summary: "Set the string value of a key"},
	{Name: "setex", Arity: 4, Flags: Write | DenyOOM, Keys: key(1, OW|Update), Since: "2.0.0", Summary: "Set the value and expiration of a key"},
	{Name: "setnx", Arity: 3, Flags: Write | DenyOOM | Fast, Keys: key(1, OW|Insert), Since: "1.0.0", Summary: "Set the value of a key, only if the key does not exist"},
	{Name: "setrange", Arity: 4, Flags: Write | DenyOOM, Keys: key(1, RW|Update), Since: "2.2.0", Summary: "Overwrite part of a string at key starting at the specified offset"},
	{Name: "strlen", Arity: 2, Flags: ReadOnly | Fast, Keys: key(1, RO), Since: "2.2.0", Summary: "Get the length of the value stored in a key"},
	{Name: "substr", Arity: 4, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "1.0.0", Summary: "Get a substring of the string stored at a key"},
}
