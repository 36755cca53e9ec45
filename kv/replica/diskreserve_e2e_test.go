//go:build e2e

package replica

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"

	"pingd/integration/testkit"
	"pingd/kv/replica/logstore"
)

// awaitRefusal waits until a leader refuses an ordinary write that is sent to nd.
func (c *cluster) awaitRefusal(nd *node) {
	c.t.Helper()
	testkit.Eventually(c.t, "writes to be refused", func() bool {
		_, err := nd.do("SET", "ordinary", "x")
		return err != nil && strings.HasPrefix(err.Error(), "MISCONF ")
	})
}

// smallDisk gives a node a disk of the given size. Its free space is that size minus the size of
// the node's files, which the returned function computes.
func smallDisk(nd *node, size *atomic.Int64, segmentBytes int) (used func() int64) {
	used = func() (bytes int64) {
		_ = filepath.WalkDir(filepath.Join(nd.c.dir, nd.name), func(_ string, file fs.DirEntry, err error) error {
			if err != nil {
				return nil //nolint:nilerr // the node has just removed it
			}
			if info, err := file.Info(); err == nil {
				bytes += info.Size()
			}
			return nil
		})
		return bytes
	}
	nd.cfg = func(cfg *Config) {
		cfg.Storage = func(l hclog.Logger) (*logstore.Store, error) {
			s, err := logstore.OpenSized(cfg.Dir, logstore.WAL, l, segmentBytes)
			if err == nil {
				s.Free = func() (int64, error) { return max(0, size.Load()-used()), nil }
			}
			return s, err
		}
	}
	return used
}

// Writes to pingd's own keys, such as renewals of registrations, are accepted even when less than
// the reserve is free. Here they fill one log segment after another. Each new segment leaves too
// little space for a further one (diskFloor), until a snapshot has freed the previous segment.
func TestLowDiskKeepsUpWithRenewals(t *testing.T) {
	if testing.Short() {
		t.Skip("reads and writes large files")
	}
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const segmentBytes = 8 << 20
		c := newClusterOnDisk(t, 1, func(cfg *Config) { cfg.SnapshotBytes = 1 << 40 })
		var size atomic.Int64
		size.Store(healthyFreeBytes)
		used := smallDisk(c.nodes[0], &size, segmentBytes)
		nd := c.form()
		logs := nd.replica().store.Logs
		if logs.LastSegment().Room == 0 {
			t.Fatal("this file system does not allocate segments in advance: set TMPDIR to a directory on ext4, XFS or tmpfs")
		}
		size.Store(used() + diskFloor + 7<<20)
		c.awaitRefusal(nd)
		state := strings.Repeat("s", 200<<10)
		for range 3 {
			for first := logs.LastSegment().First; logs.LastSegment().First == first; {
				nd.mustDo("SET", "/pingd/proxy/state/p1", state)
			}
			testkit.Eventually(t, "the previous segment to be freed", func() bool {
				nd.mustDo("SET", "/pingd/nodes/n1", "{}")
				return logs.LastSegment().Earlier == 0 && !nd.replica().space.isFull()
			})
		}
	})
}

// On a completely full disk, DEL must lead to free space. That takes a new snapshot, for which
// there is no room until the older snapshot is removed.
func TestDeletingDataFreesAFullDisk(t *testing.T) {
	if testing.Short() {
		t.Skip("reads and writes large files")
	}
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 1, nil)
		var size atomic.Int64
		size.Store(healthyFreeBytes)
		used := smallDisk(c.nodes[0], &size, logstore.SegmentBytes)
		nd := c.form()
		if nd.replica().store.Logs.LastSegment().Room == 0 {
			t.Fatal("this file system does not allocate segments in advance: set TMPDIR to a directory on ext4, XFS or tmpfs")
		}
		for i := range 2 {
			nd.mustDo("SET", fmt.Sprint("big", i), strings.Repeat("x", 5<<20))
			if err := nd.replica().takeSnapshot(minTrailing); err != nil {
				t.Fatal(err)
			}
		}
		size.Store(used())
		testkit.Eventually(t, "the disk to be found full", func() bool { return nd.replica().space.isFull() })
		c.awaitRefusal(nd)
		nd.mustDo("DEL", "big0", "big1")
		testkit.Eventually(t, "the space of both snapshots to be free", func() bool { return size.Load()-used() > 14<<20 })
	})
}
