package spec

// hyperloglogCommands are the commands for HyperLogLogs. The package comment explains how to read
// an entry.
var hyperloglogCommands = []Command{
	{Name: "pfadd", Arity: -2, Flags: Write | DenyOOM | Fast, Keys: key(1, RW|Insert), Since: "2.8.9", Summary: "Adds the specified elements to the specified HyperLogLog.", Level: 4},
	{Name: "pfcount", Arity: -2, Flags: ReadOnly, Keys: keys(1, -1, 1, RW|Access), Since: "2.8.9", Summary: "Return the approximated cardinality of the set(s) observed by the HyperLogLog at key(s).", Level: 4},
	{Name: "pfdebug", Arity: 3, Flags: Write | DenyOOM | Admin, Keys: key(2, RW|Access), Since: "2.8.9", Summary: "Internal commands for debugging HyperLogLog values", Level: 4},
	{Name: "pfmerge", Arity: -2, Flags: Write | DenyOOM, Keys: key(1, RW|Access|Insert).and(keys(2, -1, 1, RO|Access)), Since: "2.8.9", Summary: "Merge N different HyperLogLogs into a single one.", Level: 4},
	{Name: "pfselftest", Arity: 1, Flags: Admin, Since: "2.8.9", Summary: "An internal command for testing HyperLogLog values", Level: 4},
}
