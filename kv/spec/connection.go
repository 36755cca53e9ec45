package spec

// connectionCommands are the commands that concern a client's connection. The package comment
// explains how to read an entry.
//
// Three flags are pingd's own. KeepsCaching commands do not use up a preceding CLIENT CACHING,
// Repeatable commands are safe to retry, and ApplicationTraffic commands are refused on the
// connections that are reserved for operators.
var connectionCommands = []Command{
	{Name: "auth", Arity: -2, Flags: NoScript | Loading | Stale | Fast | NoAuth | AllowBusy, Since: "1.0.0", Summary: "Authenticate to the server"},
	{Name: "client", Arity: -2, Flags: KeepsCaching, Since: "2.4.0", Summary: "A container for client connection commands", Subs: []Command{
		{Name: "caching", Arity: 3, Flags: NoScript | Loading | Stale, Since: "6.0.0", Summary: "Instruct the server about tracking or not keys in the next request"},
		{Name: "capa", Arity: -3, Flags: NoScript | Loading | Stale, Since: "8.0.0", Summary: "Tell the server what the client is capable of"},
		{Name: "getname", Arity: 2, Flags: NoScript | Loading | Stale, Since: "2.6.9", Summary: "Get the current connection name"},
		{Name: "getredir", Arity: 2, Flags: NoScript | Loading | Stale, Since: "6.0.0", Summary: "Get tracking notifications redirection client ID if any"},
		{Name: "help", Arity: 2, Flags: Loading | Stale, Since: "5.0.0", Summary: "Show helpful text about the different subcommands"},
		{Name: "id", Arity: 2, Flags: NoScript | Loading | Stale, Since: "5.0.0", Summary: "Returns the client ID for the current connection"},
		{Name: "info", Arity: 2, Flags: NoScript | Loading | Stale, Tips: "nondeterministic_output", Since: "6.2.0", Summary: "Returns information about the current client connection."},
		{Name: "kill", Arity: -3, Flags: Admin | NoScript | Loading | Stale, Since: "2.4.0", Summary: "Kill the connection of a client"},
		{Name: "list", Arity: -2, Flags: Admin | NoScript | Loading | Stale, Tips: "nondeterministic_output", Since: "2.4.0", Summary: "Get the list of client connections"},
		{Name: "no-evict", Arity: 3, Flags: Admin | NoScript | Loading | Stale, Since: "7.0.0", Summary: "Set client eviction mode for the current connection"},
		{Name: "no-touch", Arity: 3, Flags: NoScript | Loading | Stale, Since: "7.2.0", Summary: "Controls whether commands sent by the client will alter the LRU/LFU of the keys they access."},
		{Name: "pause", Arity: -3, Flags: Admin | NoScript | Loading | Stale, Since: "2.9.50", Summary: "Stop processing commands from clients for some time"},
		{Name: "reply", Arity: 3, Flags: NoScript | Loading | Stale, Since: "3.2.0", Summary: "Instruct the server whether to reply to commands"},
		{Name: "setinfo", Arity: 4, Flags: NoScript | Loading | Stale, Since: "7.2.0", Summary: "Sets information specific to the client or connection."},
		{Name: "setname", Arity: 3, Flags: NoScript | Loading | Stale, Since: "2.6.9", Summary: "Set the current connection name"},
		{Name: "tracking", Arity: -3, Flags: NoScript | Loading | Stale, Since: "6.0.0", Summary: "Enable or disable server assisted client side caching support"},
		{Name: "trackinginfo", Arity: 2, Flags: NoScript | Loading | Stale, Since: "6.2.0", Summary: "Return information about server assisted client side caching for the current connection"},
		{Name: "unblock", Arity: -3, Flags: Admin | NoScript | Loading | Stale, Since: "5.0.0", Summary: "Unblock a client blocked in a blocking command from a different connection"},
		{Name: "unpause", Arity: 2, Flags: Admin | NoScript | Loading | Stale, Since: "6.2.0", Summary: "Resume processing of clients that were paused"},
	}},
	{Name: "echo", Arity: 2, Flags: Loading | Stale | Fast | Repeatable | ApplicationTraffic, Since: "1.0.0", Summary: "Echo the given string"},
	{Name: "hello", Arity: -1, Flags: NoScript | Loading | Stale | Fast | NoAuth | AllowBusy, Since: "6.0.0", Summary: "Handshake with Redis"},
	{Name: "ping", Arity: -1, Flags: Fast | Repeatable | ApplicationTraffic, Tips: "request_policy:all_shards response_policy:all_succeeded", Since: "1.0.0", Summary: "Ping the server"},
	{Name: "quit", Arity: -1, Flags: NoScript | Loading | Stale | Fast | NoAuth | AllowBusy, Since: "1.0.0", Summary: "Close the connection"},
	{Name: "reset", Arity: 1, Flags: NoScript | Loading | Stale | Fast | NoAuth | AllowBusy, Since: "6.2.0", Summary: "Reset the connection"},
	{Name: "select", Arity: 2, Flags: Loading | Stale | Fast | ApplicationTraffic, Since: "1.0.0", Summary: "Change the selected database for the current connection"},
}
