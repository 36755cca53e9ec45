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
// entry. A command calls Call.require before its first change, and Call.charge for work that it
// cannot refuse. Scripts and transactions run in a savepoint, which is rolled back if they exceed
// the budget.
//
// # Memory limit
//
// Only the leader enforces the memory limit. It writes evictions to the log as ordinary
// transactions (Engine.Evictions), and refuses writes before they enter the log (Engine.Admit). A
// full store still has a small reserve for the system keys. These are the keys that pingd itself
// keeps in the store: the registrations of backends, and the state under /pingd/.
//
// # Commands
//
// A command has a line in package spec and a function that takes a *Call. Each group of commands
// has its own files, which begin with a table of these functions. Helpers that parse an argument or
// look up a key reply with the error themselves and return ok = false, so the command only has to
// return.
package engine
