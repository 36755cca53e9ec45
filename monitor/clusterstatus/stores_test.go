package clusterstatus

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/replica"
	"pingd/monitor/cluster"
)

// The cluster has three stores: h1 is the leader, h2 follows, and the leader cannot reach h3. In
// each case one more process claims to be a store. The monitor must still show exactly these three
// stores, and must warn that no further store may fail.
func TestOnlyMembersCountAsStores(t *testing.T) {
	members := []replica.Member{{Name: "h1", Voter: true, Alive: true}, {Name: "h2", Voter: true, Alive: true}, {Name: "h3", Voter: true}}
	member := func(name, state string) replica.Status {
		return replica.Status{Name: name, Cluster: "ours", State: state, Term: 2, Leader: "h1", Voter: true, Voters: 3, Members: members}
	}
	foreign := func(name string) replica.Status {
		return replica.Status{
			Name: name, Cluster: "other", State: "leader", Term: 9, Leader: name, Voter: true, Voters: 1,
			Members: []replica.Member{{Name: name, Voter: true, Alive: true}},
		}
	}
	for name, extra := range map[string]replica.Status{
		"a member at a second address":           member("h2", "follower"),
		"a removed store":                        member("h0", "follower"),
		"a store that has not joined":            {Name: "h4", State: replica.Forming},
		"an empty store with the lost name":      {Name: "h3", State: replica.Forming},
		"a store of another cluster":             foreign("x"),
		"another cluster with the lost name":     foreign("h3"),
		"a member that only the monitor reaches": member("h3", "follower"),
	} {
		var nodes []Announcement
		var statuses []*ProcessStatus
		for i, status := range []replica.Status{extra, member("h1", "leader"), member("h2", "follower")} {
			nodes, statuses = append(nodes, Announcement{Name: fmt.Sprint("process", i)}), append(statuses, storeStatus(status))
		}
		collected := merge(mergeTime, nodes, statuses, make([]error, 3))
		state := cluster.Merge(cluster.State{}, collected, mergeTime) // as in a monitor's first poll
		var stores []string
		for _, s := range state.Stores {
			stores = append(stores, s.Name)
		}
		if !slices.Equal(stores, []string{"h1", "h2", "h3"}) || state.Leader != "h1" || state.Quorum != 2 {
			t.Errorf("%s: stores %v, leader %s, quorum %d", name, stores, state.Leader, state.Quorum)
		}
		verdict := cluster.VerdictOf(state, cluster.Responses{})
		if verdict.Word != cluster.Degraded || !strings.HasPrefix(verdict.Headline, "h3 ") || !strings.Contains(verdict.Why, "writes stop if one more store fails") {
			t.Errorf("%s: verdict %+v", name, verdict)
		}
	}
}

// If a process announces the address of another process, it counts as dead, and the other process
// is counted once.
func TestAddressOfAnotherProcess(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		status := newStatus(time.Now())
		status.Name = "s1"
		first := startProcess(t, "s1", status, "" /* past */, "" /* secret */)
		state, err := newCollector(t, "" /* secret */, first, Announcement{Name: "s4", Admin: first.Admin}).State(t.Context())
		if err != nil || len(state.Stores) != 1 || len(state.Hosts) != 1 {
			t.Fatalf("stores %+v, hosts %+v, error %v", state.Stores, state.Hosts, err)
		}
		if n := state.Nodes[1]; n.Alive || !strings.Contains(n.Error, "check --advertise of s4") {
			t.Errorf("node %+v", n)
		}
	})
}

// The leader takes a second to notice that a member is lost. In the meantime, the verdict must not
// claim that another store may fail.
func TestLostStoreThatTheLeaderStillCounts(t *testing.T) {
	members := []replica.Member{{Name: "h1", Voter: true, Alive: true}, {Name: "h2", Voter: true, Alive: true}, {Name: "h3", Voter: true, Alive: true}}
	leader := storeStatus(replica.Status{Name: "h1", State: "leader", Leader: "h1", Voters: 3, Members: members})
	state := merge(mergeTime, []Announcement{{Name: "h1"}, {Name: "h3", Admin: "h3:19999"}}, []*ProcessStatus{leader, nil}, make([]error, 2))
	if verdict := cluster.VerdictOf(state, cluster.Responses{}); !strings.Contains(verdict.Why, "writes stop if one more store fails") {
		t.Errorf("verdict %+v", verdict)
	}
}
