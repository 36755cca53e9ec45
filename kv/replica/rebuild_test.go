package replica

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica/consistency"
	"pingd/kv/replica/logstore"
)

// compareOnDemand disables periodic comparisons, so that the test decides when the data is compared.
func compareOnDemand(c *Config) { c.CompareInterval = -1 }

// diverge applies a command on this node alone, and puts the result into its snapshot.
func (nd *node) diverge(words ...string) {
	nd.c.t.Helper()
	r := nd.replica()
	if err := r.catchUpWithLeader(nd.c.t.Context()); err != nil {
		nd.c.t.Fatal(err)
	}
	r.engine.Apply(engine.Stamp{}, []engine.Command{command(words...)}, &engine.Replies{})
	if err := r.takeSnapshot(minTrailing); err != nil {
		nd.c.t.Fatal(err)
	}
}

// compare compares the data of all nodes once, and waits until subject is in the wanted state.
func (nd *node) compare(subject *node, want consistency.State) {
	nd.c.t.Helper()
	if _, err := nd.replica().Compare(nd.c.t.Context()); err != nil {
		nd.c.t.Fatal(err)
	}
	testkit.Eventually(nd.c.t, subject.name+" to be "+string(want), func() bool { return subject.dataStatus().State == want })
}

func (nd *node) dataStatus() consistency.Status { return nd.replica().Status().Consistency }

// awaitObstacle waits until the node reports a reason for not rebuilding itself that contains text.
func (nd *node) awaitObstacle(text string) {
	nd.c.t.Helper()
	testkit.Eventually(nd.c.t, "the obstacle "+text, func() bool { return strings.Contains(nd.dataStatus().Waiting, text) })
}

// awaitRebuildRequest waits until the node has stopped with ErrRebuild.
func (nd *node) awaitRebuildRequest() {
	nd.c.t.Helper()
	if err := nd.awaitExit(); !errors.Is(err, ErrRebuild) {
		nd.c.t.Fatalf("%s exited with %v, want ErrRebuild", nd.name, err)
	}
}

// withFreeSpace lets the test decide how much of the node's disk is free.
func (nd *node) withFreeSpace() *atomic.Int64 {
	free := new(atomic.Int64)
	free.Store(1 << 40)
	nd.cfg = func(c *Config) {
		c.Reserve = 1 << 20
		c.Storage = func(l hclog.Logger) (*logstore.Store, error) {
			s, err := nd.c.openStore(c, l)
			if err == nil {
				s.Free = func() (int64, error) { return free.Load(), nil }
			}
			return s, err
		}
	}
	return free
}

// A leader whose data differs from the majority's exits with ErrRebuild, and after its restart gets
// the data from the next leader as a new instance. The node founded the cluster and has no join
// addresses, so with an empty directory its flags would make it form a cluster of its own.
func TestDivergedLeaderRebuildsItself(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, compareOnDemand)
		bad, good := c.nodes[0], c.nodes[1]
		bad.cfg = func(cfg *Config) { cfg.Join, cfg.Expect = nil, 0 }
		good.cfg = func(cfg *Config) { cfg.Expect = 0 }
		c.nodes[2].cfg = good.cfg
		c.form()
		c.awaitReady()
		bad.mustDo("SET", "balance", "1000")
		good.compare(bad, consistency.Consistent)
		c.transferTo(bad)
		bad.diverge("INCRBY", "balance", "100")
		cluster, instance := bad.replica().Status().Cluster, bad.replica().cfg.Self.Instance

		good.compare(bad, consistency.Diverged)
		bad.awaitRebuildRequest()
		if got := good.mustDo("GET", "balance"); got != "$4\r\n1000" {
			t.Errorf("GET balance = %q, want 1000", got)
		}
		bad.start()
		if s := bad.dataStatus(); s.State != consistency.Rebuilding {
			t.Errorf("state %s after the restart", s.State)
		}
		testkit.Eventually(t, "n1 to vote again", func() bool { s := bad.replica().Status(); return s.Voter && s.Ready })
		good.compare(bad, consistency.Consistent)
		s := bad.replica().Status()
		if s.Cluster != cluster || bad.replica().cfg.Self.Instance == instance {
			t.Errorf("cluster %s, was %s; the instance must be new", s.Cluster, cluster)
		}
		if report, err := logstore.Check(s.Consistency.KeptIn); err != nil || !s.Consistency.RebuiltRecently(time.Now()) {
			t.Errorf("the kept data: %+v, %v; status %+v", report, err, s.Consistency)
		}
	})
}

// A diverged node that cannot rebuild itself yet, first for lack of disk space and then of a
// majority, serves no client and does not lead, but still votes.
func TestDivergedNodeWaitsOutOfService(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, compareOnDemand)
		bad, good, other := c.nodes[0], c.nodes[1], c.nodes[2]
		free := bad.withFreeSpace()
		free.Store(100 << 20)
		c.form()
		c.awaitReady()
		good.mustDo("SET", "balance", "1000")
		good.compare(bad, consistency.Consistent)
		bad.diverge("INCRBY", "balance", "100")
		good.compare(bad, consistency.Diverged)
		// 100 MiB is too little for a rebuild. The message rounds the missing space up to a
		// multiple of 64 MiB.
		bad.awaitObstacle("free 64 MiB")

		checkOutOfService := func() {
			t.Helper()
			r, get := bad.replica(), []engine.Command{command("GET", "balance")}
			_, _, backupErr := r.Backup(t.Context(), true /* stale */)
			_, writeErr := bad.do("SET", "k", "v")
			_, startErr := r.classifyRequest(t.Context(), &Request{Cmds: get}, false /* isLeader */)
			for i, err := range []error{backupErr, writeErr, startErr, r.Do(t.Context(), get, &engine.Replies{}), r.ReadLocal(get, &engine.Replies{})} {
				if !errors.Is(err, ErrDiverged) {
					t.Errorf("call %d of a diverged node returns %v", i, err)
				}
			}
			if r.Status().Ready || !r.avoidsElection(true /* isTransfer */) || good.replica().Transfer(t.Context(), bad.name) == nil {
				t.Error("a diverged node is ready, or may lead")
			}
		}
		checkOutOfService()

		// It stays out of service after a restart, and its vote keeps the cluster up.
		if err := errors.Join(bad.shutdown(), other.shutdown()); err != nil {
			t.Fatal(err)
		}
		free.Store(1 << 40)
		bad.start()
		good.mustDo("SET", "k", "v")
		checkOutOfService()
		if report, err := good.replica().Compare(t.Context()); err != nil || report.Outcome != consistency.NoMajority {
			t.Fatalf("a comparison without a majority: %+v, %v", report, err)
		}
		bad.awaitObstacle("has to confirm")

		other.start()
		testkit.Eventually(t, "the leader to hear from the third node", good.hearsFromAll)
		good.compare(bad, consistency.Diverged)
		bad.awaitRebuildRequest()
		bad.start()
		c.awaitReady()
		good.compare(bad, consistency.Consistent)

		// The diverged data is deleted when the disk fills up.
		kept := bad.dataStatus().KeptIn
		free.Store(0)
		testkit.Eventually(t, "the old data to be deleted", func() bool {
			bad.replica().rebuilder.wake()
			return bad.dataStatus().KeptIn == ""
		})
		if _, err := os.Stat(kept); kept == "" || err == nil {
			t.Errorf("%q is still there", kept)
		}
	})
}

// A node does not rebuild itself a fourth time within an hour, or while a node with the majority's
// data is unreachable.
func TestObstaclesToRebuild(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, compareOnDemand)
		c.form()
		nd, gone := c.nodes[0], c.nodes[2]
		c.transferTo(c.nodes[1])
		nd.replica().Yield(true)
		verdict := &consistency.Report{Nodes: []consistency.NodeResult{{Name: "n2", Finding: consistency.Agrees}, {Name: "n3", Finding: consistency.Agrees}}}
		// awaitObstacle waits until a node with the given earlier rebuilds reports want, or no
		// obstacle if want is empty.
		awaitObstacle := func(want string, rebuilds ...time.Time) {
			t.Helper()
			b := &rebuilder{r: nd.replica(), record: divergence{Rebuilds: rebuilds}}
			testkit.Eventually(t, "the obstacle "+want, func() bool {
				err := b.obstacle(verdict)
				if want == "" {
					return err == nil
				}
				return err != nil && strings.Contains(err.Error(), want)
			})
		}
		now := time.Now()
		// Of these three earlier rebuilds, only two are within rebuildWindow, which is an hour.
		awaitObstacle("", now.Add(-2*rebuildWindow), now, now)
		awaitObstacle("3 times within an hour", now, now, now)
		gone.stop()
		testkit.Eventually(t, "an obstacle", func() bool {
			err := (&rebuilder{r: nd.replica()}).obstacle(verdict)
			return err != nil && !nd.replica().isReachable(gone.name)
		})
	})
}

// TestRebuildContinuesAfterCrash starts a node in each state that a crash can leave while the
// diverged files are being moved aside. The bits of moved select the files that have been moved.
func TestRebuildContinuesAfterCrash(t *testing.T) {
	if testing.Short() {
		t.Skip("reads many files, which is slow")
	}
	t.Parallel()
	files := []string{"stable.db", "wal", "snapshots"}
	for moved := range 1 << len(files) { // a power cut may keep any of the renames
		testkit.Simulate(t, func(t *testing.T) {
			c := newClusterOnDisk(t, 1, func(cfg *Config) { cfg.Join, cfg.Expect, cfg.ElectionTimeout = nil, 0, 20*time.Millisecond })
			nd := c.form()
			nd.mustDo("SET", "k", "v")
			dir := nd.config().Dir
			record := nd.replica().rebuilder.recordAt(stepMoving)
			record.Kept, record.Peers = "20260101T000000.000Z", []string{"nowhere:7000"}
			kept, history := record.keptPath(dir), filepath.Join(dir, "monitor")
			err := errors.Join(nd.shutdown(), record.write(dir), os.MkdirAll(kept, 0o700), os.Mkdir(history, 0o700))
			for i, name := range files {
				if moved&(1<<i) != 0 {
					err = errors.Join(err, os.Rename(filepath.Join(dir, name), filepath.Join(kept, name)))
				}
			}
			if err != nil {
				t.Fatal(err)
			}
			if name := NodeName(dir, slog.New(slog.DiscardHandler)); name != nd.name {
				t.Errorf("moved %03b: the directory has the name %q", moved, name)
			}
			var dials atomic.Int32
			nd.cfg = func(cfg *Config) {
				cfg.Dial = func(context.Context, string) (net.Conn, error) {
					dials.Add(1)
					return nil, errors.New("no route")
				}
			}
			nd.start()
			testkit.Eventually(t, "the node to look for its cluster", func() bool { return dials.Load() > 0 })
			if s := nd.replica().Status(); s.State != Forming || s.Consistency.State != consistency.Rebuilding {
				t.Errorf("moved %03b: the node is %s and %s", moved, s.State, s.Consistency.State)
			}
			if _, err := os.Stat(history); errors.Join(err, nd.shutdown()) != nil {
				t.Errorf("moved %03b: the monitor's history: %v", moved, err)
			}
			nd.cfg = func(cfg *Config) { cfg.Dir = kept }
			nd.start()
			if got := nd.mustDo("GET", "k"); got != "$1\r\nv" {
				t.Errorf("moved %03b: the kept data has %q", moved, got)
			}
		})
	}
}
