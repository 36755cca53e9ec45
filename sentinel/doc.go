// Package sentinel serves the Redis Sentinel protocol for a store that elects its leader with Raft.
// Redis clients that support Sentinel can then find the leader and follow failovers without any
// change.
//
// Sentinel's concepts map to Raft as follows. The master is the Raft leader, every other node is a
// replica, the configuration epoch is the Raft term, and the quorum is Raft's majority. Each node
// has its own endpoint, which clients see as one Sentinel. Unlike real Sentinels, the endpoints
// only report and make no decisions: there is no TILT mode, no vote among Sentinels and no
// configuration file to rewrite.
//
// The package sees the store only through the Cluster interface. Whenever the cluster changes, and
// before each command that reports on it, Server.refresh takes a View of the cluster and passes it
// to the pure function nextState. That function returns the new state, from which replies are
// built, and the events that Redis Sentinel would publish for the same change, such as
// +switch-master. The events go to subscribers and to the log.
package sentinel
