package cluster

import (
	"fmt"

	"pingd/monitor/series"
)

// Etcd describes etcd's API on one store, or on all stores together.
type Etcd struct {
	// The keyspace is replicated, so these fields are the same on all stores that are up to date.
	Revision     int64 `json:"revision"`
	Keys         int64 `json:"keys"`
	Leases       int64 `json:"leases"`
	Bytes        int64 `json:"bytes"` // current keys, values and leases, which count toward QuotaBytes
	HistoryBytes int64 `json:"history_bytes"`
	QuotaBytes   int64 `json:"quota_bytes"`

	// Each store has its own watches and clients.
	Watches int `json:"watches"`
	Clients int `json:"clients"`
}

// TotalEtcd combines the live stores that serve etcd's API. It returns nil if there are none.
func TotalEtcd(stores []Store) *Etcd {
	var newest *Store
	var watches, clients int
	for i := range stores {
		s := &stores[i]
		if !s.Alive || s.Etcd == nil {
			continue
		}
		if newest == nil || s.Applied > newest.Applied {
			newest = s
		}
		watches += s.Etcd.Watches
		clients += s.Etcd.Clients
	}
	if newest == nil {
		return nil
	}
	total := *newest.Etcd
	total.Watches, total.Clients = watches, clients
	return &total
}

// QuotaShare returns how much of the quota is used, in percent.
func (e *Etcd) QuotaShare() float64 { return series.Percent(float64(e.Bytes), float64(e.QuotaBytes)) }

// Summary returns the main figures in one line.
func (e *Etcd) Summary() string {
	return fmt.Sprintf("keys %d, leases %d, watches %d, clients %d, revision %d, %.0f %% of the quota used",
		e.Keys, e.Leases, e.Watches, e.Clients, e.Revision, e.QuotaShare())
}

func recordEtcd(r *series.Recorder, now *State) {
	e := TotalEtcd(now.Stores)
	if e == nil {
		return
	}
	r.Put(float64(e.Keys), "etcd.keys")
	r.Put(float64(e.Leases), "etcd.leases")
	r.Put(float64(e.Watches), "etcd.watches")
	r.Put(float64(e.Clients), "etcd.clients")
	r.Put(float64(e.Bytes), "etcd.bytes")
	r.Put(float64(e.HistoryBytes), "etcd.history")
	r.Put(e.QuotaShare(), "etcd.quota_share")
}

// describeEtcdQuota replaces the general statement that writes continue, which is not true of etcd
// clients once the quota is used up.
func (p *Problem) describeEtcdQuota() {
	if p.ID != lostNodesID && p.Alerts[0].Rule == "etcd_quota" {
		p.Works = "Puts and new leases of etcd clients fail when they exceed the quota; reads and deletes continue"
	}
}
