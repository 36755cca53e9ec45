// Package engine is the state machine of the store. It implements the Redis data commands, expiry,
// transactions and scripts on top of package keyspace.
//
// # Determinism
//
// Writes reach the engine as entries of the Raft log, through Engine.Apply. Every replica applies
// every entry, and applies it again after a restart, so the result must depend only on the entry
// and on the data. The engine therefore has no clock and no source of randomness. The leader puts a
// Stamp with the time and a random seed in each entry. The latest time that the engine has seen is
// called log time, and keys expire by it. Read-only commands bypass the log and run through
// Engine.Read.
//
// # Log format versions
//
// Old entries must keep producing the same data and the same replies, and nodes of different
// releases must be able to share a log. Each entry therefore carries a log format version, which
// the code calls its level (see spec.Level). A command or option is unknown in entries below the
// level that introduced it, and a change of behaviour is conditional on Call.Level. LevelOf and
// LevelWanted tell the leader which level an entry needs.
//
// # Budgets
//
// A timeout cannot limit a command, because replicas would stop at different points. Instead, each
// command computes its cost in steps and bytes, and is aborted when it exceeds the Budget of its
// entry. A step is a unit of CPU work, comparable to one instruction of a script. A command calls
// Call.require(steps, bytes) before its first change, and Call.charge(steps) for work that it
// cannot refuse. Scripts and transactions run in a savepoint, which is rolled back if they exceed
// the budget.
//
// Some commands count their work on elements in a coarser unit, which is ten steps. They check it
// with Call.requireWork, and add it up in Call.work.
//
// Constants such as elementSteps convert elements and bytes to steps, and a command may multiply
// them by a small estimated factor. All of these numbers are part of the log format.
//
// # Memory limit
//
// Only the leader enforces the memory limit. It writes evictions to the log as ordinary
// transactions (Engine.Evictions), and refuses writes before they enter the log (Engine.Admit). A
// full store still has a small reserve for the system keys. These are the keys that pingd itself
// keeps in database 0: the registrations, with which backends announce themselves to the proxies,
// and the state under /pingd/.
//
// # Retries and copying
//
// ONCE token ms command runs a command at most once per token, and stores the reply for retries.
// During a migration the store copies a running Redis server, the source, whose commands arrive
// through PINGD.FOLLOW. The source then decides when keys expire. Commands named PINGD.* are
// internal to pingd.
//
// # The etcd keyspace
//
// The requests of etcd's API arrive as the command PINGD.ETCD (EtcdCommand), and change a separate
// keyspace with revisions and leases, which package mvcc implements. Readers do not take the engine's
// lock, but use the immutable view that each entry publishes (Engine.Etcd). The keyspace does not exist
// until a request changes it. The registry is kept equal in both keyspaces: see etcd_bridge.go.
//
// # Commands
//
// A command has a line in package spec and a function that takes a *Call. Each group of commands
// has its own files, which begin with a table of these functions. Helpers that parse an argument or
// look up a key reply with the error themselves and return ok = false, so the command only has to
// return.
//
// These helpers appear in every group:
//
//   - c.Args[0] is the name of the command, so c.Args[1] is usually the key. Package spec has
//     checked the number of arguments. isWord compares an argument with a keyword, ignoring case.
//   - c.Int, c.Bulk, c.Array, c.Fail and similar methods append RESP to c.Out. Array and Map write
//     only the header, and ArrayFrom inserts it afterwards. c.TooLarge reports that the reply has
//     exceeded its limit and will be replaced by an error.
//   - c.Get returns the entry of a key, or nil if the key is absent or has expired. An expiry time
//     is in unix milliseconds, and 0 means none.
//   - view[T](c, key) returns the value for reading, or nil if the key is absent.
//   - edit(c, key, event, change) calls change with the value if the key exists. If change returns
//     true, edit records the keyspace event, and removes the key if the value has become empty.
//     editOrCreate starts with an empty value if the key is absent.
package engine
