package spec

// setCommands are the commands for sets. The package comment explains how to read an entry.
var setCommands = []Command{
	{Name: "sadd", Arity: -3, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Insert), Since: "1.0.0", Summary: "Add one or more members to a set", Level: 3},
	{Name: "scard", Arity: 2, Flags: ReadOnly | Fast, Keys: key(1, RO), Since: "1.0.0", Summary: "Get the number of members in a set", Level: 3},
	{Name: "sdiff", Arity: -2, Flags: ReadOnly, Keys: keys(1, -1, 1, RO|Access), Tips: "nondeterministic_output_order", Since: "1.0.0", Summary: "Subtract multiple sets", Level: 3},
	{Name: "sdiffstore", Arity: -3, Flags: Write | DenyOOM, Keys: key(1, OW|Update).and(keys(2, -1, 1, RO|Access)), Since: "1.0.0", Summary: "Subtract multiple sets and store the resulting set in a key", Level: 3},
	{Name: "sinter", Arity: -2, Flags: ReadOnly, Keys: keys(1, -1, 1, RO|Access), Tips: "nondeterministic_output_order", Since: "1.0.0", Summary: "Intersect multiple sets", Level: 3},
	{Name: "sintercard", Arity: -3, Flags: ReadOnly, Keys: countedKeys(1, RO|Access), Since: "7.0.0", Summary: "Intersect multiple sets and return the cardinality of the result", Level: 3},
	{Name: "sinterstore", Arity: -3, Flags: Write | DenyOOM, Keys: key(1, RW|Update).and(keys(2, -1, 1, RO|Access)), Since: "1.0.0", Summary: "Intersect multiple sets and store the resulting set in a key", Level: 3},
	{Name: "sismember", Arity: 3, Flags: ReadOnly | Fast, Keys: key(1, RO), Since: "1.0.0", Summary: "Determine if a given value is a member of a set", Level: 3},
	{Name: "smembers", Arity: 2, Flags: ReadOnly, Keys: key(1, RO|Access), Tips: "nondeterministic_output_order", Since: "1.0.0", Summary: "Get all the members in a set", Level: 3},
	{Name: "smismember", Arity: -3, Flags: ReadOnly | Fast, Keys: key(1, RO|Access), Since: "6.2.0", Summary: "Returns the membership associated with the given elements for a set", Level: 3},
	{Name: "smove", Arity: 4, Flags: Write | Fast, Keys: key(1, RW|Access|Delete).and(key(2, RW|Insert)), Since: "1.0.0", Summary: "Move a member from one set to another", Level: 3},
	{Name: "spop", Arity: -2, Flags: Write | Fast, Keys: key(1, RW|Access|Delete), Tips: "nondeterministic_output", Since: "1.0.0", Summary: "Remove and return one or multiple random members from a set", Level: 3},
	{Name: "srandmember", Arity: -2, Flags: ReadOnly, Keys: key(1, RO|Access), Tips: "nondeterministic_output", Since: "1.0.0", Summary: "Get one or multiple random members from a set", Level: 3},
	{Name: "srem", Arity: -3, Flags: Write | Fast, Keys: key(1, RW|Delete), Since: "1.0.0", Summary: "Remove one or more members from a set", Level: 3},
	{Name: "sscan", Arity: -3, Flags: ReadOnly, Keys: key(1, RO|Access), Tips: "nondeterministic_output", Since: "2.8.0", Summary: "Incrementally iterate Set elements", Level: 3},
	{Name: "sunion", Arity: -2, Flags: ReadOnly, Keys: keys(1, -1, 1, RO|Access), Tips: "nondeterministic_output_order", Since: "1.0.0", Summary: "Add multiple sets", Level: 3},
	{Name: "sunionstore", Arity: -3, Flags: Write | DenyOOM, Keys: key(1, OW|Update).and(keys(2, -1, 1, RO|Access)), Since: "1.0.0", Summary: "Add multiple sets and store the resulting set in a key", Level: 3},
}
