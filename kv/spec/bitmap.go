package spec

// bitmapCommands are the commands that treat a string as an array of bits. The package comment
// explains how to read an entry.
var bitmapCommands = []Command{
	{Name: "bitcount", Arity: -2, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "2.6.0", Summary: "Count set bits in a string", Level: 3},
	{Name: "bitfield", Arity: -2, Flags: Write | DenyOOM, Keys: key(1, RW|Access|Update|VariableFlags), Since: "3.2.0", Summary: "Perform arbitrary bitfield integer operations on strings", Level: 3},
	{Name: "bitfield_ro", Arity: -2, Flags: ReadOnly | Fast, Keys: key(1, RO|Access), Since: "6.0.0", Summary: "Perform arbitrary bitfield integer operations on strings. Read-only variant of BITFIELD", Level: 3},
	{Name: "bitop", Arity: -4, Flags: Write | DenyOOM, Keys: key(2, OW|Update).and(keys(3, -1, 1, RO|Access)), Since: "2.6.0", Summary: "Perform bitwise operations between strings", Level: 3},
	{Name: "bitpos", Arity: -3, Flags: ReadOnly, Keys: key(1, RO|Access), Since: "2.8.7", Summary: "Find first bit set or clear in a string", Level: 3},
	{Name: "getbit", Arity: 3, Flags: ReadOnly | Fast, Keys: key(1, RO|Access), Since: "2.2.0", Summary: "Returns the bit value at offset in the string value stored at key", Level: 3},
	{Name: "setbit", Arity: 4, Flags: Write | DenyOOM, Keys: key(1, RW|Access|Update), Since: "2.2.0", Summary: "Sets or clears the bit at offset in the string value stored at key", Level: 3},
}
