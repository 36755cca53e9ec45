package spec

// clusterCommands are the commands of Redis Cluster that pingd knows. CLUSTER itself always fails,
// and is hidden from COMMAND. READONLY lets a connection read the node's own data, which may be
// stale.
var clusterCommands = []Command{
	{Name: "cluster", Arity: -2, Flags: Hidden, Since: "3.0.0", Summary: "A container for cluster commands"},
	{Name: "readonly", Arity: 1, Flags: Loading | Stale | Fast, ACL: "connection", Since: "3.0.0", Summary: "Enables read queries for a connection to a cluster replica node"},
	{Name: "readwrite", Arity: 1, Flags: Loading | Stale | Fast, ACL: "connection", Since: "3.0.0", Summary: "Disables read queries for a connection to a cluster replica node"},
}
