package monitor

import (
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/monitor/cluster"
)

// Only the monitor that sends the cluster's notifications sends the heartbeat, and only while
// clients are being served.
func TestShouldSendHeartbeat(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		standalone, demoCluster := newSampledMonitor(t, Config{Name: "h1"}, 2 /* seconds */)
		now := time.Now()
		if !standalone.shouldSendHeartbeat(now) {
			t.Error("a monitor without a cluster sends no heartbeat")
		}
		clustered, _ := newSampledMonitor(t, Config{Name: "h1", Cluster: demoCluster.State}, 2 /* seconds */)
		state := demoCluster.AdvanceTo(now)
		clustered.updateCluster(state, nil /* err */, now)
		if !clustered.shouldSendHeartbeat(now) {
			t.Errorf("no heartbeat for a healthy cluster; verdict %+v", clustered.state.Verdict(now))
		}
		if clustered.shouldSendHeartbeat(now.Add(time.Hour)) {
			t.Error("heartbeat although the cluster's state is stale")
		}
		state.Leader = ""
		clustered.updateCluster(state, nil, now)
		if clustered.shouldSendHeartbeat(now) {
			t.Error("heartbeat although there is no leader")
		}
		state.Leader = "h1"
		state.Nodes = append([]cluster.Node{{Name: "a", Alive: true, Roles: []string{"monitor"}}}, state.Nodes...)
		clustered.updateCluster(state, nil, now)
		if clustered.shouldSendHeartbeat(now) {
			t.Error("heartbeat although another monitor's name sorts first")
		}
	})
}
