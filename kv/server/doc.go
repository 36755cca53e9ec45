// Package server serves the Redis protocol, RESP2 and RESP3, for a store node. It runs the
// data commands of clients in batches on the replicated store.
//
//	client ──> resp.Reader ──> dispatch ──┬─ data command ──> batch ──> Store.Do (one call per
//	                              │       │                             pipeline)
//	                              │       └─ CLIENT, INFO ... ──> handler
//	client <── one write ─────────┴─ replies in the order of the commands
//
//	Store: events of each applied entry, PUBLISH ──> pubsub.Hub ──> output buffer of each subscriber
//	                  └──> blocking.Manager: blocked commands ──> Store.Do again
//
// One goroutine serves one connection. A second one writes messages for a connection with
// subscriptions, tracking or MONITOR, or notices the end of one with WAIT. On Linux an event
// loop serves clients together once several at a time send nothing but ordinary data commands
// (loop, member); with anything else a connection goes back to a goroutine. Replies
// stay in the order of the commands: those that do not need the store (PING, QUEUED, errors)
// are kept with their position in the batch, and before any other command the batch runs.
//
// Package settings says which settings CONFIG SET can change; appliers make them take effect.
//
// Order of locks: session.Registry, pubsub.Hub, outputBuffer. No other lock is taken while one
// of them is held.
package server
