package transport

// Kinds of requests between nodes. The numbers are part of the protocol: a new kind
// gets a new number.
const (
	KindTerm          = 1  // is the node still in this term?
	KindState         = 2  // the node's membership.NodeState
	KindWrite         = 3  // a group of commands for the log; on Forward connections only
	KindRead          = 4  // read-only commands; on Forward connections only
	KindPublish       = 5  // a message for subscribers
	KindPeer          = 6  // the node's membership.Peer, and the members it knows
	KindJoin          = 7  // a membership.JoinRequest
	KindPromise       = 8  // asks for a promise to form a cluster
	KindAttemptStands = 9  // does the node's attempt to form a cluster still stand?
	KindTransfer      = 10 // make a node the leader
	KindRemove        = 11 // remove a member
	KindLeaderRefuses = 12 // does the leader refuse the node's connections, and how long is its log?
	KindIndex         = 16 // how far is the log committed?
	KindClear         = 17 // may a process that has just started vote? (membership.ClearQuestion)
	KindQuestion      = 18 // of the node's Redis server to that of the leader; on Forward connections only
	KindCompare       = 19 // a request of package consistency
)
