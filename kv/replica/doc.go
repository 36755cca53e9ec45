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
// etcd's API reads the data of the node itself, after CatchUp has waited for the leader's commit
// index. For its sake the leader sends that index to the followers at once when the etcd keyspace
// has changed (see etcd.go).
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
//   - The prober (membership.Prober) regularly asks every other member for its state, such as its
//     log position and free disk space, and remembers the last response and its time.
//   - A control connection carries the short requests between two nodes that are neither Raft's
//     own nor forwarded commands. Replica.control is the pool of these connections.
//   - The route (Replica.route) is the leader as this node knows it. Its field Self is set if this
//     node is the leader.
//   - The budget of an entry limits the work and memory that its commands may use. Commands that no
//     longer fit are postponed: they have no effect in that entry, and their node submits them again.
//   - A node has diverged if a comparison has found that its data differs from the majority's.
//   - Replica.spawn starts a goroutine that the node waits for when it stops. It starts nothing and
//     returns false once the node is stopping.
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
//
// # Tests
//
// Most tests of this package run real nodes in fake time on a simulated network (testkit.Simulate).
// newCluster(t, n, tune) creates n nodes that are down, where tune may change the Config of all
// nodes and a node's field cfg changes its own. The cluster's form starts the nodes and returns the
// leader, and others(x) returns all nodes but x. A node's do and mustDo run one command and return
// the RESP reply without its last CRLF. A node can be stopped gracefully (stop), killed (kill), or
// cut off from the network (isolate) until heal.
package replica
