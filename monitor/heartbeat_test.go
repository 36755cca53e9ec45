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
		m, c := newSampledMonitor(t, Config{Name: "h1"}, 2)
		now := time.Now()
		if !m.shouldSendHeartbeat(now) {
			t.Error("a host alone is not well")
		}
		other, _ := newSampledMonitor(t, Config{Name: "h1", Cluster: c.State}, 2)
		state := c.AdvanceTo(now)
		other.updateCluster(state, nil, now)
		if !other.shouldSendHeartbeat(now) {
			t.Errorf("%+v", other.state.Verdict(now))
		}
		if other.shouldSendHeartbeat(now.Add(time.Hour)) {
			t.Error("serves without news from the cluster")
		}
		state.Leader = ""
		other.updateCluster(state, nil, now)
		if other.shouldSendHeartbeat(now) {
			t.Error("serves without a leader")
		}
		state.Leader, state.Nodes = "h1", append([]cluster.Node{{Name: "a", Alive: true, Roles: []string{"monitor"}}}, state.Nodes...)
		other.updateCluster(state, nil, now)
		if other.shouldSendHeartbeat(now) {
			t.Error("two monitors call")
		}
	})
}
