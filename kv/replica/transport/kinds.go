package transport

// Kinds of requests between nodes. The numbers are part of the protocol, so a new kind needs a new
// number.
const (
	KindTerm          = 1  // asks whether the node is still in a given term
	KindState         = 2  // asks for the node's membership.NodeState
	KindWrite         = 3  // a group of commands for the log; on Forward connections only
	KindRead          = 4  // read-only commands; on Forward connections only
	KindPublish       = 5  // a message for subscribers
	KindPeer          = 6  // asks for the node's membership.Peer and the members that it knows
	KindJoin          = 7  // a membership.JoinRequest
	KindPromise       = 8  // asks for a promise to form a cluster
	KindAttemptStands = 9  // asks whether the node still pursues an attempt to form a cluster
	KindTransfer      = 10 // transfers the leadership
	KindRemove        = 11 // removes a member
	KindLeaderRefuses = 12 // asks whether the leader refuses the node's connections, and where its log ends
	KindIndex         = 16 // asks the leader for an index that covers all acknowledged writes
	KindClear         = 17 // a membership.ClearanceRequest
	KindQuestion      = 18 // a message from a Redis server to the leader's; on Forward connections only
	KindCompare       = 19 // a request of package consistency
)
