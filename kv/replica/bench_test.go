package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// newBenchCluster is newCluster for three nodes in real time, on loopback sockets. The nodes cannot
// be restarted or isolated.
func newBenchCluster(b *testing.B, tune func(*Config)) *cluster {
	c := &cluster{t: b, dir: b.TempDir(), tune: tune}
	for _, name := range []string{"n1", "n2", "n3"} {
		ln := testkit.Listen(b)
		c.nodes = append(c.nodes, &node{c: c, name: name, addr: ln.Addr().String(), cfg: func(cfg *Config) { cfg.Listener = ln }})
	}
	b.Cleanup(c.stopAll)
	return c
}

// BenchmarkDo measures INCR and GET on three nodes of this process, each with its own
// log on disk and real fsync.
func BenchmarkDo(b *testing.B) {
	for _, store := range []string{"wal", "bolt"} {
		c := newBenchCluster(b, func(cfg *Config) { cfg.LogStore = store })
		leader := c.form()
		follower := c.others(leader)[0]
		for _, bench := range []struct {
			name     string
			at       *node // receives the commands
			clients  int
			pipeline int // commands per call of Do
			words    []string
		}{
			{"incr", leader, 1, 1, []string{"INCR", "k"}},
			{"incr", leader, 50, 1, []string{"INCR", "k"}},
			{"incr", leader, 200, 1, []string{"INCR", "k"}},
			{"incr", leader, 50, 16, []string{"INCR", "k"}},
			{"incr-follower", follower, 1, 1, []string{"INCR", "k"}},
			{"incr-follower", follower, 50, 1, []string{"INCR", "k"}},
			{"incr-follower", follower, 200, 1, []string{"INCR", "k"}},
			{"incr-follower", follower, 50, 16, []string{"INCR", "k"}},
			{"get", leader, 1, 1, []string{"GET", "k"}},
			{"get", leader, 50, 1, []string{"GET", "k"}},
			{"get", leader, 50, 16, []string{"GET", "k"}},
			{"get-follower", follower, 50, 1, []string{"GET", "k"}},
		} {
			b.Run(fmt.Sprintf("%s/%s/clients=%d/pipeline=%d", store, bench.name, bench.clients, bench.pipeline), func(b *testing.B) {
				cmds := make([]engine.Command, bench.pipeline)
				for i := range cmds {
					cmds[i] = command(bench.words...)
				}
				var left atomic.Int64
				left.Store(int64(b.N))
				var wg sync.WaitGroup
				b.ReportAllocs()
				b.ResetTimer()
				for range bench.clients {
					wg.Go(func() {
						var out engine.Replies
						// The clients share b.N commands. Each takes one pipeline at a time while
						// any commands are left.
						for left.Add(-int64(bench.pipeline)) > -int64(bench.pipeline) {
							out.Reset()
							if err := bench.at.replica().Do(context.Background(), cmds, &out); err != nil {
								b.Error(err)
								return
							}
						}
					})
				}
				wg.Wait()
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "op/s")
			})
		}
		c.stopAll()
	}
}

// BenchmarkFollowerLag measures how late an idle follower applies a write, for several values of
// Config.CommitTimeout.
func BenchmarkFollowerLag(b *testing.B) {
	for _, timeout := range []time.Duration{5, 10, 20, 50} {
		c := newBenchCluster(b, func(cfg *Config) { cfg.CommitTimeout = timeout * time.Millisecond })
		leader := c.form()
		follower := c.others(leader)[0].replica()
		b.Run(fmt.Sprintf("commit-timeout=%dms", timeout), func(b *testing.B) {
			var sum time.Duration
			for range b.N {
				leader.mustDo("INCR", "k")
				index, _ := leader.replica().fsm.Applied()
				at := time.Now()
				if err := follower.fsm.Wait(context.Background(), index, 0); err != nil {
					b.Fatal(err)
				}
				sum += time.Since(at)
			}
			b.ReportMetric(float64(sum.Microseconds())/float64(b.N), "lag-us")
		})
		c.stopAll()
	}
}
