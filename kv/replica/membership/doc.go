// Package membership decides which nodes belong to a cluster. It finds or forms the cluster of a
// new node, admits and promotes members, tracks their addresses, and removes dead members.
//
//	new node ── JoinRequest ──▶ any node ──▶ leader: Admit ─▶ non-voter ─▶ record in the log
//	                                         leader: caught up? ─▶ voter
//	member that moved ── JoinRequest (rejoin) ──▶ leader: Admit ─▶ new address
//	                                         leader: dead for too long? ─▶ removed
//
// A node is identified by three values. Its name is chosen by the operator. Its instance is a
// random ID of its data directory. Its incarnation is a random ID of its current process. The log
// holds a record (fsm.NodeInfo) with the name, instance and addresses of each member, and to
// announce a node is to write that record.
//
// # Forming a cluster
//
// Bootstrapper finds the cluster of a node. That is the cluster stored in the data directory, a new
// cluster of one node, an existing cluster to join, or a cluster that an expected number of nodes
// form together. In the last case the node with the lowest name lists the founders and collects a
// durable promise from each of them (see Attempt). Nodes that come later, or with another data
// directory, join that cluster. Two clusters can form only from disjoint groups of nodes that did
// not see each other, so the expected number should be more than half of all nodes.
//
// # Maintaining the members
//
// Manager admits and removes members. Raft is safe only if a voter never forgets its votes and its
// log. A different instance under a known name is therefore admitted only when the old instance no
// longer responds, and it starts as a non-voter.
//
// Raft's configuration holds addresses too, but only a leader can change it. Nodes whose address
// has changed are also found through the join addresses, so that a cluster can elect a leader even
// if all its nodes have moved.
//
// # Clearance
//
// A data directory that was restored from a disk image or copied has the right instance, but may
// have forgotten entries that it acknowledged. Before a new process exchanges Raft requests with a
// member, it therefore asks the other members for clearance (see Manager.ObtainClearance). They
// remember how far each instance had got, and the process exits if its directory is older than that
// or is in use elsewhere.
//
// # Probing
//
// Prober asks all other members for their NodeState four times a second. The responses show which
// members are alive, which have caught up, whose disk is full, which leader they follow, and how
// stale this node's own data may be.
package membership
