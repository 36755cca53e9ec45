package sentinel

import (
	"context"
	"crypto/sha1" //nolint:gosec // an identifier of the length that clients expect, not a secret
	"encoding/hex"
	"net"
	"strconv"
	"time"
)

// Cluster is the store as the endpoint sees it.
type Cluster interface {
	// View returns the state known to the local node. Each command calls it, from many
	// goroutines, so it must not block.
	View() View
	// Changes returns a channel that receives a value after the leader, the term or the nodes have
	// changed. Several changes may be merged into one value. The channel is closed when ctx is
	// done.
	Changes(ctx context.Context) <-chan struct{}
	// Failover transfers leadership to another node, and returns when the transfer is complete.
	Failover(ctx context.Context) error
}

// View is the state of the store at one moment.
type View struct {
	Term   uint64 // Raft term
	Leader string // name of the leader; empty while there is none
	Quorum int    // voters needed for a majority
	Self   string // name of the node that this endpoint belongs to; empty if it runs alone
	Nodes  []Node // all nodes, including Self, in any order

	At time.Time // when the view was taken; the zero value means now
}

// Node is one store node.
type Node struct {
	Name         string
	Host         string // as advertised; host names are not resolved
	RedisPort    int
	SentinelPort int // 0 if the node has no Sentinel endpoint
	Alive        bool
	Disconnected bool          // the connection to the node is lost, so it may have failed
	Voter        bool          // only voters can become leader
	Yields       bool          // the node leaves leadership to other nodes if they can lead
	ReplOffset   uint64        // index of the last log entry that the node is known to have
	LastContact  time.Duration // time since the last contact
	RunID        string        // 40 hex digits that change on restart; derived from Name if empty
}

// addr returns host:port, which Redis uses as the name of a replica.
func (n Node) addr() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.RedisPort)) }

// port returns RedisPort in decimal.
func (n Node) port() string { return strconv.Itoa(n.RedisPort) }

// runID returns RunID, or else an identifier derived from the name.
func (n Node) runID() string {
	if n.RunID != "" {
		return n.RunID
	}
	return deriveID("redis " + n.Name)
}

// sentinelID returns the identifier of the node's Sentinel endpoint. Unlike a run ID, it survives
// restarts.
func (n Node) sentinelID() string { return sentinelID(n.Name) }

func sentinelID(name string) string { return deriveID("sentinel " + name) }

// deriveID returns 40 hexadecimal digits derived from s.
func deriveID(s string) string {
	sum := sha1.Sum([]byte(s)) //nolint:gosec // see the import
	return hex.EncodeToString(sum[:])
}

// node returns the node with the given name.
func (v View) node(name string) (Node, bool) {
	for _, n := range v.Nodes {
		if n.Name == name && name != "" {
			return n, true
		}
	}
	return Node{}, false
}
