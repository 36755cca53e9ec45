package spec

// listCommands are the commands for lists. The package comment explains how to read an entry.
// NonBlocking names the equivalent of a blocking command that never waits.
var listCommands = []Command{
	{Name: "blmove", Arity: 6, Flags: Write | DenyOOM | NoScript | Blocking, Keys: key(1, RW|Access|Delete).and(key(2, RW|Insert)), NonBlocking: "lmove", Since: "6.2.0", Summary: "Pop an element from a list, push it to another list and return it; or block until one is available", Level: 3},
	{Name: "blmpop", Arity: -5, Flags: Write | Blocking, Keys: countedKeys(2, RW|Access|Delete), NonBlocking: "lmpop", Since: "7.0.0", Summary: "Pop elements from a list, or block until one is available", Level: 3},
	{Name: "blpop", Arity: -3, Flags: Write | NoScript | Blocking, Keys: keys(1, -2, 1, RW|Access|Delete), NonBlocking: "lpop", Since: "2.0.0", Summary: "Remove and get the first element in a list, or block until one is available", Level: 3},
	{Name: "brpop", Arity: -3, Flags: Write | NoScript | Blocking, Keys: keys(1, -2, 1, RW|Access|Delete), NonBlocking: "rpop", Since: "2.0.0", Summary: "Remove and get the last element in a list, or block until one is available", Level: 3},
	{Name: "brpoplpush", Arity: 4, Flags: Write | DenyOOM | NoScript | Blocking, Keys: key(1, RW|Access|Delete).and(key(2, RW|Insert)), NonBlocking: "rpoplpush", Since: "2.2.0", Summary: "Pop an element from a list, push it to another list and return it; or block until one is available", Level: 3},
	{Name: "lindex", Arity: 3, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "1.0.0", Summary: "Get an element from a list by its index", Level: 3},
	{Name: "linsert", Arity: 5, Flags: Write | DenyOOM, Keys: key(1, RW|Insert), Since: "2.2.0", Summary: "Insert an element before or after another element in a list", Level: 3},
	{Name: "llen", Arity: 2, Flags: ReadOnly | Fast, Keys: key(1, RO), Since: "1.0.0", Summary: "Get the length of a list", Level: 3},
	{Name: "lmove", Arity: 5, Flags: Write | DenyOOM, Keys: key(1, RW|Access|Delete).and(key(2, RW|Insert)), Since: "6.2.0", Summary: "Pop an element from a list, push it to another list and return it", Level: 3},
	{Name: "lmpop", Arity: -4, Flags: Write, Keys: countedKeys(1, RW|Access|Delete), Since: "7.0.0", Summary: "Pop elements from a list", Level: 3},
	{Name: "lpop", Arity: -2, Flags: Write | Fast, Keys: key(1, RW|Access|Delete), Since: "1.0.0", Summary: "Remove and get the first elements in a list", Level: 3},
	{Name: "lpos", Arity: -3, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "6.0.6", Summary: "Return the index of matching elements on a list", Level: 3},
	{Name: "lpush", Arity: -3, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Insert), Since: "1.0.0", Summary: "Prepend one or multiple elements to a list", Level: 3},
	{Name: "lpushx", Arity: -3, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Insert), Since: "2.2.0", Summary: "Prepend an element to a list, only if the list exists", Level: 3},
	{Name: "lrange", Arity: 4, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "1.0.0", Summary: "Get a range of elements from a list", Level: 3},
	{Name: "lrem", Arity: 4, Flags: Write, Keys: key(1, RW|Delete), Since: "1.0.0", Summary: "Remove elements from a list", Level: 3},
	{Name: "lset", Arity: 4, Flags: Write | DenyOOM, Keys: key(1, RW|Update), Since: "1.0.0", Summary: "Set the value of an element in a list by its index", Level: 3},
	{Name: "ltrim", Arity: 4, Flags: Write, Keys: key(1, RW|Delete), Since: "1.0.0", Summary: "Trim a list to the specified range", Level: 3},
	{Name: "rpop", Arity: -2, Flags: Write | Fast, Keys: key(1, RW|Access|Delete), Since: "1.0.0", Summary: "Remove and get the last elements in a list", Level: 3},
	{Name: "rpoplpush", Arity: 3, Flags: Write | DenyOOM, Keys: key(1, RW|Access|Delete).and(key(2, RW|Insert)), Since: "1.2.0", Summary: "Remove the last element in a list, prepend it to another list and return it", Level: 3},
	{Name: "rpush", Arity: -3, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Insert), Since: "1.0.0", Summary: "Append one or multiple elements to a list", Level: 3},
	{Name: "rpushx", Arity: -3, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Insert), Since: "2.2.0", Summary: "Append an element to a list, only if the list exists", Level: 3},
}
