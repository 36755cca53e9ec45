// Package logstore keeps a node's durable state in one directory. That state consists of the Raft
// log, the current term and vote, the snapshots, and a few named values about the node, which are
// called facts.
//
//	<dir>/lock         locked by the process that uses the directory
//	<dir>/stable.db    term, vote and facts, in bbolt
//	<dir>/wal/         the log as raft-wal segments (kind "wal")
//	<dir>/log.db       the log in bbolt (kind "bolt")
//	<dir>/snapshots/   the newest two snapshots
//
// A segment is one file of raft-wal, which is allocated at its full size. Entries are appended to
// the last segment, the tail. When the tail is full, it is sealed: it gets a table of the offsets of
// its entries, and is never written again. The log's index is the file that lists the segments.
//
// # Damage
//
// The underlying libraries verify little of what they read, so this package verifies all data
// before it is used (see docs/decisions/0007-damage-is-found-before-use.md).
//
//   - Open reads every file to its end and refuses a damaged directory with ErrDamaged. It clears a
//     torn write, which is the remainder of a write that a crash interrupted.
//   - Each log entry gets a checksum from the leader that created it. Log verifies the checksum
//     whenever the entry comes from the disk or the network. A mismatch stops the node.
//   - The term, the vote and the facts each have a checksum.
//   - A snapshot has one checksum for its index, term and configuration, and another for its state.
//
// # Failed writes
//
// A failed write is never retried. After a failed fsync the kernel may have dropped the dirty
// pages, and a second fsync may then report success. Store.Failed reports the first such error, and
// the node has to exit.
//
// # Syncing while replicating
//
// The leader syncs its own entries while it sends them to the followers, instead of before. The
// comment of writeAhead explains why that is safe.
package logstore
