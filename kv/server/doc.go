// Package server serves the Redis protocol, RESP2 and RESP3, for one store node. It accepts
// connections, checks and dispatches commands, and implements the commands that concern the
// connection or the node, such as MULTI, CLIENT, CONFIG and INFO. All other commands are data
// commands, which the replicated store runs.
//
//	client ──> resp.Reader ──> dispatch ──┬─ data command ──> batch ──> Store.Do
//	                              │       └─ CLIENT, INFO ... ──> handler
//	client <── one write ─────────┴─ replies in the order of the commands
//
//	Store: events of each applied entry, PUBLISH ──> pubsub.Hub ──> output buffer of each subscriber
//	                  └──> blocking.Manager: blocked commands ──> Store.Do again
//
// # Terms
//
// The engine (package kv/engine) holds the data. The store (the interface Store) replicates writes
// through a Raft log, whose entries every node applies to its engine. Package kv/spec describes all
// commands, and names a subcommand "container|subcommand". A handler gets all words of a command as
// args, so the arguments of a subcommand start at args[2].
//
// A conn is a client's connection. It embeds a resp.Writer, so methods such as c.OK, c.Int and c.Fail
// (an error) append a reply to the buffer c.Out. Setting c.quit closes the connection after its
// replies have been written. To "cut" a client is to disconnect it at once and log the reason.
//
// Commands named PINGD.SOMETHING are internal commands of the engine. An operator is a client that
// has logged in with the cluster's secret, and may do everything.
//
// # Passes and batches
//
// A call of the store costs a round trip between nodes, so a pipeline must not make one call per
// command. A connection therefore works in passes. A pass reads all commands that have arrived,
// collects the data commands in a batch, runs the batch with one call, and writes all replies
// together. Replies must stay in the order of the commands, so a command that the server handles
// itself normally makes the batch run first. Replies that do not depend on the store (PONG, QUEUED,
// errors) are instead computed early and merged into the batch's replies at the right position.
//
// # Goroutines and event loops
//
// Each connection starts with a goroutine of its own. A second goroutine writes the messages of
// Pub/Sub, tracking and MONITOR, or detects a disconnect during WAIT. On Linux, when several clients
// at a time send only simple data commands, their connections move to an event loop, which submits
// the batches of many clients together and saves goroutine switches. A loop must never block, so a
// connection moves back to a goroutine as soon as it needs anything else. See eventLoop and loopConn.
//
// # Memory
//
// Limits per client do not protect a node with thousands of clients. So there are three shared
// budgets: for large commands that have partly arrived (inputMemory), for large replies that
// clients have not read (replyMemory), and for unread messages (messageMemory). When a budget is
// used up, large transfers wait, and the clients that hold memory without making progress are
// disconnected. Small commands and replies never wait.
//
// # Settings and locks
//
// Package settings stores the values of CONFIG SET, and settingAppliers makes them take effect.
//
// The lock order is session.Registry, pubsub.Hub, outputBuffer. No other lock is taken while one of
// these is held.
package server
