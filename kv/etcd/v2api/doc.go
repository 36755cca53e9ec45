// Package v2api serves version 2 of etcd's HTTP API.
//
// etcd keeps the keys of version 2 in a tree of their own. Here they are a view of the ordinary
// keyspace, so that both versions and the bridge to the registry see the same data. The file /a/b is
// the key "/a/b", its TTL is a private lease, and an index is a revision. Keys that are not clean
// absolute paths are invisible.
//
// # Directories
//
// A directory exists if there is a key below it. That alone is not enough: scripts create empty
// directories, and confd fails if a directory vanishes with its last file. So a write of version 2
// also creates a marker key for each directory on its path. A marker such as "/a/" would reach every
// client that reads the prefix "/a/", and the proxy would take it for a backend. Therefore the
// markers are outside the tree, at "pingd:v2:dir:/a".
//
// A lease cannot end a directory, because the files in it may have leases of their own. A directory
// with a TTL has a second key, "pingd:v2:timer:/a", which holds the lease. ExpireDirectories deletes a
// directory whose marker says that it has a timer and whose timer is gone.
//
// # Writes
//
// The rules of a write depend on the tree: which parents exist, whether the path is a file or a
// directory. The handler plans each write against a view, and records each fact that the plan relies
// on as a comparison of one transaction. If a comparison fails, it plans again. A write is refused
// only on the evidence of a linearizable view.
//
// One revision can change several keys, but version 2 has one event for each index. By convention,
// the first change of a revision is its subject. If the subject is a marker, the revision is one
// event about that directory. Otherwise its changes of markers are not reported. A wait without
// the parameter stream reports only one of the files that a revision changes.
package v2api
