//go:build e2e

package node

import (
	"runtime/metrics"
	"testing"
	"time"
)

// A usageMeter reports the CPU time of the process since its previous reading, and the mean
// duration of the syncs of the Raft log. The test fakes three syncs of a millisecond each, and
// spins for 5 ms of CPU time.
func TestUsage(t *testing.T) {
	var syncCount int64
	m := usageMeter{syncs: func() (int64, time.Duration) { return syncCount, time.Duration(syncCount) * time.Millisecond }, latencies: []metrics.Sample{{Name: "/sched/latencies:seconds"}}}
	m.read()
	syncCount = 3
	for began := cpuTime(); cpuTime()-began < 5*time.Millisecond; {
	}
	u := m.read()
	if u.ran < 5*time.Millisecond || u.interval <= 0 || u.sync != time.Millisecond {
		t.Errorf("%+v", u)
	}
	if m.latencies[0].Value.Kind() != metrics.KindFloat64Histogram {
		t.Error("the runtime does not report scheduling latencies")
	}
}
