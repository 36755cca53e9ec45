// Package fsm is the replicated state machine that Raft drives. It also defines the format of log
// entries and snapshots.
//
// Most log entries are batches. A batch has one stamp (a timestamp and a random seed) and a list of
// groups. A group holds commands that one node has submitted together. The state machine decodes
// the entries, applies their commands to the engine and maintains the records of the cluster's
// members.
//
// # Encoding
//
// Numbers are varints unless a size in bytes is given. Strings and lists are prefixed with their
// length.
//
//	entry    version (1) | kind (1) | time | seed (8) | batch, or the payload of another kind
//	batch    budget (four numbers, from engine.BudgetLevel on) | list of groups
//	group    node | incarnation | number | oldest | list of commands
//	command  shape and flags (1) | database (1) | protocol (1) | optional client and rights | body
//
// Depending on the shape, the body is a list of arguments, a transaction (its watched keys and its
// commands), or a fixed reply that replaces the command. The version is the log format version,
// also called level.
//
// # Applying a group only once
//
// A node that loses contact with the leader cannot know whether its group was committed, so it
// sends the group again, and the log may contain it twice. Each group therefore carries an Origin:
// the node, the process and a sequence number. For each process the state machine keeps a session
// with the replies to recent groups, and returns the stored replies instead of applying a duplicate
// (Raft dissertation, section 6.3). Sessions are part of the replicated state and of snapshots.
//
// The state depends only on the log. One goroutine of Raft calls Apply, StoreConfiguration,
// Snapshot and Restore. The other methods are safe for concurrent use.
package fsm
