package membership

// Peer describes a node to nodes that may not belong to its cluster.
type Peer struct {
	Cluster  string `json:"cluster,omitempty"` // empty while Formed is false
	Name     string `json:"name"`
	Instance string `json:"instance"`
	Bus      string `json:"bus"` // address of the cluster bus
	Formed   bool   `json:"formed"`
	// Former is the instance that the log has for the node while that of its data
	// directory, a copy, is new.
	Former string `json:"former,omitempty"`
	// Level is the highest log format version that the node knows; 0: not reported, by 0.2 or earlier.
	Level uint8 `json:"level,omitempty"`
}

func (p *Peer) founder() Founder { return Founder{Name: p.Name, Instance: p.Instance, Raft: p.Bus} }

// Founder is one of the nodes that form a cluster.
type Founder struct {
	Name     string `json:"name"`
	Instance string `json:"instance"`
	Raft     string `json:"raft"` // address of the cluster bus
}
