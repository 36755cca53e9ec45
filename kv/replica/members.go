package replica

import (
	"cmp"
	"crypto/sha1"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/membership"
)

// Member is a member of the cluster as this node sees it. Addresses are the advertised host:port,
// or empty if the member has no such listener.
type Member struct {
	Name     string `json:"name"`
	Raft     string `json:"raft"`
	Redis    string `json:"redis,omitempty"`
	Sentinel string `json:"sentinel,omitempty"`
	Admin    string `json:"admin,omitempty"`
	Etcd     string `json:"etcd,omitempty"` // the URL of etcd's API

	Voter  bool `json:"voter"`
	Leader bool `json:"leader"`
	Alive  bool `json:"alive"` // it has responded to this node within the last second
	// Applied is the last log index that the node is known to have applied.
	Applied uint64 `json:"applied_index"`
	// LagEntries is the difference between this node's commit index and Applied.
	LagEntries uint64 `json:"lag_entries"`
	// LowDisk is set if the node's disk is nearly full.
	LowDisk bool `json:"low_disk,omitempty"`
	// Yields is set if the node prefers not to be the leader (see Replica.Yield).
	Yields bool `json:"yields,omitempty"`
	// LastContactSeconds is the time since the node's last response, or -1 if there was none.
	LastContactSeconds float64 `json:"last_contact_seconds"`
	// Cut is set if the connection to the node has closed and has not been restored yet.
	Cut bool `json:"cut,omitempty"`
	// RunID corresponds to Redis's run_id: 40 hexadecimal digits that change with each start of the
	// node's process. It is empty until the node has responded.
	RunID string `json:"run_id,omitempty"`
}

// Peer describes this node, as JSON, to nodes that are looking for a cluster. It implements the
// command PINGD PEER.
func (r *Replica) Peer() []byte {
	self := &r.cfg.Self
	p := struct {
		membership.Peer
		Leader  string   `json:"leader,omitempty"` // name of the leader, if known
		Members []Member `json:"members,omitempty"`
	}{
		Peer:   membership.Peer{Name: self.Name, Instance: self.Instance, Bus: self.Raft, Former: r.formerInstance, Level: self.Level},
		Leader: r.route().Name,
	}
	if cluster := r.bootstrapper.Cluster(); cluster != "" && r.raftNode() != nil {
		p.Cluster, p.Formed = cluster, true
		p.Members = r.Members()
	}
	b, err := json.Marshal(p)
	if err != nil {
		return nil // cannot happen: plain fields
	}
	return b
}

// Members returns the members of the cluster, sorted by name. It combines three sources: the
// members' records in the state machine have the addresses, Raft's configuration (r.members) says
// who votes, and the prober has the state that each node last reported.
func (r *Replica) Members() []Member {
	byName := map[string]*Member{}
	for _, m := range r.fsm.Members() {
		byName[m.Name] = &Member{Name: m.Name, Raft: m.Raft, Redis: m.Redis, Sentinel: m.Sentinel, Admin: m.Admin, Etcd: m.Etcd}
	}
	for _, s := range r.members.Servers() {
		m := byName[string(s.ID)]
		if m == nil {
			m = &Member{Name: string(s.ID), Raft: string(s.Address)}
			byName[m.Name] = m
		}
		m.Voter = s.Suffrage == raft.Voter
	}
	leader, commit := r.route().Name, r.commitIndex()
	list := make([]Member, 0, len(byName))
	for _, m := range byName {
		m.Leader = m.Name == leader
		if m.Name == r.cfg.Name {
			m.Alive = true
			m.Etcd = r.cfg.Self.Etcd // the record may not have it yet; see fsm.NodeInfo.ForLevel
			m.LowDisk = r.space.isLow()
			m.Yields = r.yields.Load()
			m.RunID = r.RunID()
			m.Applied, _ = r.fsm.Applied()
		} else {
			seen, ok := r.prober.LastSeen(m.Name)
			m.LastContactSeconds, m.Cut = -1, r.prober.Disconnected(m.Name)
			if ok {
				since := time.Since(seen.At)
				m.Alive = since < membership.AliveFor
				m.LastContactSeconds = since.Seconds()
				m.Applied = seen.State.Applied
				m.LowDisk, m.Yields = seen.State.LowDisk, seen.State.Yields
				m.RunID = runID(m.Name, seen.State.Incarnation)
			}
		}
		m.LagEntries = commit - min(commit, m.Applied)
		list = append(list, *m)
	}
	slices.SortFunc(list, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// RunID returns this node's Member.RunID.
func (r *Replica) RunID() string { return runID(r.cfg.Name, r.incarnation) }

// runID derives a Member.RunID from a node's name and incarnation, a number that identifies one
// process of the node. It returns "" if the incarnation is unknown.
func runID(name string, incarnation uint64) string {
	if incarnation == 0 {
		return ""
	}
	sum := sha1.Sum(fmt.Appendf(nil, "run %s %d", name, incarnation)) //nolint:gosec // an identifier, not a secret
	return hex.EncodeToString(sum[:])
}

// Leader returns the leader, if this node knows one.
func (r *Replica) Leader() (Member, bool) {
	for _, m := range r.Members() {
		if m.Leader {
			return m, true
		}
	}
	return Member{}, false
}

// IsLeader reports whether this node is the leader, as far as it knows.
func (r *Replica) IsLeader() bool { return r.route().Self }

func (r *Replica) voterCount() int {
	n := 0
	for _, s := range r.members.Servers() {
		if s.Suffrage == raft.Voter {
			n++
		}
	}
	return n
}

// commitIndex returns the commit index, limited to the entries that are on this node's disk. Raft
// counts a leader toward the majority before its sync has finished, so later entries may not really
// be committed yet (see logstore.Log.OnDisk).
func (r *Replica) commitIndex() uint64 {
	if node := r.raftNode(); node != nil {
		return r.store.Logs.OnDisk(node.CommitIndex())
	}
	return 0
}
