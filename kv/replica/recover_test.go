package replica

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/replica/logstore"
	"pingd/kv/replica/transport"
)

// recovered is the result of recoverDir.
type recovered struct {
	Survivor
	Keys  int
	Lost  []string // the commands of EachLost
	Saved string
}

// recoverDir runs the steps of a Recovery, as pingd recover does for the node called name. Unless
// commit is set, it is a dry run.
func recoverDir(t *testing.T, dir, name string, drop Drop, commit bool) (result recovered, err error) {
	t.Helper()
	r, err := OpenRecovery(dir, name, slog.New(slog.DiscardHandler))
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	result.Survivor = r.Survivor
	if r.Decided() {
		err = r.Finish()
		result.Saved = r.Saved()
		return result, err
	}
	if _, err := r.Plan(drop); err != nil {
		return result, err
	}
	if result.Keys, err = r.Replay(t.Context(), func(EntrySummary, StuckEntry) {}); err != nil {
		return result, err
	}
	err = r.EachLost(func(c *LoggedCommand) {
		result.Lost = append(result.Lost, strings.TrimSpace(fmt.Sprint(c.Ref, " ", c.Name(), " ", c.Failure)))
	})
	if err == nil && commit {
		err = r.Commit()
	}
	result.Saved = r.Saved()
	return result, err
}

// TestRecoverLostQuorum loses two of three nodes and recovers from the third. It keeps
// all of its data, new nodes can join it, and an old node cannot connect.
func TestRecoverLostQuorum(t *testing.T) {
	if testing.Short() {
		t.Skip("reads and writes large files")
	}
	t.Parallel()
	for _, kind := range []string{logstore.WAL, logstore.Bolt} {
		t.Run(kind, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c := newClusterOnDisk(t, 3, func(cfg *Config) { cfg.LogStore = kind })
				leader := c.form()
				const keys = 10
				survivor, returning, lost := c.nodes[0], c.nodes[1], c.nodes[2]
				for i := range keys {
					leader.mustDo("SET", fmt.Sprint("key", i), fmt.Sprint(i))
				}
				if _, _, err := survivor.backup(false /* stale */); err != nil { // takes a snapshot
					t.Fatal(err)
				}
				for i := range keys {
					leader.mustDo("INCR", fmt.Sprint("key", i))
				}
				testkit.Eventually(t, "the survivor to have all data", func() bool {
					return survivor.replica().Engine().Digest() == leader.replica().Engine().Digest()
				})
				old := survivor.replica().bootstrapper.Cluster()
				c.stopAll()
				dir := survivor.config().Dir

				// A dry run changes nothing.
				described, err := recoverDir(t, dir, "n1", Drop{}, false /* commit */)
				if err != nil || described.Keys != keys || described.Cluster != old || fmt.Sprint(described.Members) != "[n1 n2 n3]" || described.Written.IsZero() || described.Index < 2*keys {
					t.Fatalf("dry run: %+v, %v", described, err)
				}
				if again, err := recoverDir(t, dir, "n1", Drop{}, false /* commit */); err != nil || again.Index != described.Index || again.Keys != described.Keys {
					t.Fatalf("second dry run: %+v, %v", again, err)
				}
				if _, err := recoverDir(t, dir, "other", Drop{}, true /* commit */); !errors.Is(err, ErrNotMember) {
					t.Fatalf("another name: %v", err)
				}
				done, err := recoverDir(t, dir, "n1", Drop{}, true /* commit */)
				if err != nil || done.Index != described.Index || done.Keys != described.Keys {
					t.Fatalf("recovery: %+v, %v", done, err)
				}

				survivor.start()
				testkit.Eventually(t, "the survivor to lead", func() bool { return survivor.replica().IsLeader() })
				for i := range keys {
					if got := survivor.mustDo("GET", fmt.Sprint("key", i)); !strings.HasSuffix(got, fmt.Sprint(i+1)) {
						t.Fatalf("key%d = %q", i, got)
					}
				}
				if got := survivor.replica().bootstrapper.Cluster(); got == old || got == "" {
					t.Errorf("the cluster still has the ID %q", got)
				}
				if members := survivor.replica().Members(); len(members) != 1 {
					t.Errorf("members %+v", members)
				}

				// An old node with its data cannot connect ...
				returning.start()
				testkit.Eventually(t, "the old node to be refused", func() bool {
					_, _, err := survivor.replica().bus.Dial(t.Context(), returning.addr, transport.Raft)
					return errors.Is(err, transport.ErrCluster)
				})
				if returning.replica().IsLeader() {
					t.Error("an old node leads")
				}
				returning.stop()
				// ... and one with an empty directory joins, also under its old name.
				if err := os.RemoveAll(lost.config().Dir); err != nil {
					t.Fatal(err)
				}
				lost.start()
				testkit.Eventually(t, "the new node to vote", func() bool {
					for _, m := range survivor.replica().Members() {
						if m.Name == "n3" && m.Voter {
							return true
						}
					}
					return false
				})
				survivor.mustDo("SET", "more", "1")
				testkit.Eventually(t, "equal digests", func() bool {
					return lost.replica().Engine().Digest() == survivor.replica().Engine().Digest()
				})
			})
		})
	}
}

// A Recovery refuses directories that do not belong to a stopped node.
func TestRecoverRefuses(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		if _, err := recoverDir(t, t.TempDir(), "n1", Drop{}, true /* commit */); err == nil || !strings.Contains(err.Error(), "no node has stored anything") {
			t.Errorf("an empty directory: %v", err)
		}
		c := newClusterOnDisk(t, 1, nil)
		leader := c.form()
		if _, err := recoverDir(t, leader.config().Dir, "n1", Drop{}, true /* commit */); !errors.Is(err, ErrInUse) {
			t.Errorf("the directory of a running node: %v", err)
		}
	})
}
