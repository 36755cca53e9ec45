package spec

// pubsubCommands are the commands of Pub/Sub. The package comment explains how to read an entry.
// Channels says which arguments are channels that ACL checks. As in Redis, shard channels have key
// positions, with the flag NotKey.
var pubsubCommands = []Command{
	{Name: "psubscribe", Arity: -2, Flags: PubSub | NoScript | Loading | Stale, Channels: ChannelPatterns, Since: "2.0.0", Summary: "Listen for messages published to channels matching the given patterns"},
	{Name: "publish", Arity: 3, Flags: PubSub | Loading | Stale | Fast, Channels: OneChannel, Since: "2.0.0", Summary: "Post a message to a channel"},
	{Name: "pubsub", Arity: -2, Since: "2.8.0", Summary: "A container for Pub/Sub commands", Subs: []Command{
		{Name: "channels", Arity: -2, Flags: PubSub | Loading | Stale, Since: "2.8.0", Summary: "List active channels"},
		{Name: "help", Arity: 2, Flags: Loading | Stale, Since: "6.2.0", Summary: "Show helpful text about the different subcommands"},
		{Name: "numpat", Arity: 2, Flags: PubSub | Loading | Stale, Since: "2.8.0", Summary: "Get the count of unique patterns pattern subscriptions"},
		{Name: "numsub", Arity: -2, Flags: PubSub | Loading | Stale, Since: "2.8.0", Summary: "Get the count of subscribers for channels"},
		{Name: "shardchannels", Arity: -2, Flags: PubSub | Loading | Stale, Since: "7.0.0", Summary: "List active shard channels"},
		{Name: "shardnumsub", Arity: -2, Flags: PubSub | Loading | Stale, Since: "7.0.0", Summary: "Get the count of subscribers for shard channels"},
	}},
	{Name: "punsubscribe", Arity: -1, Flags: PubSub | NoScript | Loading | Stale, Since: "2.0.0", Summary: "Stop listening for messages posted to channels matching the given patterns"},
	{Name: "spublish", Arity: 3, Flags: PubSub | Loading | Stale | Fast, Channels: OneChannel, Keys: key(1, NotKey), Since: "7.0.0", Summary: "Post a message to a shard channel"},
	{Name: "ssubscribe", Arity: -2, Flags: PubSub | NoScript | Loading | Stale, Channels: ChannelNames, Keys: keys(1, -1, 1, NotKey), Since: "7.0.0", Summary: "Listen for messages published to the given shard channels"},
	{Name: "subscribe", Arity: -2, Flags: PubSub | NoScript | Loading | Stale, Channels: ChannelNames, Since: "2.0.0", Summary: "Listen for messages published to the given channels"},
	{Name: "sunsubscribe", Arity: -1, Flags: PubSub | NoScript | Loading | Stale, Keys: keys(1, -1, 1, NotKey), Since: "7.0.0", Summary: "Stop listening for messages posted to the given shard channels"},
	{Name: "unsubscribe", Arity: -1, Flags: PubSub | NoScript | Loading | Stale, Since: "2.0.0", Summary: "Stop listening for messages posted to the given channels"},
}
