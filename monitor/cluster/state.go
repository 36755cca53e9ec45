package cluster

import (
	"math"
	"slices"
	"time"

	"pingd/monitor/alert"
)

// State is the state of a cluster at one moment. Its counters only increase, and the monitor
// computes rates from them. The lists may be in any order. A component that could not be reached is
// either missing or has Alive set to false. The zero value is an unknown cluster.
//
// After each poll, Merge completes the new State from the previous one. It sets the fields that
// need a memory of the past, and keeps missing components for a while, marked as dead.
type State struct {
	// Time is when the state was requested. If it is zero, Merge uses the monitor's own time.
	Time time.Time `json:"time"`
	// Name is the cluster's name or ID.
	Name string `json:"name,omitempty"`
	// Leader is the name of the leading store, or empty if it is unknown.
	Leader string `json:"leader"`
	// Term is the newest known Raft term.
	Term uint64 `json:"term"`
	// Quorum is the number of voters that must acknowledge a write, or 0 if it is unknown.
	Quorum int `json:"quorum"`
	// Members holds the names of the stores in the Raft configuration, or nil if it is unknown.
	Members  []string  `json:"members,omitempty"`
	Nodes    []Node    `json:"nodes"`
	Proxies  []Proxy   `json:"proxies"`
	Counters []Counter `json:"counters"`
	Stores   []Store   `json:"stores"`
	Hosts    []Host    `json:"hosts,omitempty"`
	// Addresses holds the virtual IP addresses, sorted by name.
	Addresses []Address `json:"addresses,omitempty"`
	// Alerts holds the alerts that other monitors have raised for their hosts.
	Alerts []Alert `json:"alerts,omitempty"`
	// Error says why the state is stale or incomplete. It is normally empty.
	Error string `json:"error,omitempty"`
	// LeaderLost is when the cluster was first seen without a leader; zero while it has
	// one. Merge sets it.
	LeaderLost time.Time `json:"leader_lost,omitzero"`
	// LastLeader is the current leader or, while there is none, the previous leader. Merge sets it.
	LastLeader string `json:"last_leader,omitempty"`
	// Refusing names the stores that have refused writes since a leader last accepted them.
	// Merge sets it.
	Refusing []string `json:"-"`
}

// WithoutBuckets returns the state without its latency histograms, which make up most of its size.
// The page does not need them, because it receives the percentiles as series. The result shares all
// unchanged slices with s.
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

// Monitors returns the live processes that run a monitor.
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
	// Container is the ID of the container that the process runs in, if any is known.
	Container string `json:"container,omitempty"`
	// SkewMS estimates how many milliseconds the node's clock is ahead of the monitor's clock.
	SkewMS float64 `json:"skew_ms"`
	// Left is when the process was stopped cleanly, and zero otherwise. Merge sets it.
	Left time.Time `json:"left,omitzero"`
}

// Store is one node of the store. Its counters start at zero when the process starts.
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
	// LastContactMS is the time since the last message from the leader. It is 0 on the leader.
	LastContactMS float64 `json:"last_contact_ms"`
	// Fsync is the time that syncing the log takes.
	Fsync Latency `json:"fsync"`
	// Gap is how many seconds this node was without a leader before the current leader was elected,
	// or 0 if that is unknown.
	Gap float64 `json:"gap,omitempty"`
	// TransferTerm is the term that began with the last leadership transfer from or to this store,
	// or 0 if there was none.
	TransferTerm uint64 `json:"transfer_term,omitempty"`
	// Refuses says why the store refuses writes, and is normally empty. It is set on the leader,
	// and on a store whose disk is too full for it to become the leader.
	Refuses string `json:"refuses,omitempty"`
	// RefusesSince is when the monitor first saw the store refuse writes. Merge sets it.
	RefusesSince time.Time `json:"refuses_since,omitzero"`
	// Diverged is set from the moment that the store's data is found to differ from the majority's
	// data until the store has been rebuilt. Rebuilt is set for a day after that. Disputed is set
	// if the data differs and no majority agrees.
	Diverged bool `json:"diverged,omitempty"`
	Rebuilt  bool `json:"rebuilt,omitempty"`
	Disputed bool `json:"disputed,omitempty"`

	Commands  uint64    `json:"commands"` // all commands
	Writes    uint64    `json:"writes"`   // commands that went through the Raft log
	Keys      uint64    `json:"keys"`
	Clients   int       `json:"clients"`
	Bytes     uint64    `json:"bytes"`      // approximate size of the data in memory
	DiskBytes uint64    `json:"disk_bytes"` // log and snapshots
	LastSeen  time.Time `json:"last_seen,omitzero"`

	// EtcdAddr is the address of etcd's API. It is empty, and Etcd is nil, if the store does not serve that API.
	EtcdAddr string `json:"etcd_addr,omitempty"`
	Etcd     *Etcd  `json:"etcd,omitempty"`
}

// acknowledges reports whether the store counts for the quorum of a write.
func (s *Store) acknowledges() bool { return s.Alive && s.Voter && !s.CutOff }

// leaderWasTransferred reports whether the present leader took over by a leadership transfer rather than a failover.
func (s *State) leaderWasTransferred() bool {
	return slices.ContainsFunc(s.Stores, func(st Store) bool { return st.TransferTerm != 0 && st.TransferTerm == s.Term })
}

// Counter is one process of the visit counter. Its counters start at zero when the process starts.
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

// Proxy is one proxy process. Its counters start at zero when the process starts.
type Proxy struct {
	Name        string    `json:"name"`
	Addr        string    `json:"addr,omitempty"`
	Alive       bool      `json:"alive"`
	Requests    uint64    `json:"requests"`
	Errors      uint64    `json:"errors"` // responses with a 5xx status
	Codes       Codes     `json:"codes"`
	Retries     uint64    `json:"retries"`
	Redispatch  uint64    `json:"redispatches"`
	Connections int       `json:"connections"`
	MaxConn     int       `json:"max_conn"` // 0: no limit
	Queue       int       `json:"queue"`
	BytesIn     uint64    `json:"bytes_in"`
	BytesOut    uint64    `json:"bytes_out"`
	Latency     Latency   `json:"latency"` // of complete requests
	Backends    []Backend `json:"backends"`
	LastSeen    time.Time `json:"last_seen,omitzero"`
	// Ending lists the certificates that expire soon.
	Ending []Certificate `json:"ending,omitempty"`
}

// Certificate is one of a proxy's certificates.
type Certificate struct {
	Name string    `json:"name"` // the first host name
	Ends time.Time `json:"ends"`
}

// Backend is one backend as one proxy sees it. It has the columns of HAProxy's statistics page
// (management guide, section 9.1), whose names are given in brackets.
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

// Host is the summary that a monitor reports for its own machine, as returned by GET /api/v1/host.
// Fractions range from 0 to 1. The PSI values are the fraction of the last second in which at least
// one task was stalled.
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
	Retrans   float64   `json:"retrans"` // the fraction of TCP segments that were retransmitted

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
