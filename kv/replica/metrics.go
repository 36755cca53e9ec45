package replica

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"pingd/kv/replica/consistency"
)

// metrics holds the pingd_raft_* metrics of a node. It is safe for concurrent use.
type metrics struct {
	registry prometheus.Registerer // may be nil
	status   func() Status
	fsync    prometheus.Histogram

	leaderChanges atomic.Uint64
	failovers     atomic.Uint64
	leaderGap     atomic.Int64 // nanoseconds
	// The histogram of durable writes, for Status. It duplicates fsync, which cannot be read back.
	buckets  [len(syncBounds) + 1]atomic.Uint64
	count    atomic.Int64
	sum, max atomic.Int64 // nanoseconds
}

// syncBounds are the upper bounds of the histogram of durable writes, in seconds.
var syncBounds = [...]float64{
	0.0001, 0.0002, 0.0004, 0.0008, 0.0016, 0.0032, 0.0064, 0.0128, 0.0256, 0.0512, 0.1024, 0.2048, 0.4096, 0.8192, 1.6384, 3.2768,
}

var (
	stateDesc         = desc("state", "1 for the state that Raft is in.", "state")
	leaderDesc        = desc("has_leader", "Whether this node knows a leader.")
	changesDesc       = desc("leader_changes_total", "Leaders seen since the start.")
	failoversDesc     = desc("failovers_total", "Elections that this node has won since the start, not counting leadership transfers.")
	termDesc          = desc("term", "Raft's current term.")
	commitDesc        = desc("commit_index", "Last log index known to be committed.")
	appliedDesc       = desc("applied_index", "Last log index applied to the store.")
	contactDesc       = desc("last_contact_seconds", "Time since a follower heard from its leader.")
	lagDesc           = desc("peer_lag_entries", "Entries that a peer has not applied.", "peer")
	aliveDesc         = desc("peer_alive", "Whether a peer responds.", "peer")
	votersDesc        = desc("voters", "Members that vote.")
	gapDesc           = desc("leader_gap_seconds", "How long this node had no leader before the current one.")
	timeoutDesc       = desc("election_timeout_seconds", "How long a leader may be silent now; longer than configured while the machine is busy.")
	logDesc           = desc("log_bytes", "Log bytes since the last snapshot.")
	snapshotSizeDesc  = desc("snapshot_size_bytes", "Size of the last snapshot.")
	freeDesc          = desc("disk_free_bytes", "Free space on the disk of the data; -1 if unknown.")
	refusesDesc       = desc("refuses_writes", "Whether this node, as leader, refuses writes because memory or disk is full.")
	hangsDesc         = desc("disk_hangs", "Whether a write to the log is hanging.")
	stuckDesc         = desc("apply_stuck_seconds", "How long this node has been applying one log entry; 0 below 10 seconds.")
	snapshotIndexDesc = desc("snapshot_index", "Log index of the last snapshot.")
	consistencyDesc   = desc("consistency", "1 for what the last comparison found about this node's data.", "state")
	verifiedDesc      = desc("verified_timestamp_seconds", "When this node's data last equaled the majority's; 0: not since the start.")
	rebuiltDesc       = desc("rebuilt_timestamp_seconds", "When this node last set diverged data aside to rebuild itself; 0: never.")
	raftStates        = []raft.RaftState{raft.Follower, raft.Candidate, raft.Leader, raft.Shutdown}
	descs             = []*prometheus.Desc{
		stateDesc, leaderDesc, changesDesc, failoversDesc, termDesc, commitDesc, appliedDesc, contactDesc,
		lagDesc, aliveDesc, votersDesc, gapDesc, timeoutDesc, logDesc, snapshotSizeDesc, snapshotIndexDesc, freeDesc, refusesDesc, hangsDesc,
		stuckDesc, consistencyDesc, verifiedDesc, rebuiltDesc,
	}
)

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("pingd_raft_"+name, help, labels, nil)
}

// newMetrics returns metrics that are read from status, and registers them.
func newMetrics(registry prometheus.Registerer, status func() Status) (*metrics, error) {
	m := &metrics{registry: registry, status: status, fsync: prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "pingd_raft_fsync_duration_seconds", Help: "Durable writes to the log, term and vote.",
		Buckets: syncBounds[:],
	})}
	if registry == nil {
		return m, nil
	}
	if err := registry.Register(m); err != nil {
		return nil, fmt.Errorf("register metrics: %w", err)
	}
	return m, nil
}

// observeSync records the duration of a durable write.
func (m *metrics) observeSync(d time.Duration) {
	m.fsync.Observe(d.Seconds())
	i, _ := slices.BinarySearch(syncBounds[:], d.Seconds())
	m.buckets[i].Add(1)
	m.count.Add(1)
	m.sum.Add(int64(d))
	for {
		longest := m.max.Load()
		if int64(d) <= longest || m.max.CompareAndSwap(longest, int64(d)) {
			return
		}
	}
}

// leaderChanged counts a change of leader, and records the time without a leader.
func (m *metrics) leaderChanged(gap time.Duration) {
	m.leaderChanges.Add(1)
	m.leaderGap.Store(int64(gap))
}

// gap returns the time without a leader before the current one, in seconds.
func (m *metrics) gap() float64 { return time.Duration(m.leaderGap.Load()).Seconds() }

// syncTimes returns the distribution of durable writes since the start. The counts are not
// cumulative.
func (m *metrics) syncTimes() Times {
	t := Times{Bounds: syncBounds[:], Counts: make([]uint64, len(m.buckets))}
	for i := range m.buckets {
		t.Counts[i] = m.buckets[i].Load()
	}
	return t
}

// unregister removes the metrics from the registry.
func (m *metrics) unregister() {
	if m.registry != nil {
		m.registry.Unregister(m)
	}
}

// syncStats returns the mean and the longest duration of durable writes in seconds.
func (m *metrics) syncStats() (mean, longest float64) {
	if n := m.count.Load(); n > 0 {
		mean = time.Duration(m.sum.Load() / n).Seconds()
	}
	return mean, time.Duration(m.max.Load()).Seconds()
}

// Syncs returns the number of durable writes since the start, and their total duration.
func (r *Replica) Syncs() (n int64, took time.Duration) {
	return r.metrics.count.Load(), time.Duration(r.metrics.sum.Load())
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range descs {
		ch <- d
	}
	m.fsync.Describe(ch)
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(ch chan<- prometheus.Metric) {
	s := m.status()
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	for _, st := range raftStates {
		name := stateName(st.String())
		gauge(stateDesc, boolValue(name == s.State), name)
	}
	gauge(leaderDesc, boolValue(s.Leader != ""))
	ch <- prometheus.MustNewConstMetric(changesDesc, prometheus.CounterValue, float64(m.leaderChanges.Load()))
	ch <- prometheus.MustNewConstMetric(failoversDesc, prometheus.CounterValue, float64(m.failovers.Load()))
	gauge(termDesc, float64(s.Term))
	gauge(commitDesc, float64(s.Commit))
	gauge(appliedDesc, float64(s.Applied))
	gauge(contactDesc, s.LastHeard)
	gauge(votersDesc, float64(s.Voters))
	gauge(gapDesc, m.gap())
	gauge(timeoutDesc, s.Timeout)
	gauge(logDesc, float64(s.LogBytes))
	gauge(snapshotSizeDesc, float64(s.SnapBytes))
	gauge(snapshotIndexDesc, float64(s.SnapIndex))
	gauge(freeDesc, float64(s.DiskFree))
	gauge(refusesDesc, boolValue(s.Refuses != ""))
	gauge(hangsDesc, boolValue(s.DiskHangs))
	stuck := 0.0
	if s.Stuck != nil {
		stuck = s.Stuck.Seconds
	}
	gauge(stuckDesc, stuck)
	for _, state := range consistency.States {
		gauge(consistencyDesc, boolValue(state == s.Consistency.State), string(state))
	}
	gauge(verifiedDesc, unixSeconds(s.Consistency.VerifiedAt))
	gauge(rebuiltDesc, unixSeconds(s.Consistency.RebuiltAt))
	for _, p := range s.Members {
		if p.Name != s.Name {
			gauge(lagDesc, float64(p.LagEntries), p.Name)
			gauge(aliveDesc, boolValue(p.Alive), p.Name)
		}
	}
	m.fsync.Collect(ch)
}

func unixSeconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.Unix())
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
