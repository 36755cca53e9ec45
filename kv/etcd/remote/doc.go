// Package remote copies the keys and leases of a running etcd into a pingd cluster.
//
// A copy has two phases. Read takes a Snapshot of the source: it reads all keys at one revision, in
// pages, and writes them to a temporary file. That is quick, so the source rarely compacts the
// revision meanwhile, and if it does, Read starts again. Nothing has been written to the cluster at
// that point, and the size of the data is known.
//
// Snapshot.CopyTo then loads the file into the cluster, reads the keys back, and compares them with
// the file. The keys keep their revisions and versions, so the comparisons of a client's
// transactions still hold. The cluster ends at a revision above the source's, with its history
// compacted. A client that resumes a watch is therefore told to read its keys again.
//
// The owners of the leases still renew them at the source. A lease with a short TTL would expire in
// the cluster before the copy is complete, so all leases are loaded with a long TTL, and get their
// own TTL in the last step.
//
// etcd stores the keys of its v2 API apart from those of v3, whereas pingd has one keyspace for
// both. Read merges them. If both have a key, the v3 key wins.
//
// The package uses gRPC directly, because etcd's client library would add megabytes to the binary.
package remote
