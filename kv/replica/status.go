package replica

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/consistency"
	"pingd/kv/replica/membership"
)

// Status is the state of a node and of the cluster as the node sees it.
type Status struct {
	Name       string   `json:"name"`
	Cluster    string   `json:"cluster,omitempty"`
	State      string   `json:"state"` // leader, follower, candidate, forming, shutdown
	Term       uint64   `json:"term"`
	Leader     string   `json:"leader,omitempty"` // the leader's name
	LastIndex  uint64   `json:"last_index"`
	Commit     uint64   `json:"commit_index"`
	Applied    uint64   `json:"applied_index"`
	Voters     int      `json:"voters"`
	Voter      bool     `json:"voter"`
	LogStore   string   `json:"log_store"`
	Members    []Member `json:"members"`
	Ready      bool     `json:"ready"` // the node knows a leader and the members, and has replayed its log
	LastHeard  float64  `json:"last_contact_seconds"`
	FsyncMean  float64  `json:"fsync_seconds_mean"` // since the start
	FsyncMax   float64  `json:"fsync_seconds_max"`
	Fsync      Times    `json:"fsync"`
	Timeout    float64  `json:"election_timeout_seconds"` // how long a leader may currently be silent
	Busy       bool     `json:"machine_busy,omitempty"`   // Timeout is longer than configured
	LeaderGap  float64  `json:"leader_gap_seconds"`       // time without a leader before the current one
	LogBytes   int64    `json:"log_bytes_since_snapshot"`
	SnapIndex  uint64   `json:"snapshot_index"`
	SnapBytes  int64    `json:"snapshot_bytes"`
	SnapshotID string   `json:"snapshot_id,omitempty"`
	DiskFree   int64    `json:"disk_free_bytes"` // -1 if unknown
	DiskHangs  bool     `json:"disk_hangs,omitempty"`
	// Refuses is the reason why writes are refused. It is set on a leader, and on a node that has
	// no leader and whose full disk keeps it from becoming one.
	Refuses string `json:"refuses_writes,omitempty"`

	// TransferTerm is the term that began with the last leadership transfer from or to this node,
	// or 0.
	TransferTerm uint64 `json:"transfer_term,omitempty"`
	// AddressConflict names the other node that responds at this node's advertised address, if
	// there is one.
	AddressConflict string `json:"address_conflict,omitempty"`
	// Refused holds, by name, why this leader refuses the addresses of nodes that are asking to join.
	Refused map[string]string `json:"refused_nodes,omitempty"`

	Stuck *StuckEntry `json:"stuck,omitempty"` // the log entry that is taking too long, if any

	Consistency consistency.Status `json:"consistency"` // whether the node's data equals the other nodes' data
}

// Times is a histogram of durations. Bounds are the upper bounds of the buckets in seconds, in
// ascending order. Counts has one element per bound, and a last element for longer durations.
type Times struct {
	Bounds []float64 `json:"bounds,omitempty"`
	Counts []uint64  `json:"counts,omitempty"`
}

// Forming is the Status.State of a node that belongs to no cluster yet.
const Forming = "forming"

// stateName converts Raft's name of a state to the form in Status.State.
func stateName(raft string) string { return strings.ToLower(raft) }

// fingerprint returns a string that changes exactly when Changes has to report a new status.
func (s *Status) fingerprint() string {
	var b strings.Builder
	b.WriteString(s.State + "|" + s.Leader + "|" + strconv.FormatUint(s.Term, 10))
	for _, m := range s.Members {
		fmt.Fprintf(&b, "|%s %s %s %s %s %s %s %t %t", m.Name, m.RunID, m.Raft, m.Redis, m.Sentinel, m.Admin, m.Etcd, m.Voter, m.Alive)
	}
	return b.String()
}

// Status returns the node's current status.
func (r *Replica) Status() Status {
	s := Status{Name: r.cfg.Name, Cluster: r.bootstrapper.Cluster(), State: Forming, LogStore: r.cfg.LogStore, Consistency: r.checker.Status()}
	node := r.raftNode()
	if node == nil {
		s.AddressConflict = r.bootstrapper.AddressConflict()
		return s
	}
	state, leader := r.state(), r.route()
	s.State = stateName(node.State().String())
	s.Term = state.Term
	s.LastIndex, s.Commit, s.Applied = state.Last, state.Commit, state.Applied
	s.Leader = leader.Name
	s.Ready = (leader.Self || leader.Addr != "") && r.caughtUp() && !r.checker.Diverged()
	s.Stuck = r.Stuck()
	// A node is not ready before it has applied an entry that has crashed or hung an earlier
	// process.
	if s.Stuck != nil || s.Applied < r.applyWatch.suspect {
		s.Ready = false
	}
	s.TransferTerm, s.Refused = r.transferTerm.Load(), r.members.Refused()
	s.Members, s.Voters = r.Members(), r.voterCount()
	for _, m := range s.Members {
		if m.Name == s.Name && m.Voter {
			s.Voter = true
		}
	}
	if last := node.LastContact(); !leader.Self && !last.IsZero() {
		s.LastHeard = time.Since(last).Seconds()
	}
	s.FsyncMean, s.FsyncMax = r.metrics.syncStats()
	s.Fsync, s.LeaderGap = r.metrics.syncTimes(), r.metrics.gap()
	s.Timeout, s.Busy = time.Duration(r.peerWatch.timeout.Load()).Seconds(), r.peerWatch.busy.Load()
	s.LogBytes, _ = r.store.Logs.Growth()
	s.SnapIndex, s.SnapBytes, s.SnapshotID = r.lastSnapshot()
	s.DiskFree, s.DiskHangs = r.space.freeBytes(), r.diskHangs.Load()
	if leader.Self || (leader.Name == "" && r.space.preventsLeading()) {
		s.Refuses = r.whyWritesAreRefused()
	}
	return s
}

// caughtUp reports whether this node has replayed enough of its log. A follower must have caught up
// with a leader once; it does not vote while it replays. A leader must have the records of all
// members, so that it can tell clients where they are.
func (r *Replica) caughtUp() bool {
	if _, caughtUp := r.prober.Staleness(); caughtUp || !r.route().Self {
		return caughtUp
	}
	servers := r.members.Servers() // none before Raft has started
	return len(servers) > 0 && !slices.ContainsFunc(servers, func(s raft.Server) bool {
		m, _ := r.fsm.Member(string(s.ID))
		return m.Level == 0 // admitted, but it has not announced itself yet
	})
}

// state returns what this node reports to the probers of the other nodes. In it, Yields means that
// the node prefers not to be the leader, and Stops that it must not become the leader.
func (r *Replica) state() membership.NodeState {
	node := r.raftNode()
	if node == nil {
		return membership.NodeState{Incarnation: r.incarnation, Clock: r.cfg.Now().UnixMilli()}
	}
	applied, appliedTerm := r.fsm.Applied()
	s := membership.NodeState{
		Term: node.CurrentTerm(), Last: node.LastIndex(), Commit: r.commitIndex(), Applied: applied,
		LowDisk: r.space.isLow(), Incarnation: r.incarnation, LeaseReads: r.cfg.LeaseReads, Yields: r.yields.Load(), Stops: r.stopping.Load(),
		Clock: r.cfg.Now().UnixMilli(), Memory: r.cfg.Memory,
	}
	if r.checker.Diverged() {
		s.Yields, s.Stops = true, true // keeps every leader, including 0.2, from transferring to this node
	}
	s.Sync, _ = r.syncs.typical()
	if to := r.route(); to.Self {
		// Until an entry of its term is applied, a leader's commit index may be lower than what
		// earlier leaders acknowledged.
		s.IsLeader = appliedTerm == s.Term
		s.Leader, s.Addr = r.cfg.Name, r.cfg.Self.Raft
	} else {
		s.Leader, s.Addr = to.Name, to.Addr
	}
	return s
}

// lastSnapshot describes the newest snapshot. It returns zero values if there is none.
func (r *Replica) lastSnapshot() (index uint64, bytes int64, id string) {
	list, err := r.store.Snapshots.List()
	if err != nil || len(list) == 0 {
		return 0, 0, ""
	}
	return list[0].Index, list[0].Size, list[0].ID
}
