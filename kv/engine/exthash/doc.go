// Package exthash implements an extendible hash table. It holds the keys of a database and the
// elements of large hashes, sets and sorted sets.
//
// A Go map cannot do this job: its iteration order is random, it has no cursor, and it cannot be
// copied cheaply. A Table iterates in the order of the items' hashes. That order depends only on
// the contents, so it is the same on every replica, and a hash value serves as a SCAN cursor that
// stays valid while the table grows.
//
// A two-level directory, indexed by the leading bits of the hash, points to sorted buckets. A full
// bucket splits in two without touching the others, so no insertion rehashes the table. Clones are
// copy-on-write: they share buckets until one of the tables modifies them.
package exthash
