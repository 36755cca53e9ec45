//go:build e2e && linux

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// diskCluster is a cluster of three stores. Each store has its own disk, which the test can fill,
// freeze or fail. Clients increment and read a counter all the time: awaitReplies waits for them to
// make progress, and check verifies that their history is linearizable. faultRounds is 1 by
// default.
type diskCluster struct {
	*procs.Cluster
	*counterClients
	disks map[*procs.Node]*procs.Disk
}

func startDiskCluster(t *testing.T) *diskCluster {
	t.Helper()
	lab := procs.ForTest(t)
	root, err := lab.Dir(".")
	if err != nil {
		t.Fatal(err)
	}
	c := &diskCluster{disks: map[*procs.Node]*procs.Disk{}}
	var disks []*procs.Disk
	for i := range 3 {
		disks = append(disks, procs.NewDisk(t, filepath.Join(root, fmt.Sprintf("store%d", i+1)), 640 /* MiB */))
	}
	// A process that hangs in a write cannot be killed, so the disks are thawed first.
	t.Cleanup(func() {
		for _, d := range disks {
			if err := d.Thaw(); err != nil {
				t.Error(err)
			}
		}
		if err := lab.Close(); err != nil {
			t.Error(err)
		}
	})
	c.Cluster, err = procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	for i, n := range c.Stores {
		c.disks[n] = disks[i]
	}
	c.counterClients = startCounterClients(c.Stores, 3, "n")
	t.Cleanup(c.stopAndWait)
	return c
}

func (c *diskCluster) awaitHealthy(t *testing.T) *procs.Node {
	t.Helper()
	leader, err := c.WaitHealthy(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	return leader
}

// powerCut cuts the power of some nodes as simultaneously as possible, and restarts them.
func (c *diskCluster) powerCut(t *testing.T, nodes ...*procs.Node) {
	t.Helper()
	for _, n := range nodes {
		if err := c.disks[n].Fail(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		if err := errors.Join(c.disks[n].Remount(), n.Restart(testkit.Context(t))); err != nil {
			t.Fatal(err)
		}
	}
}

// Acknowledged writes survive a power cut, even of all nodes.
func TestPowerCutsLoseNothing(t *testing.T) {
	t.Parallel()
	c := startDiskCluster(t)
	for range faultRounds() {
		c.awaitReplies(t, 200)
		c.powerCut(t, c.awaitHealthy(t))
		c.awaitReplies(t, 200)
		c.powerCut(t, c.Stores...)
		// After a kill, the new process reads data that was never synced. The next power cut loses
		// that data.
		leader := c.awaitHealthy(t)
		if err := errors.Join(leader.Kill(), leader.Restart(testkit.Context(t))); err != nil {
			t.Fatal(err)
		}
		c.awaitReplies(t, 50)
		c.powerCut(t, c.Stores...)
		c.awaitHealthy(t)
	}
	c.awaitReplies(t, 200)
	c.check(t, c.Stores[0])
}

// Writes are interrupted for at most 5 s when the leader's disk hangs, and none is lost.
func TestLeaderWithHungDiskIsReplaced(t *testing.T) {
	t.Parallel()
	c := startDiskCluster(t)
	for range faultRounds() {
		c.awaitReplies(t, 100)
		leader := c.awaitHealthy(t)
		frozenAt := time.Since(c.start)
		if err := c.disks[leader].Freeze(); err != nil {
			t.Fatal(err)
		}
		testkit.Await(t, func(ctx context.Context) error {
			next, err := c.Leader(ctx)
			if err == nil && next == leader {
				err = errors.New("the store whose disk hangs is still the leader")
			}
			return err
		})
		c.awaitReplies(t, 100)
		testkit.CheckDuration(t, "longest time without an acknowledged write", c.Gap(frozenAt, time.Since(c.start)), 5*time.Second)
		if err := c.disks[leader].Thaw(); err != nil {
			t.Fatal(err)
		}
		restartExited(t, c)
	}
	c.awaitHealthy(t)
	c.awaitReplies(t, 100)
	c.check(t, c.Stores[1])
}

// restartExited restarts the stores that exited because of a disk fault.
func restartExited(t *testing.T, c *diskCluster) {
	t.Helper()
	for _, n := range c.Stores {
		if !n.Running() {
			if err := n.Restart(testkit.Context(t)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A leader whose disk fails exits with an error that names the cause, and the others continue.
func TestLeaderWithFailingDiskExits(t *testing.T) {
	t.Parallel()
	c := startDiskCluster(t)
	c.awaitReplies(t, 100)
	leader := c.awaitHealthy(t)
	if err := c.disks[leader].Fail(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-leader.Done():
	case <-testkit.Context(t).Done():
		t.Fatal("a leader whose disk fails does not exit")
	}
	if code := leader.ExitCode(); code != 1 {
		t.Errorf("exit status %d, want 1\n%s", code, leader.Tail(20))
	}
	if text := leader.Tail(20); !strings.Contains(text, "input/output error") || strings.Contains(text, "panic:") {
		t.Errorf("the store did not log why it exited:\n%s", text)
	}
	c.awaitReplies(t, 100)
	if err := errors.Join(c.disks[leader].Remount(), leader.Restart(testkit.Context(t))); err != nil {
		t.Fatal(err)
	}
	c.awaitHealthy(t)
	c.awaitReplies(t, 100)
	c.check(t, leader)
}

// With full disks, writes are refused with a clear error, reads are served, and nothing is lost.
func TestFullDiskRefusesWrites(t *testing.T) {
	t.Parallel()
	c := startDiskCluster(t)
	c.awaitReplies(t, 100)
	leader := c.awaitHealthy(t)
	// 120 MiB is less than the 192 MiB that a store keeps free by default.
	// With one full disk of three, the others continue.
	if err := c.disks[leader].Fill(120 /* MiB left free */); err != nil {
		t.Fatal(err)
	}
	c.awaitReplies(t, 200)
	for _, n := range c.Stores {
		if n != leader {
			if err := c.disks[n].Fill(120 /* MiB left free */); err != nil {
				t.Fatal(err)
			}
		}
	}
	testkit.Await(t, func(ctx context.Context) error {
		_, err := respclient.Ask(ctx, c.Stores[0].Redis, "SET", "k", "v")
		if err == nil {
			return errors.New("a write was accepted")
		}
		if text := err.Error(); strings.Contains(text, "MISCONF") && strings.Contains(text, "MiB free") {
			return nil
		}
		return err
	})
	if _, err := respclient.Ask(testkit.Context(t), c.Stores[0].Redis, "GET", "n"); err != nil {
		t.Errorf("reads are not served from a full disk: %v", err)
	}
	for _, d := range c.disks {
		if err := d.Empty(); err != nil {
			t.Fatal(err)
		}
	}
	restartExited(t, c)
	c.awaitHealthy(t)
	c.awaitReplies(t, 200)
	c.check(t, c.Stores[2])
}

// After a broken disk is replaced, the store rejoins with the same command line, and no data is
// lost.
func TestStoreWithLostDiskRejoins(t *testing.T) {
	t.Parallel()
	c := startDiskCluster(t)
	for range faultRounds() {
		for _, n := range c.Stores {
			c.awaitReplies(t, 50)
			c.awaitHealthy(t)
			if err := n.Kill(); err != nil {
				t.Fatal(err)
			}
			for _, pattern := range []string{"*", ".*"} {
				paths, err := filepath.Glob(filepath.Join(c.disks[n].Dir, pattern))
				if err != nil {
					t.Fatal(err)
				}
				for _, path := range paths {
					if err := os.RemoveAll(path); err != nil && filepath.Base(path) != "." && filepath.Base(path) != ".." {
						t.Fatal(err)
					}
				}
			}
			if err := n.Restart(testkit.Context(t)); err != nil {
				t.Fatal(err)
			}
			c.awaitHealthy(t)
		}
	}
	c.awaitReplies(t, 50)
	c.check(t, c.Stores[0])
}
