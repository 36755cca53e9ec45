// Package value implements the data types of the store: strings, hashes, lists, sets, sorted sets
// and streams. It knows nothing about keys or commands.
//
// As in Redis, a small hash, set or sorted set is packed into one byte slice, and is converted to a
// table or tree when it outgrows a limit. The order of elements depends only on the commands that
// built a value, so it is the same on every replica.
//
// Snapshots and savepoints clone values, so cloning must be fast at any size. Large values are
// built on the copy-on-write containers of packages exthash and ranktree.
package value
