// Package replica is one node of the replicated store: Raft (by hashicorp/raft) around
// the engine, with batching, forwarding to the leader, linearizable reads, membership
// and snapshots.
//
//	Do ──▶ proposer ──▶ this node leads? ─ yes ─▶ one log entry for all waiting commands
//	          │                                     │ raft.Apply (the only call)
//	          │                                     ▼
//	          │                                  fsm.Apply ─▶ engine ─▶ replies
//	          └── no ─▶ frame to the proposer of the leader
//
// The commands that arrive while an entry is being committed become the next entry: one
// is in flight, and nothing waits for a timer. A frame carries its origin (node,
// process, number), and the state machine stores the replies to recent frames. So a
// frame whose outcome is unknown is sent again, to the present leader, and applied
// once.
//
// Reads are linearizable on every node: the leader reads its commit index, asks the
// voters whether they are still in its term, and answers from the engine once that
// index is applied. All waiting reads share one such round (readindex.go).
//
// The packages below: proposer gets commands into the log; fsm applies them and defines
// the format of entries; membership forms clusters and maintains their members;
// consistency compares the data of the nodes;
// transport connects nodes; logstore keeps log, term, vote and snapshots on disk; sim
// tests all of it on simulated networks, disks and clocks.
package replica
