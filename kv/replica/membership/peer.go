package membership

// Peer describes a node to nodes that may not belong to its cluster.
type Peer struct {
	Cluster  string `json:"cluster,omitempty"` // empty while Formed is false
	Name     string `json:"name"`
	Instance string `json:"instance"`
	Bus      string `json:"bus"` // address of the cluster bus
	Formed   bool   `json:"formed"`
	// Former is set if the node's data directory is a copy. It is the instance of the original,
	// which the log still has for this node.
	Former string `json:"former,omitempty"`
	// Level is the highest log format version that the node supports. 0.2 and earlier report 0.
	Level uint8 `json:"level,omitempty"`
}

func (p *Peer) founder() Founder { return Founder{Name: p.Name, Instance: p.Instance, Raft: p.Bus} }

// Founder is one of the nodes that form a cluster.
type Founder struct {
	Name     string `json:"name"`
	Instance string `json:"instance"`
	Raft     string `json:"raft"` // address of the cluster bus
}
