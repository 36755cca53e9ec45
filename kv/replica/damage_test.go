package replica

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/replica/logstore"
)

// flipBit flips one bit of a file. at is the offset of the byte, and bit is a mask.
func flipBit(t *testing.T, path string, at int, bit byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], int64(at)); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{b[0] ^ bit}, int64(at)); err != nil {
		t.Fatal(err)
	}
}

// TestFlippedBitNeverSpreads flips a bit in each file of a stopped node, with both log
// stores. The node refuses to start, or starts and has the same data as the others.
func TestFlippedBitNeverSpreads(t *testing.T) {
	if testing.Short() {
		t.Skip("reads many files, which is slow")
	}
	t.Parallel()
	for _, kind := range []string{logstore.WAL, logstore.Bolt} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newClusterOnDisk(t, 3, func(cfg *Config) { cfg.LogStore = kind })
				leader := c.form()
				victim := c.others(leader)[0]
				const keys = 40
				for i := range keys {
					leader.mustDo("SET", fmt.Sprint("key", i), strings.Repeat("v", 10*i))
				}
				testkit.Eventually(t, "the follower to have all keys", func() bool {
					got, _, err := victim.backup(true /* stale */) // this takes a snapshot
					return err == nil && len(got) == keys
				})
				leader.mustDo("SET", "after", "the snapshot")
				testkit.Eventually(t, "the follower to have the last key too", func() bool {
					return victim.replica().Engine().Digest() == leader.replica().Engine().Digest()
				})
				victim.stop()
				leader = c.leader()
				r := rand.New(rand.NewPCG(21, 22))
				refused, started := 0, 0
				dir, intact := victim.config().Dir, filepath.Join(c.dir, "kept")
				c.copyDir(dir, intact)
				for _, path := range dataFiles(t, dir) {
					for range testkit.Cases(1, 10) {
						c.copyDir(intact, dir)
						b, err := os.ReadFile(path)
						if err != nil {
							t.Fatal(err)
						}
						// The zeros at the end of a file are preallocated space, not data.
						at, bit := r.IntN(len(bytes.TrimRight(b, "\x00"))), byte(1)<<r.IntN(8)
						flipBit(t, path, at, bit)
						t.Logf("%s: bit %#x of byte %d", filepath.Base(path), bit, at)
						if err = victim.tryStart(); errors.Is(err, ErrDamaged) {
							refused++
							continue
						}
						if err != nil {
							t.Fatalf("%s: unexpected kind of error: %v", path, err)
						}
						started++
						leader.mustDo("SET", "round", fmt.Sprint(started))
						testkit.Eventually(t, "equal digests", func() bool {
							return victim.replica().Engine().Digest() == c.leader().replica().Engine().Digest()
						})
						victim.stop()
						leader = c.leader()
						if t.Failed() {
							return
						}
					}
				}
				t.Logf("refused %d, started %d", refused, started)
				// A flipped bit in the contents of an entry must always keep the node from
				// starting.
				c.copyDir(intact, dir)
				for _, path := range dataFiles(t, dir) {
					b, err := os.ReadFile(path)
					if err != nil {
						t.Fatal(err)
					}
					// bbolt leaves older copies of a page in the file.
					for at := 0; ; at++ {
						next := bytes.Index(b[at:], []byte("the snapshot"))
						if next < 0 {
							break
						}
						at += next
						flipBit(t, path, at, 1)
					}
				}
				if err := victim.tryStart(); !errors.Is(err, ErrDamaged) {
					t.Errorf("a flipped bit in an entry: %v", err)
				}
			})
		})
	}
}

// dataFiles returns the paths of all files in a data directory, except the lock.
func dataFiles(t *testing.T, dir string) []string {
	t.Helper()
	var list []string
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && e.Name() != "lock" {
			list = append(list, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// TestDamageWhileRunning damages an entry on the leader's disk. The leader exits when it has to
// send that entry to a new node, and the other nodes continue.
func TestDamageWhileRunning(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, nil)
		leader := c.form()
		const keys = 2 * recentEntries // the first ones are only on the disk
		for i := range keys {
			leader.mustDo("SET", fmt.Sprint("key", i), "the text that is damaged")
		}
		segments, err := filepath.Glob(filepath.Join(leader.config().Dir, "wal/*.wal"))
		if err != nil || len(segments) != 1 {
			t.Fatal(segments, err)
		}
		b, err := os.ReadFile(segments[0])
		if err != nil {
			t.Fatal(err)
		}
		at := bytes.Index(b, []byte("the text that is damaged"))
		flipBit(t, segments[0], at, 1)
		// The new node catches up from the log: there is no snapshot.
		fresh := c.add("n4")
		fresh.start()
		if err := leader.awaitExit(); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "hint: replace this node") {
			t.Errorf("the leader exited with %v, want ErrDamaged with a hint", err)
		}
		next := c.leader()
		testkit.Eventually(t, "the new node to have all data", func() bool {
			r := fresh.replica()
			return r.raftNode() != nil && r.Engine().Digest() == next.replica().Engine().Digest() && next.replica().Engine().Stats().Keys[0] == keys
		})
		if got := next.mustDo("GET", "key0"); got != "$24\r\nthe text that is damaged" {
			t.Errorf("GET key0 = %q", got)
		}
	})
}
