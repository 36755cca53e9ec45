package replica

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"pingd/integration/testkit"
	"pingd/kv/replica/logstore"
	"pingd/kv/replica/membership"
)

// These tests start nodes on copies and old images of data directories. Such a directory may lack
// writes that its node has acknowledged, so it must never vote as that node. A copy is recognized by
// its new files and rejoins as a new member. An image is recognized by the other nodes, which
// remember how far they have seen each node get (its history).

// restoreImage overwrites the files in dir with the files in image. The files keep their inodes, as
// they do when a disk image is restored.
func (c *cluster) restoreImage(image, dir string) {
	t := c.t
	t.Helper()
	b, err := os.ReadFile(filepath.Join(image, "stable.db"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "stable.db"), b, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"wal", "snapshots"} {
		c.copyDir(filepath.Join(image, name), filepath.Join(dir, name))
	}
}

// forgetHistories makes a stopped node forget how far it has seen the other nodes get.
func forgetHistories(t *testing.T, dir string) {
	t.Helper()
	s, err := logstore.OpenSized(dir, logstore.WAL, hclog.NewNullLogger(), testSegmentBytes)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.SetFact(historiesFact, map[string]membership.InstanceHistory{}), s.Close()); err != nil {
		t.Fatal(err)
	}
}

// startCopy starts a copy of the directory of a node at another address.
func (nd *node) startCopy(dir string) *node {
	twin := &node{c: nd.c, name: nd.name, addr: nd.c.newAddr(), cfg: func(cfg *Config) { cfg.Dir = dir }}
	nd.c.t.Cleanup(twin.stop)
	twin.start()
	return twin
}

func TestCopyOfADirectoryInUseIsRefused(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) { checkCopyIsRefused(t, newClusterOnDisk(t, 3, nil)) })
}

// checkCopyIsRefused starts a copy of a follower's directory, and then of the leader's, while the
// original is running. Each copy must exit, and the cluster must keep the address of the original.
func checkCopyIsRefused(t *testing.T, c *cluster) {
	leader := c.form()
	c.awaitVoters(3)
	leader.mustDo("SET", "k", "v")
	for _, nd := range []*node{c.others(leader)[0], leader} {
		dir := filepath.Join(t.TempDir(), "copy")
		c.copyDir(nd.config().Dir, dir)
		twin := nd.startCopy(dir)
		if err := twin.awaitExit(); !errors.Is(err, ErrCopy) || !strings.Contains(err.Error(), "--data=") {
			t.Errorf("Run of the copy returned %v", err)
		}
		for _, o := range c.nodes {
			if s, _ := o.replica().members.Server(nd.name); string(s.Address) != nd.addr {
				t.Errorf("%s has %s at %s, not at %s", o.name, nd.name, s.Address, nd.addr)
			}
		}
	}
	c.awaitVoters(3)
}

// A copy takes the place of an original that is gone, and the original does not come back.
func TestCopyReplacesItsOriginal(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, nil)
		leader := c.form()
		c.awaitVoters(3)
		old := c.others(leader)[0]
		dir := filepath.Join(t.TempDir(), "copy")
		c.copyDir(old.config().Dir, dir)
		leader.mustDo("SET", "k", "later than the copy")
		old.kill()
		twin := old.startCopy(dir)
		testkit.Eventually(t, "the copy to vote", func() bool {
			s := twin.replica().Status()
			return s.Voter && s.Voters == 3 && s.Applied == leader.replica().Status().Applied && !twin.replica().members.Copied()
		})
		if got := twin.mustDo("GET", "k"); !strings.HasSuffix(got, "later than the copy") {
			t.Errorf("GET k on the copy = %q, want the later value", got)
		}
		old.start()
		if err := old.awaitExit(); !errors.Is(err, ErrRemoved) && !errors.Is(err, ErrNameTaken) {
			t.Errorf("Run of the original returned %v", err)
		}
		// From now on the copy behaves like any other directory.
		twin.stop()
		twin.start()
		twin.mustDo("INCR", "n")
	})
}

// A cluster that is moved to new machines by copying all its directories starts again with its
// data.
func TestAllDirectoriesAreCopied(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, nil)
		c.form().mustDo("SET", "k", "v")
		c.awaitVoters(3)
		for _, nd := range c.nodes {
			from, dir := nd.config().Dir, filepath.Join(t.TempDir(), "copy")
			nd.stop()
			c.copyDir(from, dir)
			nd.cfg = func(cfg *Config) { cfg.Dir = dir }
			nd.addr = c.newAddr()
		}
		for _, nd := range c.nodes {
			nd.start()
		}
		c.leader()
		testkit.Eventually(t, "all nodes to vote with their new instances", func() bool {
			for _, nd := range c.nodes {
				if s := nd.replica().Status(); nd.replica().members.Copied() || !s.Voter || s.Voters != 3 {
					return false
				}
			}
			return true
		})
		for _, nd := range c.nodes {
			if got := nd.mustDo("GET", "k"); got != "$1\r\nv" {
				t.Errorf("GET k on %s = %q, want v", nd.name, got)
			}
		}
	})
}

// A restored disk image lacks the entries that its node has acknowledged since.
func TestRestoredImageOfADiskIsRefused(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, nil)
		leader := c.form()
		c.awaitVoters(3)
		leader.mustDo("SET", "k", "v")
		old := c.others(leader)[0]
		dir, image := old.config().Dir, filepath.Join(t.TempDir(), "image")
		old.stop()
		c.copyDir(dir, image)
		old.start()
		for i := range 20 {
			leader.mustDo("SET", "k"+strconv.Itoa(i), "v")
		}
		testkit.Eventually(t, "the others to see the entries", func() bool {
			seen, _ := leader.replica().prober.LastSeen(old.name)
			return seen.State.Commit == leader.replica().commitIndex()
		})
		old.kill()
		forgetful := c.nodes[slices.IndexFunc(c.nodes, func(nd *node) bool { return nd != old && nd != leader })]
		for _, nd := range c.nodes { // their histories must survive a restart
			if nd != old {
				nd.stop()
				if nd == forgetful {
					forgetHistories(t, nd.config().Dir)
				}
				nd.start()
			}
		}
		c.transferTo(forgetful) // the leader connects first, and it has no history of the restored node
		c.restoreImage(image, dir)
		old.start()
		if err := old.awaitExit(); !errors.Is(err, ErrOutdated) || !strings.Contains(err.Error(), "mv "+dir) {
			t.Errorf("Run returned %v", err)
		}
		if err := os.Rename(dir, dir+".old"); err != nil {
			t.Fatal(err)
		}
		old.start()
		c.awaitVoters(3)
	})
}
