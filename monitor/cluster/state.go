package cluster

import (
	"math"
	"slices"
	"time"

	"pingd/monitor/alert"
)

// State is the state of a cluster at one moment. Its counters only grow; the monitor
// computes rates. Lists may have any order. Parts that could not be reached are missing,
// or have Alive false. The zero value is an unknown cluster.
type State struct {
	// Time is when the state was requested; zero: the monitor's own time.
	Time time.Time `json:"time"`
	// Name is the cluster's name or ID.
	Name string `json:"name,omitempty"`
	// Leader is the name of the leading store; empty: unknown.
	Leader string `json:"leader"`
	// Term is the newest known Raft term.
	Term uint64 `json:"term"`
	// Quorum is the number of voters that a write needs; 0: unknown.
	Quorum int `json:"quorum"`
	// Members are the names of the stores in Raft's configuration; nil: unknown.
	Members  []string  `json:"members,omitempty"`
	Nodes    []Node    `json:"nodes"`
	Proxies  []Proxy   `json:"proxies"`
	Counters []Counter `json:"counters"`
	Stores   []Store   `json:"stores"`
	Hosts    []Host    `json:"hosts,omitempty"`
	// Addresses are the virtual ones, by name.
	Addresses []Address `json:"addresses,omitempty"`
	// Alerts are those that other monitors raised for their hosts.
	Alerts []Alert `json:"alerts,omitempty"`
	// Error is why the state is old or incomplete; empty: it is neither.
	Error string `json:"error,omitempty"`
	// LeaderLost is when the cluster was first seen without a leader; zero while it has
	// one. Merge sets it.
	LeaderLost time.Time `json:"leader_lost,omitzero"`
	// LastLeader is the leader, or the last one while there is none. Merge sets it.
	LastLeader string `json:"last_leader,omitempty"`
	// Refusing names the stores that have refused writes since a leader last accepted them.
	// Merge sets it.
	Refusing []string `json:"-"`
}

// WithoutBuckets returns the state without the buckets of its latencies, which are most of
// its size: pages get the percentiles as series. It shares what it does not change.
func (s State) WithoutBuckets() State {
	s.Proxies, s.Stores = slices.Clone(s.Proxies), slices.Clone(s.Stores)
	for i := range s.Proxies {
		p := &s.Proxies[i]
		p.Latency, p.Backends = p.Latency.WithoutBuckets(), slices.Clone(p.Backends)
		for j := range p.Backends {
			p.Backends[j].Latency = p.Backends[j].Latency.WithoutBuckets()
		}
	}
	for i := range s.Stores {
		s.Stores[i].Fsync = s.Stores[i].Fsync.WithoutBuckets()
	}
	return s
}

// Monitors returns the processes that answered and have a page like this one's.
func (s *State) Monitors() []Node {
	var out []Node
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Alive && n.Admin != "" && slices.Contains(n.Roles, "monitor") {
			out = append(out, *n)
		}
	}
	return out
}

// Node is one pingd process.
type Node struct {
	Name  string   `json:"name"`
	Roles []string `json:"roles,omitempty"`
	// Admin is the host:port at which others reach its admin listener.
	Admin    string    `json:"admin,omitempty"`
	Alive    bool      `json:"alive"`
	LastSeen time.Time `json:"last_seen,omitzero"`
	Started  time.Time `json:"started,omitzero"`
	Version  string    `json:"version,omitempty"`
	Error    string    `json:"error,omitempty"` // why it is not alive
	// Container is the ID of the container that it runs in; empty: none or unknown.
	Container string `json:"container,omitempty"`
	// SkewMS is how many milliseconds its clock is ahead of the monitor's, as far as a
	// request can tell.
	SkewMS float64 `json:"skew_ms"`
	// Left is when it was stopped in good order; zero: it was not. Merge sets it.
	Left time.Time `json:"left,omitzero"`
}

// Store is one store node. Its counters start with the process.
type Store struct {
	Name  string `json:"name"`
	Addr  string `json:"addr,omitempty"`  // Redis address
	State string `json:"state,omitempty"` // leader, follower, candidate, learner
	Alive bool   `json:"alive"`
	Voter bool   `json:"voter"`
	// CutOff is set if the store responds to the monitor but not to the leader. It does not count for the quorum.
	CutOff bool `json:"cut_off,omitempty"`

	Term     uint64 `json:"term"`
	Last     uint64 `json:"last"` // newest log index
	Commit   uint64 `json:"commit"`
	Applied  uint64 `json:"applied"`
	Snapshot uint64 `json:"snapshot,omitempty"` // index of the newest snapshot
	// Lag is the number of committed entries that it has not applied yet. Merge computes it
	// if it is 0.
	Lag uint64 `json:"lag"`
	// LastContactMS is the time since the last message of the leader; 0 on the leader.
	LastContactMS float64 `json:"last_contact_ms"`
	// Fsync is the time that syncing the log takes.
	Fsync Latency `json:"fsync"`
	// Gap is how many seconds this node had no leader before the current one; 0: unknown.
	Gap float64 `json:"gap,omitempty"`
	// TransferTerm is the term that began with the last leadership transfer from or to this store; 0: none.
	TransferTerm uint64 `json:"transfer_term,omitempty"`
	// Refuses is why it refuses writes, as the leader or because its disk is too full to lead; empty: it does not.
	Refuses string `json:"refuses,omitempty"`
	// RefusesSince is when it was first seen to refuse them. Merge sets it.
	RefusesSince time.Time `json:"refuses_since,omitzero"`
	// Diverged is set from when its data is found to differ from the majority's until it has been
	// rebuilt, and Rebuilt for a day after that. Disputed: its data differs, and no majority agrees.
	Diverged bool `json:"diverged,omitempty"`
	Rebuilt  bool `json:"rebuilt,omitempty"`
	Disputed bool `json:"disputed,omitempty"`

	Commands  uint64    `json:"commands"` // all commands
	Writes    uint64    `json:"writes"`   // those that went through the log
	Keys      uint64    `json:"keys"`
	Clients   int       `json:"clients"`
	Bytes     uint64    `json:"bytes"`      // approximate size of the data in memory
	DiskBytes uint64    `json:"disk_bytes"` // log and snapshots
	LastSeen  time.Time `json:"last_seen,omitzero"`
}

// acknowledges reports whether the store counts for the quorum of a write.
func (s *Store) acknowledges() bool { return s.Alive && s.Voter && !s.CutOff }

// leaderWasTransferred reports whether the present leader took over by a leadership transfer rather than a failover.
func (s *State) leaderWasTransferred() bool {
	return slices.ContainsFunc(s.Stores, func(st Store) bool { return st.TransferTerm != 0 && st.TransferTerm == s.Term })
}

// Counter is one process of the visit service. Its counters start with the process.
type Counter struct {
	Name     string    `json:"name"`
	Addr     string    `json:"addr,omitempty"`
	Alive    bool      `json:"alive"`
	Visits   uint64    `json:"visits"`
	Batches  uint64    `json:"batches"` // store commands for those visits
	Errors   uint64    `json:"errors"`
	Draining bool      `json:"draining,omitempty"`
	LastSeen time.Time `json:"last_seen,omitzero"`
}

// Proxy is one proxy process. Its counters start with the process.
type Proxy struct {
	Name        string    `json:"name"`
	Addr        string    `json:"addr,omitempty"`
	Alive       bool      `json:"alive"`
	Requests    uint64    `json:"requests"`
	Errors      uint64    `json:"errors"` // requests answered 5xx
	Codes       Codes     `json:"codes"`
	Retries     uint64    `json:"retries"`
	Redispatch  uint64    `json:"redispatches"`
	Connections int       `json:"connections"`
	MaxConn     int       `json:"max_conn"` // 0: no limit
	Queue       int       `json:"queue"`
	BytesIn     uint64    `json:"bytes_in"`
	BytesOut    uint64    `json:"bytes_out"`
	Latency     Latency   `json:"latency"` // of whole requests
	Backends    []Backend `json:"backends"`
	LastSeen    time.Time `json:"last_seen,omitzero"`
	// Ending are the certificates that end soon.
	Ending []Certificate `json:"ending,omitempty"`
}

// Certificate is one of a proxy's certificates.
type Certificate struct {
	Name string    `json:"name"` // the first host name
	Ends time.Time `json:"ends"`
}

// Backend is one server as one proxy sees it, with the columns of HAProxy's statistics
// page (management guide 9.1); their names there are in brackets.
type Backend struct {
	Name   string `json:"name"`
	Addr   string `json:"addr"`
	State  string `json:"state"` // UP, DOWN, DRAIN, MAINT, CHECKING [status]
	Weight int    `json:"weight"`
	// Check is the result of the last check, such as "L7OK/200" or "L4CON" [check_status].
	Check       string    `json:"check,omitempty"`
	CheckMS     float64   `json:"check_ms"`     // [check_duration]
	ChecksFail  uint64    `json:"checks_fail"`  // [chkfail]
	Downs       uint64    `json:"downs"`        // times it went down [chkdown]
	LastChange  time.Time `json:"last_change"`  // [lastchg]
	DowntimeSec float64   `json:"downtime_sec"` // [downtime]
	Current     int       `json:"current"`      // requests now [scur]
	Max         int       `json:"max"`          // most requests at once [smax]
	Limit       int       `json:"limit"`        // maxconn; 0: none [slim]
	Queue       int       `json:"queue"`        // [qcur]
	Requests    uint64    `json:"requests"`     // [stot]
	Codes       Codes     `json:"codes"`        // [hrsp_1xx..5xx]
	ConnErrors  uint64    `json:"conn_errors"`  // [econ]
	RespErrors  uint64    `json:"resp_errors"`  // [eresp]
	Retries     uint64    `json:"retries"`      // [wretr]
	Redispatch  uint64    `json:"redispatches"` // [wredis]
	BytesIn     uint64    `json:"bytes_in"`     // [bin]
	BytesOut    uint64    `json:"bytes_out"`    // [bout]
	Latency     Latency   `json:"latency"`      // time to the response header [rtime]
}

// Codes counts responses by the first digit of their status: index 0 is 1xx.
type Codes [5]uint64

// Host is a summary of one machine by its own monitor, as GET /api/v1/host returns it.
// Shares are 0 to 1. PSI values are the share of the last second in which some task
// waited.
type Host struct {
	Name      string    `json:"name"`
	Time      time.Time `json:"time"`
	Alive     bool      `json:"alive"`
	Cores     int       `json:"cores"`
	CPU       float64   `json:"cpu"` // without idle and iowait
	Iowait    float64   `json:"iowait"`
	Steal     float64   `json:"steal"`
	Load1     float64   `json:"load1"`
	Memory    uint64    `json:"memory"` // bytes in use
	MemoryMax uint64    `json:"memory_max"`
	Swap      uint64    `json:"swap"`
	PSICPU    float64   `json:"psi_cpu"`
	PSIMemory float64   `json:"psi_memory"`
	PSIIO     float64   `json:"psi_io"`
	DiskUtil  float64   `json:"disk_util"`  // the busiest disk
	DiskAwait float64   `json:"disk_await"` // ms, the slowest disk
	Space     float64   `json:"space"`      // the fullest file system
	Rx        float64   `json:"rx"`         // bytes a second, without internal interfaces
	Tx        float64   `json:"tx"`
	Retrans   float64   `json:"retrans"` // share of TCP segments

	// Missing holds the JSON names of the fields that were not measured and are therefore zero.
	Missing []string `json:"missing,omitempty"`
}

// WithGaps returns a copy of h in which the floating-point fields that were not measured are NaN.
// The copy is for display and for recording; it cannot be encoded as JSON.
func (h Host) WithGaps() Host {
	fields := map[string]*float64{
		"cpu": &h.CPU, "iowait": &h.Iowait, "steal": &h.Steal, "load1": &h.Load1,
		"psi_cpu": &h.PSICPU, "psi_memory": &h.PSIMemory, "psi_io": &h.PSIIO,
		"disk_util": &h.DiskUtil, "disk_await": &h.DiskAwait, "rx": &h.Rx, "tx": &h.Tx, "retrans": &h.Retrans,
	}
	for _, name := range h.Missing {
		if field := fields[name]; field != nil {
			*field = math.NaN()
		}
	}
	return h
}

// Alert is an alert that a monitor has raised.
type Alert struct {
	alert.Alert
	Node     string `json:"node"` // the monitor that raised it
	Text     string `json:"text"`
	Silenced bool   `json:"silenced,omitempty"`
}
