package replica

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"pingd/kv/engine"
	"pingd/kv/replica/logstore"
)

// awaitRefusal waits until a leader refuses an ordinary write that is sent to nd.
func (c *cluster) awaitRefusal(nd *node) {
	c.t.Helper()
	c.eventually("writes to be refused", func() bool {
		_, err := nd.do("SET", "ordinary", "x")
		return err != nil && strings.HasPrefix(err.Error(), "MISCONF ")
	})
}

// A follower forwards the commands of many clients as one group.
func TestRenewalIsNotRefusedWithItsGroup(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	disks := withDisks(c)
	c.form()
	c.voters(3)
	for _, d := range disks {
		d.free.Store(100 << 20)
	}
	group := []engine.Command{command("SET", "k", "v"), command("SET", "/app/servers/a", "127.0.0.1:80"), command("DEL", "absent")}
	for _, nd := range c.nodes {
		c.eventually("only the first command to be refused on "+nd.name, func() bool {
			var out engine.Replies
			err := nd.replica().Do(t.Context(), group, &out)
			return err == nil && strings.HasPrefix(string(out.At(0)), "-MISCONF ") && string(out.At(1)) == "+OK\r\n" && string(out.At(2)) == ":0\r\n"
		})
	}
	c.sameDigest()
}

func TestRegistrationsOutlastAnUnwritableLog(t *testing.T) {
	t.Parallel()
	const jump = clockTolerance - 5*time.Second // a node would correct a larger jump of its clock
	for name, leaderIsFull := range map[string]bool{"all disks": true, "the disks of the followers": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var ahead atomic.Int64
			c := newCluster(t, 3, func(cfg *Config) {
				cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
				cfg.ElectionTimeout = time.Second // a new leader could not answer reads without a commit
			})
			disks := withDisks(c)
			c.form()
			c.voters(3)
			leader := c.leader()
			const backend = "/app/servers/a"
			leader.must("SET", backend, "up", "EX", "50")
			leader.must("SET", "lock", "held", "EX", "50")
			fill := func(nd *node) {
				disks[nd].free.Store(0)
				c.eventually("the disk to be found full", func() bool { return nd.replica().space.blocksLog() })
			}
			for _, nd := range c.others(leader) {
				fill(nd)
			}
			c.eventually("the leader to know", func() bool { return leader.replica().refusal.Load() != nil })
			if leaderIsFull {
				fill(leader)
			} else {
				var renewal sync.WaitGroup
				defer renewal.Wait()
				renewal.Go(func() { _, _ = leader.do("SET", "/pingd/nodes/n1", "{}") }) // cannot be committed
			}
			c.eventually("the stall to be noted", leader.replica().stall.extensionNeeded.Load)
			ahead.Add(int64(jump))

			reads := func(key, want string) {
				t.Helper()
				for _, nd := range c.nodes {
					var got string
					c.eventually("a read on "+nd.name, func() (ok bool) {
						var err error
						got, err = nd.do("GET", key)
						return err == nil
					})
					if got != want {
						t.Fatalf("GET %s on %s: %q, want %q", key, nd.name, got, want)
					}
				}
			}
			reads(backend, "$2\r\nup")
			reads("lock", "$-1")

			for _, d := range disks {
				d.free.Store(plenty)
			}
			c.eventually("writes to be accepted", func() bool { _, err := leader.do("SET", "k", "v"); return err == nil })
			reads(backend, "$2\r\nup")
			reads("lock", "$-1")

			// A registration that nobody renews still expires.
			ahead.Add(int64(jump))
			reads(backend, "$-1")
			c.sameDigest()
		})
	}
}

// smallDisk gives a node a disk of the given size, whose free space is what the node's files leave.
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

// Renewals fill one segment after another while the disk stays below the reserve. Each new segment
// takes the disk below the floor until a snapshot has freed the previous segment.
func TestLowDiskKeepsUpWithRenewals(t *testing.T) {
	t.Parallel()
	const segmentBytes = 8 << 20
	c := newCluster(t, 1, func(cfg *Config) { cfg.SnapshotBytes = 1 << 40 })
	var size atomic.Int64
	size.Store(plenty)
	used := smallDisk(c.nodes[0], &size, segmentBytes)
	nd := c.form()
	logs := nd.replica().store.Logs
	if logs.LastSegment().Room == 0 {
		t.Skip("this file system does not allocate segments in advance")
	}
	size.Store(used() + diskFloor + 7<<20)
	c.awaitRefusal(nd)
	state := strings.Repeat("s", 200<<10)
	for range 3 {
		for first := logs.LastSegment().First; logs.LastSegment().First == first; {
			nd.must("SET", "/pingd/proxy/state/p1", state)
		}
		c.eventually("the previous segment to be freed", func() bool {
			nd.must("SET", "/pingd/nodes/n1", "{}")
			return logs.LastSegment().Earlier == 0 && !nd.replica().space.isFull()
		})
	}
}

// The disk has no space for a snapshot until the older snapshot is removed.
func TestDeletingDataFreesAFullDisk(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, nil)
	var size atomic.Int64
	size.Store(plenty)
	used := smallDisk(c.nodes[0], &size, logstore.SegmentBytes)
	nd := c.form()
	if nd.replica().store.Logs.LastSegment().Room == 0 {
		t.Skip("this file system does not allocate segments in advance")
	}
	for i := range 2 {
		nd.must("SET", fmt.Sprint("big", i), strings.Repeat("x", 5<<20))
		if err := nd.replica().takeSnapshot(minTrailing); err != nil {
			t.Fatal(err)
		}
	}
	size.Store(used())
	c.eventually("the disk to be found full", func() bool { return nd.replica().space.isFull() })
	c.awaitRefusal(nd)
	nd.must("DEL", "big0", "big1")
	c.eventually("the space of both snapshots to be free", func() bool { return size.Load()-used() > 14<<20 })
}
