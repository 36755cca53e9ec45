package monitor

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/demo"
)

// largeCluster returns the demo cluster with n nodes, each with a proxy that has all n backends.
func largeCluster(c *demo.Cluster, n int) cluster.State {
	s := c.AdvanceTo(time.Now())
	node, p := s.Nodes[0], s.Proxies[0]
	s.Nodes, s.Proxies = nil, nil
	b := p.Backends[0]
	p.Backends = nil
	for i := range n {
		b.Name = fmt.Sprintf("h%03d", i)
		p.Backends = append(p.Backends, b)
	}
	for i := range n {
		node.Name = fmt.Sprintf("h%03d", i)
		p.Name = node.Name
		s.Nodes, s.Proxies = append(s.Nodes, node), append(s.Proxies, p)
	}
	return s
}

// Although a large cluster is polled less often, its series have a value for every second, and a
// change of leader counts only once.
func TestLargeClusterIsPolledLessOften(t *testing.T) {
	proc, sys := fakeHost(t, "" /* loadavg */)
	testkit.Simulate(t, func(t *testing.T) {
		var mu sync.Mutex // the monitor polls on its own goroutine
		polls := 0
		c := demo.New(time.Now())
		r := startMonitor(t, proc, sys, func(cfg *Config) {
			cfg.Rules = []alert.Rule{}
			cfg.Cluster = func(context.Context) (cluster.State, error) {
				mu.Lock()
				defer mu.Unlock()
				polls++
				return largeCluster(c, 100), nil
			}
		})
		advance(20 * time.Second)
		mu.Lock()
		polls = 0
		from := time.Now().Unix()
		c.SetLeader("h3")
		mu.Unlock()
		advance(60 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		// A hundred nodes are polled every maxPollInterval, which is five seconds.
		if polls < 11 || polls > 13 {
			t.Errorf("%d polls in a minute, want about 12", polls)
		}
		if v := r.history.Stat("nodes.alive", from, from+59); v.N != 60 || v.Min != 100 {
			t.Errorf("nodes: %+v", v)
		}
		if v := r.history.Stat("raft.leader_changes", from, from+59); v.Sum != 1 {
			t.Errorf("changes of the leader: %+v", v)
		}
	})
}

// BenchmarkPoll measures the cost of processing one poll, excluding the network.
func BenchmarkPoll(b *testing.B) {
	for _, n := range []int{10, 100} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			m := newMonitor(b, Config{Rules: []alert.Rule{}})
			c := demo.New(time.Now())
			now := time.Now()
			for b.Loop() {
				now = now.Add(time.Second)
				s := largeCluster(c, n)
				s.Time = now
				m.updateCluster(s, nil, now)
				m.previousSample.Time = now
				m.record(now)
			}
		})
	}
}
