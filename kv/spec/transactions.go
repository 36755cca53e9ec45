package spec

// transactionCommands are MULTI, EXEC and their relatives. The package comment explains how to read
// an entry.
var transactionCommands = []Command{
	{Name: "discard", Arity: 1, Flags: NoScript | Loading | Stale | Fast | AllowBusy, Since: "2.0.0", Summary: "Discard all commands issued after MULTI"},
	{Name: "exec", Arity: 1, Flags: NoScript | Loading | Stale | SkipSlowlog, Since: "1.2.0", Summary: "Execute all commands issued after MULTI"},
	{Name: "multi", Arity: 1, Flags: NoScript | Loading | Stale | Fast | AllowBusy, Since: "1.2.0", Summary: "Mark the start of a transaction block"},
	{Name: "unwatch", Arity: 1, Flags: NoScript | Loading | Stale | Fast | AllowBusy, Since: "2.2.0", Summary: "Forget about all watched keys"},
	{Name: "watch", Arity: -2, Flags: NoScript | Loading | Stale | Fast | AllowBusy, Keys: keys(1, -1, 1, RO), Since: "2.2.0", Summary: "Watch the given keys to determine execution of the MULTI/EXEC block"},
}
