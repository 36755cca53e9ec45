package spec

// scriptingCommands are the commands for Lua scripts and functions. The package comment explains
// how to read an entry.
//
// Three flags are pingd's own. MayWrite commands go through the log although COMMAND does not show
// them as writes, RunsScript commands run Lua code, and ScriptCache commands manage scripts without
// changing keys.
var scriptingCommands = []Command{
	{Name: "eval", Arity: -3, Flags: NoScript | Stale | SkipMonitor | NoMandatoryKeys | MayWrite | RunsScript, Keys: countedKeys(2, RW|Access|Update), Since: "2.6.0", Summary: "Execute a Lua script server side", Level: 3},
	{Name: "eval_ro", Arity: -3, Flags: ReadOnly | NoScript | Stale | SkipMonitor | NoMandatoryKeys | RunsScript, Keys: countedKeys(2, RO|Access), Since: "7.0.0", Summary: "Execute a read-only Lua script server side", Level: 3},
	{Name: "evalsha", Arity: -3, Flags: NoScript | Stale | SkipMonitor | NoMandatoryKeys | MayWrite | RunsScript, Keys: countedKeys(2, RW|Access|Update), Since: "2.6.0", Summary: "Execute a Lua script server side", Level: 3},
	{Name: "evalsha_ro", Arity: -3, Flags: ReadOnly | NoScript | Stale | SkipMonitor | NoMandatoryKeys | RunsScript, Keys: countedKeys(2, RO|Access), Since: "7.0.0", Summary: "Execute a read-only Lua script server side", Level: 3},
	{Name: "fcall", Arity: -3, Flags: NoScript | Stale | SkipMonitor | NoMandatoryKeys | MayWrite | RunsScript, Keys: countedKeys(2, RW|Access|Update), Since: "7.0.0", Summary: "Invoke a function", Level: 4},
	{Name: "fcall_ro", Arity: -3, Flags: ReadOnly | NoScript | Stale | SkipMonitor | NoMandatoryKeys | RunsScript, Keys: countedKeys(2, RO|Access), Since: "7.0.0", Summary: "Invoke a read-only function", Level: 4},
	{Name: "function", Arity: -2, Since: "7.0.0", Summary: "A container for function commands", Subs: []Command{
		{Name: "delegate", Arity: 3, Flags: Write | DenyOOM | NoScript | Hidden, Summary: "Load or replace a library on behalf of applications", Level: 6},
		{Name: "delete", Arity: 3, Flags: Write | NoScript, Tips: "request_policy:all_shards response_policy:all_succeeded", Since: "7.0.0", Summary: "Delete a function by name", Level: 4},
		{Name: "dump", Arity: 2, Flags: NoScript, Since: "7.0.0", Summary: "Dump all functions into a serialized binary payload", Level: 4},
		{Name: "flush", Arity: -2, Flags: Write | NoScript, Tips: "request_policy:all_shards response_policy:all_succeeded", Since: "7.0.0", Summary: "Deleting all functions", Level: 4},
		{Name: "help", Arity: 2, Flags: Loading | Stale, Since: "7.0.0", Summary: "Show helpful text about the different subcommands"},
		{Name: "kill", Arity: 2, Flags: NoScript | AllowBusy, Tips: "request_policy:all_shards response_policy:one_succeeded", Since: "7.0.0", Summary: "Kill the function currently in execution."},
		{Name: "list", Arity: -2, Flags: NoScript, Tips: "nondeterministic_output_order", Since: "7.0.0", Summary: "List information about all the functions", Level: 4},
		{Name: "load", Arity: -3, Flags: Write | DenyOOM | NoScript, Tips: "request_policy:all_shards response_policy:all_succeeded", Since: "7.0.0", Summary: "Create a function with the given arguments (name, code, description)", Level: 4},
		{Name: "restore", Arity: -3, Flags: Write | DenyOOM | NoScript, Tips: "request_policy:all_shards response_policy:all_succeeded", Since: "7.0.0", Summary: "Restore all the functions on the given payload", Level: 4},
		{Name: "stats", Arity: 2, Flags: NoScript | AllowBusy, Tips: "nondeterministic_output request_policy:all_shards response_policy:special", Since: "7.0.0", Summary: "Return information about the function currently running (name, description, duration)"},
	}},
	{Name: "script", Arity: -2, Flags: ScriptCache, Since: "2.6.0", Summary: "A container for Lua scripts management commands", Subs: []Command{
		{Name: "debug", Arity: 3, Flags: NoScript, Since: "3.2.0", Summary: "Set the debug mode for executed scripts."},
		{Name: "exists", Arity: -3, Flags: NoScript, Tips: "request_policy:all_shards response_policy:agg_logical_and", Since: "2.6.0", Summary: "Check existence of scripts in the script cache."},
		{Name: "flush", Arity: -2, Flags: NoScript | MayWrite, Tips: "request_policy:all_nodes response_policy:all_succeeded", Since: "2.6.0", Summary: "Remove all the scripts from the script cache.", Level: 3},
		{Name: "help", Arity: 2, Flags: Loading | Stale, Since: "5.0.0", Summary: "Show helpful text about the different subcommands"},
		{Name: "kill", Arity: 2, Flags: NoScript | AllowBusy, Tips: "request_policy:all_shards response_policy:one_succeeded", Since: "2.6.0", Summary: "Kill the script currently in execution."},
		{Name: "load", Arity: 3, Flags: NoScript | Stale | MayWrite, Tips: "request_policy:all_nodes response_policy:all_succeeded", Since: "2.6.0", Summary: "Load the specified Lua script into the script cache.", Level: 3},
		{Name: "show", Arity: 3, Flags: NoScript | Stale, Since: "8.0.0", Summary: "Return the text of a script in the script cache", Level: 5},
	}},
}
