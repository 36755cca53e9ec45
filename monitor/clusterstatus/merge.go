package clusterstatus

import (
	"time"

	"pingd/counter"
	"pingd/kv"
	"pingd/kv/replica/consistency"
	"pingd/monitor/cluster"
	"pingd/proxy"
)

// merge combines the statuses of all processes into one state. The slices are parallel: statuses[i]
// belongs to nodes[i], and if it is nil, errs[i] holds the reason.
func merge(now time.Time, nodes []Announcement, statuses []*ProcessStatus, errs []error) cluster.State {
	c := cluster.State{Time: now}
	var stores []storeResponse
	for i, n := range nodes {
		status := statuses[i]
		c.Nodes = append(c.Nodes, nodeOf(now, n, status, errs[i]))
		if status == nil {
			continue
		}
		// Rates depend on when the values were read, which can be earlier than the response.
		seen := now.Add(-time.Duration(status.Age * float64(time.Second)))
		if st := status.Roles.Store; st != nil {
			stores = append(stores, storeResponse{raft: &st.Raft, store: storeOf(seen, n, st)})
		}
		if p := status.Roles.Proxy; p != nil {
			backends := status.backends
			if backends == nil {
				backends = backendsOf(p)
			}
			c.Proxies = append(c.Proxies, proxyOf(seen, n, p, backends))
		}
		if v := status.Roles.Counter; v != nil {
			c.Counters = append(c.Counters, counterOf(seen, n, v))
		}
		if v := status.Roles.VIP; v != nil {
			c.Addresses = mergeAddresses(c.Addresses, v)
		}
		if m := status.Roles.Monitor; m != nil {
			h := m.Host
			h.Name, h.Alive = n.Name, true
			c.Hosts = append(c.Hosts, h)
			for _, alert := range m.Alerts {
				alert.Node = n.Name
				c.Alerts = append(c.Alerts, alert)
			}
		}
	}
	addStores(&c, stores)
	return c
}

// nodeOf describes a process. If it has not responded, status is nil and failure says why.
func nodeOf(now time.Time, n Announcement, status *ProcessStatus, failure error) cluster.Node {
	out := cluster.Node{Name: n.Name, Roles: n.Roles, Admin: n.Admin, Container: n.Container, Alive: status != nil}
	if status != nil {
		out.LastSeen = now
		out.Started, out.Version = status.Started, status.Version
		out.SkewMS = status.skew
	} else if failure != nil {
		out.Error = failure.Error()
	}
	return out
}

func storeOf(now time.Time, n Announcement, s *kv.Status) cluster.Store {
	r := &s.Raft
	state := r.State
	if state == "follower" && !r.Voter {
		state = "learner"
	}
	var keys uint64
	for _, n := range s.Data.Keys {
		keys += uint64(n)
	}
	return cluster.Store{
		Name: r.Name, Addr: n.Addrs["redis"], State: state, Alive: true, Voter: r.Voter,
		Term: r.Term, Last: r.LastIndex, Commit: r.Commit, Applied: r.Applied, Snapshot: r.SnapIndex,
		LastContactMS: 1000 * r.LastHeard,
		Fsync:         cluster.Latency{Bounds: r.Fsync.Bounds, Counts: r.Fsync.Counts},
		Gap:           r.LeaderGap,
		TransferTerm:  r.TransferTerm,
		Refuses:       r.Refuses,
		Diverged:      r.Consistency.State == consistency.Diverged || r.Consistency.State == consistency.Rebuilding,
		Rebuilt:       r.Consistency.RebuiltRecently(now),
		Disputed:      r.Consistency.State == consistency.Disputed,
		Commands:      uint64(s.Redis.Commands),
		Keys:          keys, Clients: s.Redis.Clients, Bytes: uint64(s.Data.Bytes),
		DiskBytes: uint64(r.LogBytes + r.SnapBytes), LastSeen: now,
		EtcdAddr: n.Addrs["etcd"], Etcd: EtcdOf(s),
	}
}

// EtcdOf returns the figures about etcd's API in the status of a store, or nil if it has none.
func EtcdOf(s *kv.Status) *cluster.Etcd {
	e := s.Etcd
	if e == nil {
		return nil
	}
	return &cluster.Etcd{
		Revision: e.Revision, Keys: e.Keys, Leases: e.Leases, Bytes: e.Bytes, HistoryBytes: e.HistoryBytes, QuotaBytes: e.Quota,
		Watches: e.Watches, Clients: e.Clients,
	}
}

func counterOf(now time.Time, n Announcement, s *counter.Status) cluster.Counter {
	return cluster.Counter{
		Name: n.Name, Addr: n.Addrs["counter"], Alive: true, Visits: s.Visits, Batches: s.Batches,
		Errors: s.Errors, Draining: s.Draining, LastSeen: now,
	}
}

// proxyOf converts the status of a proxy. Its totals are the sums over its backends, plus the
// responses with which the proxy itself refused requests.
func proxyOf(now time.Time, n Announcement, s *proxy.Status, backends []cluster.Backend) cluster.Proxy {
	p := cluster.Proxy{
		Name: n.Name, Addr: n.Addrs["proxy"], Alive: true, Connections: int(s.Connections), MaxConn: int(s.MaxConnections),
		Queue: s.Queue, Latency: latencyOf(s.Latency), LastSeen: now, Backends: backends,
	}
	for class, count := range s.Refused {
		addCode(&p.Codes, class, uint64(count))
	}
	if s.TLS != nil {
		for _, c := range s.TLS.Certificates {
			if len(c.Names) > 0 {
				p.Ending = append(p.Ending, cluster.Certificate{Name: c.Names[0], Ends: c.Ends})
			}
		}
	}
	for i := range backends {
		b := &backends[i]
		for i, count := range b.Codes {
			p.Codes[i] += count
		}
		p.Retries += b.Retries
		p.Redispatch += b.Redispatch
		p.BytesIn += b.BytesIn
		p.BytesOut += b.BytesOut
	}
	for _, count := range p.Codes {
		p.Requests += count
	}
	p.Errors = p.Codes[4] // 5xx
	return p
}

func backendsOf(s *proxy.Status) []cluster.Backend {
	var all []cluster.Backend
	if len(s.Backends) > 0 {
		all = make([]cluster.Backend, len(s.Backends))
	}
	for i := range s.Backends {
		b := &s.Backends[i]
		all[i] = backendOf(b)
		if len(s.Services) > 1 {
			all[i].Name = b.Service + ServiceSeparator + b.Name
		}
	}
	return all
}

func backendOf(b *proxy.BackendStatus) cluster.Backend {
	out := cluster.Backend{
		Name: b.Name, Addr: b.Addr, State: b.State, Weight: b.Weight, Check: b.Check, ChecksFail: uint64(b.ChecksFailed),
		LastChange: b.LastChange, DowntimeSec: b.Downtime, Current: int(b.Current), Max: int(b.Max), Limit: b.Limit,
		Requests: uint64(b.Requests), Retries: uint64(b.Retries), Redispatch: uint64(b.Redispatches),
		BytesIn: uint64(b.BytesIn), BytesOut: uint64(b.BytesOut), ConnErrors: uint64(b.Errors["connect"]),
		RespErrors: uint64(b.Errors["died"] + b.Errors["timeout"] + b.Errors["invalid"] + b.Errors["truncated"]),
		Latency:    latencyOf(b.Latency),
	}
	if out.State == "NEW" && out.ChecksFail >= maxInitialCheckFailures {
		out.State = "DOWN"
	}
	for class, count := range b.Responses {
		addCode(&out.Codes, class, uint64(count))
	}
	return out
}

// maxInitialCheckFailures is the number of failed checks after which a backend that has never
// passed a check counts as down. Older proxies leave such a backend in the state NEW.
const maxInitialCheckFailures = 5

// ServiceSeparator joins the names of a service and a backend. If a proxy has several services, the
// service is part of the backend's name, which keeps the names unique.
const ServiceSeparator = "/"

// latencyOf converts the distribution. The monitor computes the percentiles of each second.
func latencyOf(l proxy.Latency) cluster.Latency {
	return cluster.Latency{Bounds: l.Bounds, Counts: l.Counts}
}

// addCode adds n to a class of status codes, such as "2xx".
func addCode(codes *cluster.Codes, class string, n uint64) {
	if len(class) == 3 && class[0] >= '1' && class[0] <= '5' {
		codes[class[0]-'1'] += n
	}
}
