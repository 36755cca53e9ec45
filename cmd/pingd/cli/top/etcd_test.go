package top

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pingd/monitor/cluster"
)

func TestEtcdTableAppearsOnlyWithTheAPI(t *testing.T) {
	s := &Snapshot{Cluster: cluster.State{Stores: []cluster.Store{{Name: "s1", Alive: true}}}}
	overview := func() string {
		return strings.Join(strings.Fields(fmt.Sprint(Lines(s, 120, "", time.Unix(0, 0)))), " ")
	}
	if text := overview(); strings.Contains(text, "ETCD") {
		t.Errorf("without etcd's API:\n%s", text)
	}
	s.Cluster.Stores[0].Etcd = &cluster.Etcd{Revision: 42, Keys: 7, Leases: 3, Watches: 5, Clients: 2, Bytes: 1 << 20, QuotaBytes: 2 << 30}
	if text := overview(); !strings.Contains(text, "s1 42 7 3 5 2 1 MiB 2 GiB") {
		t.Errorf("with etcd's API:\n%s", text)
	}
}
