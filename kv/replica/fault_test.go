package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// load sends INCR from many clients until it is stopped, and records the results.
type load struct {
	mu         sync.Mutex
	results    []int64 // the replies to acknowledged commands
	uncertain  int     // commands that failed with ErrUncertain
	notApplied int     // commands that failed with any other error
	ackTimes   []time.Time

	stop atomic.Bool
	wg   sync.WaitGroup
}

// loadPause is the time between two commands of a client.
const loadPause = 10 * time.Millisecond

// startLoad starts the given number of clients, spread over all nodes.
func startLoad(c *cluster, clients int) *load {
	l := &load{}
	c.t.Cleanup(l.halt)
	for i := range clients {
		nd := c.nodes[i%len(c.nodes)]
		l.wg.Go(func() {
			for !l.stop.Load() {
				l.sendOne(nd)
				time.Sleep(loadPause)
			}
		})
	}
	return l
}

func (l *load) sendOne(nd *node) {
	reply, err := nd.do("INCR", "counter")
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		n, err := strconv.ParseInt(strings.TrimPrefix(reply, ":"), 10, 64)
		if err != nil {
			nd.c.t.Errorf("INCR on %s returned %q", nd.name, reply)
		}
		l.results = append(l.results, n)
		l.ackTimes = append(l.ackTimes, time.Now())
	case errors.Is(err, ErrUncertain):
		l.uncertain++
	default:
		l.notApplied++
	}
}

// halt stops the clients and waits for their last commands.
func (l *load) halt() {
	l.stop.Store(true)
	l.wg.Wait()
}

// stopAndVerify stops the clients and reads the counter on nd. No number may have been returned
// twice, and the counter must include every acknowledged INCR and at most the uncertain ones in
// addition.
func (l *load) stopAndVerify(t *testing.T, nd *node) {
	t.Helper()
	l.halt()
	final := nd.readCounter()
	l.mu.Lock()
	defer l.mu.Unlock()
	slices.Sort(l.results)
	for i := 1; i < len(l.results); i++ {
		if l.results[i] == l.results[i-1] {
			t.Errorf("number %d was returned twice", l.results[i])
		}
	}
	acked := int64(len(l.results))
	if final < acked || final > acked+int64(l.uncertain) {
		t.Errorf("counter is %d after %d acknowledged and %d uncertain", final, acked, l.uncertain)
	}
	t.Logf("acknowledged %d, uncertain %d, definite errors %d, counter %d", acked, l.uncertain, l.notApplied, final)
}

// count returns the number of acknowledged commands.
func (l *load) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.results)
}

// gapAfter returns the time from at to the next acknowledgement.
func (l *load) gapAfter(at time.Time) (time.Duration, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.ackTimes {
		if a.After(at) {
			return a.Sub(at), true
		}
	}
	return 0, false
}

func (nd *node) readCounter() int64 {
	c := nd.c
	c.t.Helper()
	reply := nd.mustDo("GET", "counter")
	_, digits, _ := strings.Cut(reply, "\r\n")
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		c.t.Fatalf("counter: %q", reply)
	}
	return n
}

// faults holds, by name, the faults that may hit a cluster under load. They run in fake time.
var faults = map[string]func(c *cluster, leader *node){
	"kill": func(_ *cluster, leader *node) {
		leader.kill()
		leader.start()
	},
	"isolate": func(c *cluster, leader *node) {
		leader.isolate()
		time.Sleep(600 * time.Millisecond)
		leader.heal()
	},
	"isolate a follower": func(c *cluster, leader *node) {
		f := c.others(leader)[0]
		f.isolate()
		time.Sleep(400 * time.Millisecond)
		f.heal()
	},
	"cut connections": func(c *cluster, leader *node) { leader.resetConnections() },
	"graceful stop": func(c *cluster, leader *node) {
		leader.stop()
		leader.start()
	},
	"transfer": func(c *cluster, leader *node) {
		to := c.others(leader)[0]
		if err := to.replica().Transfer(context.Background(), to.name); err != nil {
			c.t.Error(err)
		}
	},
}

func TestNoAcknowledgedWriteIsLostOrAppliedTwice(t *testing.T) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				c.form()
				c.awaitReady()
				l := startLoad(c, 12)
				for range testkit.Cases(2, 20) {
					before := l.count()
					testkit.Eventually(t, "progress", func() bool { return l.count() > before+20 })
					fault(c, c.leader())
				}
				c.leader()
				before := l.count()
				testkit.Eventually(t, "progress after the last fault", func() bool { return l.count() > before+20 })
				l.stopAndVerify(t, c.nodes[0])
				c.awaitSameData()
			})
		})
	}
}

// No acknowledged write is lost when all nodes are killed at once.
func TestRestartOfAllKeepsEverything(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"wal", "bolt"} {
		t.Run(kind, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c := newClusterOnDisk(t, 3, func(cfg *Config) { cfg.LogStore = kind })
				c.form()
				l := startLoad(c, 6)
				testkit.Eventually(t, "some writes", func() bool { return l.count() > 30 })
				var wg sync.WaitGroup
				for _, nd := range c.nodes {
					wg.Go(nd.kill)
				}
				wg.Wait()
				for _, nd := range c.nodes {
					nd.start()
				}
				c.leader()
				l.stopAndVerify(t, c.nodes[0])
			})
		})
	}
}

// A node that has missed entries which are no longer in the log catches up from a snapshot, and has
// the right data after a failover.
func TestSnapshotRestoreAndFailover(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		// The write-ahead log keeps entries that a snapshot covers as long as their segment
		// is in use; bbolt deletes them.
		c := newClusterOnDisk(t, 3, func(cfg *Config) { cfg.LogStore = "bolt" })
		leader := c.form()
		for i := range 20 {
			leader.mustDo("SET", fmt.Sprintf("k%d", i), strings.Repeat("v", 100))
		}
		leader.mustDo("INCR", "counter")
		away := c.others(leader)[0]
		away.kill()
		// A snapshot replaces the entries that the node misses.
		for i := range 2 * recentEntries {
			leader.mustDo("SET", "filler", strconv.Itoa(i))
		}
		for _, nd := range c.nodes {
			if r := nd.replica(); r != nil {
				if err := r.takeSnapshot(1 /* trailing entries */); err != nil {
					t.Fatal(err)
				}
			}
		}
		away.start()
		testkit.Eventually(t, "the snapshot on the node that was away", func() bool {
			var out engine.Replies
			err := away.replica().ReadLocal([]engine.Command{command("GET", "counter")}, &out)
			return err == nil && string(out.Buf) == "$1\r\n1\r\n"
		})
		c.awaitSameData()
		leader.kill()
		testkit.Eventually(t, "a new leader", func() bool { return away.replica().IsLeader() || c.others(leader)[1].replica().IsLeader() })
		if got := away.mustDo("INCR", "counter"); got != ":2" {
			t.Fatalf("after failover: %q", got)
		}
		leader.start()
		c.leader()
		c.awaitSameData()
		if s := away.replica().Status(); s.SnapIndex == 0 || len(s.Members) != 3 {
			t.Fatalf("status after a snapshot: %+v", s)
		}
	})
}

// The median pause in writes after kill -9 of the leader is at most 500 ms. Acknowledgements in the
// first 20 ms do not count, because they may have been on their way already.
func TestFailoverIsFast(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.form()
		l := startLoad(c, 6)
		var gaps []time.Duration
		for range 5 {
			before := l.count()
			testkit.Eventually(t, "progress", func() bool { return l.count() > before+20 })
			leader := c.leader()
			at := time.Now()
			leader.kill()
			testkit.Eventually(t, "an acknowledgement", func() bool { _, ok := l.gapAfter(at.Add(20 * time.Millisecond)); return ok })
			gap, _ := l.gapAfter(at.Add(20 * time.Millisecond))
			gaps = append(gaps, gap+20*time.Millisecond)
			leader.start()
			c.leader()
		}
		l.stopAndVerify(t, c.nodes[0])
		slices.Sort(gaps)
		t.Logf("kill of the leader to the next acknowledgement: %v", gaps)
		if gaps[len(gaps)/2] > 500*time.Millisecond {
			t.Errorf("median gap %v", gaps[len(gaps)/2])
		}
	})
}
