package replica

import (
	"errors"

	"pingd/kv/replica/logstore"
	"pingd/kv/replica/membership"
	"pingd/kv/replica/proposer"
)

// Errors of Do. Their text is sent to the client as a Redis error reply. Every error except
// ErrUncertain guarantees that none of the commands was applied or will be applied.
var (
	// ErrUncertain means that the commands may have been applied, or may be applied later.
	ErrUncertain  = proposer.ErrUncertain
	ErrNoLeader   = proposer.ErrNoLeader   // no leader could be reached in time
	ErrTooLarge   = proposer.ErrTooLarge   // a command is too large for the log
	ErrLargeReply = proposer.ErrLargeReply // a reply is too large to be passed between nodes
	ErrOverload   = proposer.ErrOverload   // too many commands are waiting
	ErrClosed     = proposer.ErrClosed     // the node is stopping
	ErrCanceled   = proposer.ErrCanceled   // the caller's context is done
	// ErrRefused means that the leader has refused forwarded commands. The text of the error gives
	// the reason, for example the text of ErrNoSpace.
	ErrRefused = proposer.ErrRefused
	// ErrNoSpace means that disks are nearly full.
	ErrNoSpace = errors.New("MISCONF writes that may grow the data are refused")
	// ErrLevel means that a command needs a newer version of pingd on every node.
	ErrLevel = errors.New("ERR command is not known to every node of the cluster yet")
	// ErrLargeMessage is an error of Publish.
	ErrLargeMessage = errors.New("ERR message is too large to be passed on to other nodes: it was not published")
	// ErrStale is an error of ReadLocal.
	ErrStale = errors.New("MASTERDOWN local data is too old: this node has not heard from a leader lately")
)

// Errors of New, Run and the methods that change the members.
var (
	ErrInUse    = logstore.ErrInUse
	ErrNotADir  = logstore.ErrNotADir
	ErrNoAccess = logstore.ErrNoAccess
	ErrDamaged  = logstore.ErrDamaged

	ErrNameTaken    = membership.ErrNameTaken
	ErrOtherCluster = membership.ErrOtherCluster
	ErrRemoved      = membership.ErrRemoved
	ErrOutdated     = membership.ErrOutdated
	ErrCopy         = membership.ErrCopy
	ErrUnknown      = errors.New("no such member") // older versions match the text
	ErrLast         = errors.New("cannot remove the last voter")
	ErrStalled      = errors.New("disk stalled: a write to the log has not returned")
)
