package replica

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/replica/logstore"
)

// dirSize returns the size of all files in a data directory.
func dirSize(t *testing.T, dir string) (total int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // a file may be removed meanwhile
		}
		if info, err := d.Info(); err == nil {
			total += info.Size()
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return total
}

// A burst of writes to one key must not leave the data directory large. Snapshots free the segments
// of the write-ahead log, and bbolt reuses its pages for a second burst.
func TestFilesShrinkAfterManyWrites(t *testing.T) {
	if testing.Short() {
		t.Skip("reads and writes large files")
	}
	t.Parallel()
	const (
		segment = testSegmentBytes // also the log bytes between snapshots
		spike   = 4 << 20          // bytes of one burst
		value   = 50_000           // bytes of one write
	)
	for _, kind := range []string{logstore.WAL, logstore.Bolt} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newClusterOnDisk(t, 1, func(cfg *Config) {
					cfg.Join, cfg.Expect, cfg.SnapshotBytes, cfg.LogStore = nil, 0, segment, kind
					cfg.MinTrailing = 2
				})
				n := c.nodes[0]
				n.start()
				dir := n.config().Dir
				write := func() {
					for range spike / value {
						n.mustDo("SET", "k", strings.Repeat("x", value)) // one key, so that the data stays small
					}
					n.mustDo("DEL", "k")
					last := n.replica().raftNode().LastIndex()
					// The node checks the size of the log at intervals. Entries that are written in
					// between remain until the next snapshot, together with as much older log
					// again.
					testkit.Eventually(t, "the log to be compacted", func() bool {
						time.Sleep(watchInterval)
						n.mustDo("SET", "steady", strings.Repeat("y", value))
						first, err := n.replica().store.Logs.FirstIndex()
						// The writes of this loop count too.
						return err == nil && first > last && (kind == logstore.Bolt || dirSize(t, dir) < spike/4)
					})
				}
				write()
				once := dirSize(t, dir)
				write()
				twice := dirSize(t, dir)
				t.Logf("%d MiB after %d were written, %d after as much again", once>>20, spike>>20, twice>>20)
				// The file of bbolt never shrinks, but its free pages are reused.
				if kind == logstore.Bolt && twice > once+spike/2 {
					t.Errorf("%d bytes, then %d: want the free pages to be reused", once, twice)
				}
			})
		})
	}
}

// BGREWRITEAOF, which calls ShortenLog, causes a snapshot even if the log is much too short for a
// regular one.
func TestLogIsShortenedOnDemand(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 1, func(cfg *Config) { cfg.Join, cfg.Expect = nil, 0 })
		n := c.nodes[0]
		n.start()
		n.mustDo("SET", "k", "v")
		if at := n.replica().Status().SnapIndex; at != 0 {
			t.Fatalf("there is a snapshot up to entry %d", at)
		}
		n.replica().ShortenLog()
		testkit.Eventually(t, "a snapshot", func() bool { return n.replica().Status().SnapIndex > 0 })
	})
}

// A node does not vote while it replays its log after a start, so a log of many small entries is
// compacted too, provided that a snapshot is small.
func TestSnapshotAfterManySmallEntries(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const perSnapshot = 50
		c := newClusterOnDisk(t, 1, func(cfg *Config) {
			cfg.Join, cfg.Expect, cfg.SnapshotBytes = nil, 0, perSnapshot*entryCost
		})
		n := c.nodes[0]
		n.start()
		n.mustDo("SET", "a", "1")
		testkit.Eventually(t, "a snapshot", func() bool {
			n.mustDo("SET", "a", "2")
			s := n.replica().Status()
			if s.LastIndex > 20*perSnapshot {
				t.Fatalf("%d entries, %d bytes, and no snapshot", s.LastIndex, s.LogBytes)
			}
			return s.SnapIndex > 0
		})
	})
}
