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
//
// Replies and events use Sentinel's terms. An instance is a master, a replica ("slave") or a
// Sentinel. "sdown" (subjectively down) means that one Sentinel considers an instance down, and
// "odown" (objectively down) that a quorum agrees. This package reports both together for a master.
//
// Commands are declared in tables, with an arity as in Redis: the number of arguments including the
// command's name, where -n means at least n. A handler replies by calling methods such as Array,
// BulkString, Int and Fail on its client, which append RESP to the client's output buffer.
package sentinel
