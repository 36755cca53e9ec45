// Package backup writes and verifies pingd's backups, converts them to RDB files of Redis,
// and loads both into a store.
//
//	                    Write                        Verify, then Load
//	snapshot of a node ───────► file ───────────────────────────────► payloads of PINGD.LOAD
//	                              │ ▲
//	                              │ │ RDB of Redis
//	                        ToRDB ▼ ┘
//
// A backup consists of a header that describes its origin, the engine's snapshot at one log index
// (in blocks that each have a checksum), and a checksum of the complete file:
//
//	magic, version | length | header as JSON | xxhash64 | engine snapshot | magic | xxhash64 of all before
//
// Backups and RDB files are streamed, so memory grows with the largest value and not with the file.
// The package can also read a Redis append-only file, by replaying its commands in a temporary
// engine; that needs memory for all the data.
//
// A backup also contains the keyspace of etcd's API, which LoadEtcd restores. An RDB file has no place
// for that keyspace.
package backup
