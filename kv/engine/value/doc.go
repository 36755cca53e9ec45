// Package value implements the data types of the store: strings, hashes, lists, sets, sorted sets
// and streams. It knows nothing about keys or commands.
//
// As in Redis, a small hash, set or sorted set is packed into one byte slice, and is converted to a
// table or tree when it outgrows a limit. The order of elements depends only on the commands that
// built a value, so it is the same on every replica.
//
// Snapshots and savepoints clone values, so cloning must be fast at any size. Large values are
// built on the copy-on-write containers of packages exthash and ranktree.
//
// A packed string is its length as a varint, followed by its bytes; packedString reads one. In
// package ranktree, an item may stand for several elements, and positions count elements: Find(pos)
// returns the item that holds an element, and the position of that item's first element.
//
// The stored form of a value is its encoding in snapshots, backups and the log (Value.Encode). The
// size of a value is its approximate memory. Its weight is a similar number that is the same on
// every replica (see Weight).
package value
