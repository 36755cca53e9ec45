package cli

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"

	"pingd/monitor/cluster"
	"pingd/monitor/clusterstatus"
)

// maxProcessStatus limits the bytes that are read of a process's /status.
const maxProcessStatus = 64 << 20

// fetchEtcdTotal combines the figures of the members that serve etcd's API. Only a node itself knows
// its watches, so it asks each admin listener. It returns nil if none responds.
func (e *env) fetchEtcdTotal(ctx context.Context, members []memberStatus) *cluster.Etcd {
	client, scheme, closeConns, err := e.newAdminClient()
	if err != nil {
		return nil
	}
	defer closeConns()
	ctx, cancel := context.WithTimeout(ctx, verdictTimeout)
	defer cancel()
	stores := make([]cluster.Store, len(members))
	var requests sync.WaitGroup
	for i, m := range members {
		if m.Etcd != "" && m.Admin != "" && m.Alive {
			requests.Go(func() { stores[i] = fetchStore(ctx, client, scheme+m.Admin+"/status") })
		}
	}
	requests.Wait()
	return cluster.TotalEtcd(stores)
}

// fetchStore returns the etcd figures in the status at url, or a store that is not alive.
func fetchStore(ctx context.Context, client *http.Client, url string) cluster.Store {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return cluster.Store{}
	}
	resp, err := client.Do(req)
	if err != nil {
		return cluster.Store{}
	}
	defer resp.Body.Close()
	var status clusterstatus.ProcessStatus
	if json.NewDecoder(io.LimitReader(resp.Body, maxProcessStatus)).Decode(&status) != nil || status.Roles.Store == nil {
		return cluster.Store{}
	}
	store := status.Roles.Store
	return cluster.Store{Alive: true, Applied: store.Raft.Applied, Etcd: clusterstatus.EtcdOf(store)}
}
