// Package migrate copies a running Redis or Valkey server, called the source, into the store, so that
// applications can move to pingd with almost no downtime. It implements REPLICAOF and PINGD FOLLOW.
//
// The leader connects to the source as if it were a Redis replica. One such connection is a session.
// The source sends an RDB snapshot, which replaces all data in the store, and then a stream of the
// writes that it executes. The session buffers this stream in a file and applies it in batches. The
// store rejects writes from its own clients for as long as the migration lasts.
//
// # Applying each write exactly once
//
// A session can end at any moment, and the next one may run on another node. The state of the
// migration, including the replication offset, is therefore part of the replicated data. Each batch
// goes into the log as one PINGD.FOLLOW command that carries both the writes and the new state, so
// the two cannot diverge. A new session resumes from the stored offset with PSYNC, and needs a new
// snapshot only if the source's backlog no longer reaches back that far.
//
// The stored state has a version, and PINGD.FOLLOW takes effect only if it names the current version.
// This makes a retry after a lost reply safe, and it stops a session whose state has been changed by
// an operator or by a new leader.
//
// # Switching over
//
// [Migrator.Switch] makes the source reject writes and records the offset of its last write. The log
// entry that applies this write also ends the migration, after which the store accepts writes.
// [Migrator.Stop] ends the migration at once and leaves the source unchanged.
package migrate
