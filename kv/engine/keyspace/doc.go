// Package keyspace stores the databases of the engine: keys in a deterministic order, with their
// values, expiry times and versions. It also holds the rest of the replicated state, such as
// scripts and ACL users. It knows nothing about commands.
//
// # Snapshots
//
// A snapshot must capture one moment without stalling writes, and Go cannot fork as Redis does.
// Taking a Snapshot therefore copies no keys. The snapshot reads the live tables later, a few
// hundred entries at a time. Before a write modifies or removes an entry that the snapshot has not
// read yet, the store saves a copy of the entry for it. Each snapshot starts a new epoch, and a
// value from an earlier epoch is cloned before it is modified in place. This is why every
// modification must go through Store.Touch, Store.Edit or Store.Own.
//
// # Savepoints
//
// A script or transaction that exceeds its budget must change nothing. Between Store.Savepoint and
// Store.Commit the store keeps an undo log, which Store.Rollback replays backwards.
//
// # System keys
//
// pingd keeps backend registrations and cluster state in ordinary keys under SystemPrefixes. Each
// database indexes these keys, so that commands such as FLUSHDB and DBSIZE can leave them out.
//
// # The etcd keyspace
//
// The keys of etcd's API are separate from the databases, in Store.Etcd. Only the bridged keys exist
// on both sides. The store notes their changes, and package engine copies them.
//
// # Other terms
//
// Log time is the latest time in any applied log entry; all times are in unix milliseconds. A token
// identifies a request that is safe to retry (ONCE), and is stored with its reply. The source is the
// Redis server that the store copies during a migration; meanwhile the expiry of user keys is
// suspended. The weight of a key is an estimate of its memory that is the same on every replica.
package keyspace
