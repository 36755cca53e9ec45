// Package store gives the etcd front ends access to the replicated keyspace of one node.
//
// A write is one command in the Raft log, and takes the same path as a Redis write. A read uses an
// immutable view of the node's own data. A linearizable read first waits until the node has caught
// up with the leader (see replica.Replica.CatchUp).
//
// # Revisions never go back
//
// Clients take a falling revision for a restored cluster, and expect to read their own writes from
// the node that acknowledged them. Two things would break this.
//
// A follower passes on the leader's reply to a write before it has applied the entry itself. The
// Store therefore keeps a floor, the highest revision that a write has returned, and a serializable
// read waits until the node's view has reached the floor.
//
// A node that starts replays its log from a snapshot, or gets its data from the leader, and has
// forgotten the floor. Requests therefore wait until the node has caught up with the leader once.
// After that, serializable reads need no other node.
//
// # Startup
//
// Run takes these steps in order, and requests wait for them:
//
//	step       waits for                                     requests meanwhile
//	upgrade    every member to know the log format version   fail with ErrNotUpgraded if one does not
//	catch up   a leader, and the entries that the node lacks wait, and fail with ErrNoLeader after 7 s
//	configure  the settings to be in the log                 wait, but are served if the disk is full
package store
