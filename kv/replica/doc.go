// Package replica is one node of the replicated store. It runs the engine under Raft
// (hashicorp/raft), and adds batching, forwarding to the leader, linearizable reads, membership,
// snapshots and recovery.
//
// # Writes
//
//	Do, Start ─▶ admitWrite ─▶ proposer ─┬─ on the leader ─▶ one log entry for all waiting commands
//	                                     │                      │ raft.Apply
//	                                     │                      ▼
//	                                     │                   fsm.Apply ─▶ engine ─▶ replies
//	                                     └─ on a follower ─▶ the leader's admitWrite and proposer
//
// Admission checks the log format version, disk space and memory. The commands that arrive while an
// entry is being committed become the next entry, so nothing waits for a timer. The commands that
// one node submits together are a group. Each group is numbered, and the state machine remembers
// the replies to recent groups, so a group whose outcome is unknown can be sent again and is
// applied only once.
//
// # Reads
//
// Reads are linearizable on every node. A follower forwards them to the leader. The leader notes
// its commit index, confirms with a majority that it is still the leader, and reads from the engine
// once that index is applied. All waiting reads share one confirmation (see readIndex).
//
// # Failover
//
// hashicorp/raft replaces a leader only after a fixed timeout. This package adds faster and more
// tolerant detection around it. peerWatch adapts the election timeout to the load of the machine,
// and leaderWatch starts an election at once when the leader's process has exited. A leader
// transfers its leadership when its disk is slow or nearly full, when it loses packets, and before
// it stops.
//
// # Repair
//
// The nodes compare their data periodically, and a node that differs from the majority rebuilds
// itself from the leader (see rebuilder). Recovery turns a stopped node into a new cluster,
// optionally without some log entries. applyMarker records which entry was being applied when a
// process crashed.
//
// # Terms
//
//   - The level of a command, an entry or a node is a log format version (see spec.Level and
//     level.go).
//   - The instance of a node is a random ID of its data directory, and its incarnation is a random
//     ID of its current process.
//   - A fact is a small named value that is stored in the data directory.
//   - The bus is the listener and the connections through which nodes talk to each other.
//   - Log time is the timestamp of the last applied entry. Keys expire by log time, so that they
//     expire at the same entry on every node.
//
// # Subpackages
//
//   - proposer gets commands into the log.
//   - fsm applies the log, and defines the format of entries and snapshots.
//   - membership forms clusters and maintains their members.
//   - consistency compares the data of the nodes.
//   - transport implements the bus.
//   - logstore keeps the log, term, vote and snapshots on disk.
//   - sim tests all of this on simulated networks, disks and clocks.
package replica
