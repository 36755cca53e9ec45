package cluster

import (
	"strings"
	"testing"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/series"
)

// Keys and leases come from the store that has applied most, and the watches of the live stores add up.
func TestRecordEtcd(t *testing.T) {
	old := State{Time: t0}
	now := State{Time: t0.Add(time.Second), Stores: []Store{
		{Name: "behind", Alive: true, Applied: 5, Etcd: &Etcd{Keys: 30, Leases: 9, Bytes: 900, QuotaBytes: 1000, Watches: 1, Clients: 1}},
		{Name: "current", Alive: true, Applied: 7, Etcd: &Etcd{Keys: 20, Leases: 3, Bytes: 850, QuotaBytes: 1000, Watches: 4, Clients: 2}},
		{Name: "dead", Applied: 9, Etcd: &Etcd{Keys: 99, Watches: 99, Clients: 99}},
		{Name: "off", Alive: true, Applied: 9},
	}}
	expect(t, recorded(t, func(r *series.Recorder) { Record(r, &old, &now) }), map[string]float64{
		"etcd.keys": 20, "etcd.leases": 3, "etcd.watches": 5, "etcd.clients": 3, "etcd.bytes": 850, "etcd.quota_share": 85,
	})

	now.Stores = now.Stores[3:]
	for _, name := range recorded(t, func(r *series.Recorder) { Record(r, &old, &now) }).Names() {
		if strings.HasPrefix(name, "etcd.") {
			t.Errorf("%s is recorded while the API is off", name)
		}
	}
}

func TestEtcdQuotaProblem(t *testing.T) {
	state := State{Time: t0, Leader: "s1", Stores: []Store{{Name: "s1", Alive: true, Voter: true}}}
	alerts := []Alert{{Alert: alert.Alert{Rule: "etcd_quota", Severity: alert.Crit, Cluster: true}}}
	problems := Problems(&state, alerts, VerdictOf(state, Responses{}))
	if len(problems) != 1 || !strings.HasPrefix(problems[0].Works, "Puts and new leases") || !strings.Contains(problems[0].Do, "--etcd-quota") {
		t.Errorf("problems: %+v", problems)
	}
}
