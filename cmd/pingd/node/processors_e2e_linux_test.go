//go:build e2e

package node

import (
	"runtime/metrics"
	"testing"
	"time"
)

// The meter measures the process's CPU time and the syncs of its log.
func TestUsage(t *testing.T) {
	var n int64
	m := usageMeter{syncs: func() (int64, time.Duration) { return n, time.Duration(n) * time.Millisecond }, latencies: []metrics.Sample{{Name: "/sched/latencies:seconds"}}}
	m.read()
	n = 3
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
