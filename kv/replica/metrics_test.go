package replica

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

// Sync durations are counted in the right buckets: two up to 0.1 ms (bucket 0), one up to 3.2 ms
// (bucket 5), and one beyond the last bound.
func TestSyncTimes(t *testing.T) {
	m, err := newMetrics(nil, func() Status { return Status{} })
	if err != nil {
		t.Fatal(err)
	}
	if mean, longest := m.syncStats(); mean != 0 || longest != 0 {
		t.Errorf("before the first sync: %v, %v", mean, longest)
	}
	for _, d := range []time.Duration{50 * time.Microsecond, 100 * time.Microsecond, 3 * time.Millisecond, time.Minute} {
		m.observeSync(d)
	}
	got := m.syncTimes()
	if len(got.Counts) != len(got.Bounds)+1 {
		t.Fatalf("%d counts for %d bounds, want one more", len(got.Counts), len(got.Bounds))
	}
	if got.Counts[0] != 2 || got.Counts[5] != 1 || got.Counts[len(got.Bounds)] != 1 {
		t.Errorf("counts %v: a bucket must include its upper bound", got.Counts)
	}
	if _, longest := m.syncStats(); longest != 60 {
		t.Errorf("longest sync = %v s, want 60", longest)
	}
}

// The metrics are exported from a node's status, and can be registered only once.
func TestMetrics(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	m, err := newMetrics(registry, func() Status {
		return Status{Name: "a", State: "leader", Leader: "a", Members: []Member{{Name: "a"}, {Name: "b", Alive: true, LagEntries: 7}}}
	})
	if err != nil {
		t.Fatal(err)
	}
	m.leaderChanged(0)
	m.leaderChanged(300 * time.Millisecond)
	if m.gap() != 0.3 {
		t.Errorf("gap = %v, want 0.3", m.gap())
	}
	if n, err := testutil.GatherAndCount(registry, "pingd_raft_peer_lag_entries", "pingd_raft_leader_gap_seconds", "pingd_raft_fsync_duration_seconds"); err != nil || n != 3 {
		t.Errorf("%d metrics, %v", n, err)
	}
	if _, err := newMetrics(registry, nil); err == nil {
		t.Error("the metrics could be registered twice")
	}
	m.unregister()
	if problems, err := testutil.GatherAndLint(registry); err != nil || len(problems) > 0 {
		t.Errorf("%v, %v", problems, err)
	}
}
