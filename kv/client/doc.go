// Package client is the store client that pingd's other roles and its command line use.
//
// The redigo library provides the connections. This package decides which node gets a command, when
// to try another node, and when a retry would be unsafe. It starts from the configured addresses,
// called seeds, and learns the cluster's members from them in the background.
//
// If a node's process has died, the command is retried on another node at once. If a node is silent
// (power loss, a cut cable, SIGSTOP) or cut off from the majority, one command is delayed by 100 ms
// and the node is then avoided for a while. A node that is merely slow is still given time to
// reply. The comment on the type call explains how.
//
// On top of single commands, [Client.Watch] follows all keys with a prefix, and [Client.Lease]
// keeps a key alive while a process runs. Together they form the registry through which proxies
// find their backends.
package client
