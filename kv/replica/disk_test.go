package replica

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica/logstore"
)

// disk is a faulty disk: writes to the log can hang or fail, and a test sets the free
// space.
type disk struct {
	raft.LogStore
	free atomic.Int64

	mu   sync.Mutex
	gate chan struct{} // writes wait until it is closed; nil: they do not wait
	err  error
}

func (d *disk) StoreLogs(entries []*raft.Log) error {
	d.mu.Lock()
	gate, err := d.gate, d.err
	d.mu.Unlock()
	if gate != nil {
		<-gate
	}
	if err != nil {
		return err
	}
	return d.LogStore.StoreLogs(entries)
}

// StoreLog is required by the interface, but Raft's cache calls only StoreLogs.
func (d *disk) StoreLog(e *raft.Log) error { return d.StoreLogs([]*raft.Log{e}) }

// hang makes writes block until thaw.
func (d *disk) hang() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gate == nil {
		d.gate = make(chan struct{})
	}
}

func (d *disk) thaw() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gate != nil {
		close(d.gate)
		d.gate = nil
	}
}

// fail makes writes return err; nil ends the failure.
func (d *disk) fail(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.err = err
}

// withDisks gives every node of c a faulty disk of its own, and returns the disks by node. With the
// default reserve, a disk counts as nearly full below 192 MiB of free space, and as full below 80
// MiB.
func withDisks(c *cluster) map[*node]*disk {
	disks := map[*node]*disk{}
	for _, nd := range c.nodes {
		d := &disk{}
		d.free.Store(healthyFreeBytes)
		disks[nd] = d
		nd.cfg = func(cfg *Config) {
			cfg.Storage = func(l hclog.Logger) (*logstore.Store, error) {
				s, err := c.openStore(cfg, l)
				if err != nil {
					return nil, err
				}
				d.LogStore, s.Logs.LogStore = s.Logs.LogStore, d
				s.Free = func() (int64, error) { return d.free.Load(), nil }
				return s, nil
			}
		}
		c.t.Cleanup(d.thaw) // before the nodes are stopped
	}
	return disks
}

// A leader whose disk hangs is replaced, keeps serving by forwarding, and becomes a follower when
// the disk responds again.
func TestLeaderWithHungDiskIsReplaced(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		// The default RouteWait covers DiskSlow and one election, but not a split vote.
		c := newCluster(t, 3, func(cfg *Config) { cfg.RouteWait = 10 * time.Second })
		disks := withDisks(c)
		old := c.form()
		c.awaitVoters(3)
		old.mustDo("SET", "k", "before")
		began := time.Now()
		disks[old].hang()
		// A command that a client sends to that node waits, and is then forwarded to the next
		// leader.
		if reply := old.mustDo("INCR", "n"); reply != ":1" {
			t.Errorf("INCR returned %q", reply)
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("no service for %v", took)
		}
		next := c.leaderOtherThan(old)
		if n := next.mustDo("GET", "n"); n != "$1\r\n1" {
			t.Fatalf("GET n = %q, want 1", n)
		}
		if got := old.mustDo("GET", "k"); got != "$6\r\nbefore" {
			t.Fatalf("GET k = %q, want before", got)
		}
		if s := old.replica().Status(); !s.DiskHangs || old.replica().IsLeader() {
			t.Errorf("DiskHangs = %v, IsLeader = %v; want true, false", s.DiskHangs, old.replica().IsLeader())
		}
		next.mustDo("SET", "k", "after")
		disks[old].thaw()
		testkit.Eventually(t, "the node to follow once its disk responds", func() bool {
			s := old.replica().Status()
			return !s.DiskHangs && s.Leader == next.name && s.Applied >= s.Commit
		})
		c.awaitSameData()
		if got := old.mustDo("GET", "k"); got != "$5\r\nafter" {
			t.Fatalf("GET k = %q, want after", got)
		}
	})
}

// A leader that is transferring its leadership because its disk is nearly full must still notice
// that the disk hangs. Raft does not respond in the meantime.
func TestLeaderWithHungAndFullDiskIsReplaced(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		disks := withDisks(c)
		old := c.form()
		c.awaitVoters(3)
		old.mustDo("SET", "k", "before")
		disks[old].hang()
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _ = old.do("INCR", "n") // waits, then may be applied by the next leader
		}()
		testkit.Eventually(t, "the write to hang", func() bool { return old.replica().store.WriteDuration() > 0 })
		disks[old].free.Store(150 << 20)
		next := c.leaderOtherThan(old)
		next.mustDo("SET", "k", "after")
		disks[old].thaw()
		<-done
	})
}

// A node exits with ErrStalled when a write hangs for longer than Config.DiskStall.
func TestStalledDiskStopsNode(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.DiskSlow, cfg.DiskStall = 300*time.Millisecond, time.Second })
		disks := withDisks(c)
		c.form()
		leader := c.awaitReady()
		disks[leader].hang()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		stalled := leader.replica()
		go func() { _ = stalled.Do(ctx, []engine.Command{command("SET", "k", "v")}, &engine.Replies{}) }()
		if err := leader.awaitExit(); !errors.Is(err, ErrStalled) {
			t.Fatalf("Run returned %v", err)
		}
		next := c.leaderOtherThan(leader)
		next.mustDo("SET", "k", "w")
		cancel()
		// A real process would have exited. Here Raft stops once the disk responds.
		disks[leader].thaw()
		if err := errors.Join(stalled.raftNode().Shutdown().Error(), stalled.store.Close()); err != nil {
			t.Error(err)
		}
		stalled.wg.Wait()
	})
}

// A leader exits after a write error. Clients keep incrementing a counter meanwhile (startLoad),
// and no acknowledged increment may be lost.
func TestFailedWriteEndsNodeAndLosesNothing(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, nil)
		disks := withDisks(c)
		leader := c.form()
		c.awaitVoters(3)
		l := startLoad(c, 6 /* clients */)
		testkit.Eventually(t, "progress", func() bool { return l.count() > 30 })
		broken := errors.New("input/output error")
		disks[leader].fail(broken)
		if err := leader.awaitExit(); !errors.Is(err, broken) {
			t.Errorf("Run returned %v", err)
		}
		c.leaderOtherThan(leader)
		before := l.count()
		testkit.Eventually(t, "progress of the others", func() bool { return l.count() > before+30 })
		disks[leader].fail(nil)
		leader.start()
		c.leader()
		l.stopAndVerify(t, c.nodes[0])
		c.awaitSameData()
	})
}

func TestLeaderWithFullDiskTransfersLeadership(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		disks := withDisks(c)
		old := c.form()
		c.awaitVoters(3)
		disks[old].free.Store(100 << 20)
		next := c.leaderOtherThan(old)
		old.mustDo("SET", "k", "v") // a majority has disk space
		testkit.Eventually(t, "the leader to learn of the full disk", func() bool {
			return slices.ContainsFunc(next.replica().Members(), func(m Member) bool { return m.Name == old.name && m.LowDisk })
		})
	})
}

// One full disk among three changes nothing for clients, even while its node is still the leader.
func TestNoWriteIsRefusedWhileLeaderWithFullDiskTransfers(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		disks := withDisks(c)
		old := c.form()
		c.awaitVoters(3)
		time.Sleep(time.Second) // the leader learns the state of the other disks
		disks[old].free.Store(100 << 20)
		var writers sync.WaitGroup
		for i := range 20 {
			writers.Go(func() {
				for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
					if _, err := c.nodes[i%len(c.nodes)].do("INCR", "n"); err != nil {
						t.Errorf("write: %v", err)
						return
					}
				}
			})
			time.Sleep(time.Millisecond / 2)
		}
		writers.Wait()
		if c.leader() == old {
			t.Error("the node with the full disk still leads")
		}
	})
}

// While all disks are nearly full, writes that may grow the data fail with MISCONF on every node.
// The error is ErrNoSpace on the leader and ErrRefused on a follower.
func TestWritesAreRefusedWhileDisksAreNearlyFull(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		disks := withDisks(c)
		c.form()
		c.awaitVoters(3)
		c.nodes[0].mustDo("SET", "k", "v")
		for _, d := range disks {
			d.free.Store(100 << 20)
		}
		time.Sleep(time.Second) // all nodes check their disks; the leader may change
		for _, nd := range c.nodes {
			for _, write := range [][]string{{"SET", "k", "w"}, {"ONCE", "t", "1000", "SET", "k", "w"}} {
				_, err := nd.do(write...)
				if err == nil || !strings.HasPrefix(err.Error(), "MISCONF ") || errors.Is(err, ErrRefused) == errors.Is(err, ErrNoSpace) {
					t.Errorf("%s on %s: %v", write[0], nd.name, err)
				}
			}
			if got := nd.mustDo("GET", "k"); got != "$1\r\nv" {
				t.Fatalf("GET k = %q, want v", got)
			}
		}
		// Commands that free space are accepted.
		if got := c.nodes[1].mustDo("DEL", "k"); got != ":1" {
			t.Fatalf("DEL k = %q, want 1", got)
		}
		for _, d := range disks {
			d.free.Store(healthyFreeBytes)
		}
		time.Sleep(time.Second)
		for _, nd := range c.nodes {
			nd.mustDo("SET", "k", "x")
		}
		c.awaitSameData()
	})
}

// A follower with a full disk stops appending entries and cannot become the leader. It catches up
// when there is space again.
func TestFollowerWithFullDiskCatchesUpLater(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		disks := withDisks(c)
		leader := c.form()
		c.awaitVoters(3)
		full := c.others(leader)[0]
		disks[full].free.Store(1 << 20)
		testkit.Eventually(t, "the disk to be found full", func() bool { return full.replica().space.isFull() })
		time.Sleep(200 * time.Millisecond) // a write may be in progress
		before := full.replica().Status().LastIndex
		for range 20 {
			leader.mustDo("INCR", "n")
		}
		if s := full.replica().Status(); s.LastIndex > before+1 {
			t.Errorf("the log on the full disk grew from %d to %d", before, s.LastIndex)
		}
		// This node cannot become the next leader.
		leader.kill()
		next := c.leaderOtherThan(leader)
		if next == full {
			t.Fatal("a node that cannot write leads")
		}
		leader.start()
		disks[full].free.Store(healthyFreeBytes)
		c.awaitReady()
		full.mustDo("INCR", "n")
		c.awaitSameData()
	})
}

// While a disk is full, keys expire by the leader's clock, and by the log once there is
// some space again.
func TestExpiredKeyStaysGoneAfterAFullDisk(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		var ahead atomic.Int64
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		})
		disks := withDisks(c)
		nd := c.form()
		testkit.Eventually(t, "the node's own record to be written", func() bool { _, ok := nd.replica().fsm.Member(nd.name); return ok })
		nd.mustDo("SET", "k", "v", "PX", "400") // longer than it takes to find the disk full
		disks[nd].free.Store(1 << 20)
		testkit.Eventually(t, "the disk to be found full", func() bool { return nd.replica().space.isFull() })
		gone := false
		for i := 0; i < 50 && !gone; i++ {
			ahead.Add(int64(100 * time.Millisecond))
			gone = nd.mustDo("GET", "k") == "$-1"
		}
		if !gone {
			t.Fatal("the key does not expire while the disk is full")
		}
		disks[nd].free.Store(100 << 20)
		testkit.Eventually(t, "some space to be found", func() bool { return !nd.replica().space.isFull() })
		if got := nd.mustDo("GET", "k"); got != "$-1" {
			t.Errorf("the expired key is back: %q", got)
		}
	})
}

// The time in which the process was paused must not count as the duration of a write. after(d)
// samples the timer d after the previous sample. Samples are normally watchInterval apart, so a gap
// of a minute stands for a pause. Setting began starts a new write.
func TestWriteTimer(t *testing.T) {
	var w writeTimer
	now := time.Now()
	began := now
	after := func(d time.Duration) time.Duration {
		now = now.Add(d)
		return w.elapsed(now, now.Sub(began))
	}
	after(0)
	for range 100 { // the disk hangs
		after(watchInterval)
	}
	if got := after(watchInterval); got != 101*watchInterval {
		t.Errorf("a hanging write took %v, want %v", got, 101*watchInterval)
	}
	if got := after(time.Minute); got > 103*watchInterval {
		t.Errorf("%v after a pause", got)
	}
	began = now
	if got := after(watchInterval); got != watchInterval {
		t.Errorf("%v for the next write", got)
	}
	began = now
	if got := after(time.Minute); got > 2*watchInterval {
		t.Errorf("%v for a write that began before a pause", got)
	}
}
