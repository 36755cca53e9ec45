package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// backup reads a complete backup and returns its keys with their string values. If stale is set,
// the node uses its own data without asking the leader.
func (nd *node) backup(stale bool) (map[string]string, Point, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	point, rc, err := nd.replica().Backup(ctx, stale)
	if err != nil {
		return nil, point, err
	}
	defer rc.Close()
	got := map[string]string{}
	_, err = keyspace.Walk(rc, func(k keyspace.Stored) error {
		got[string(k.Name)] = string(value.Bytes(k.Value, make([]byte, 20)))
		return nil
	})
	return got, point, err
}

// Backups are taken from every node during transfers between two accounts. Each backup must have
// the right sum, and must include everything that was acknowledged before it was requested.
func TestBackupIsOnePoint(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, nil)
		leader := c.form()
		leader.mustDo("MSET", "a", "0", "b", "0")
		var acked atomic.Int64
		stop := make(chan struct{})
		var wg sync.WaitGroup
		defer wg.Wait()
		defer close(stop)
		wg.Go(func() {
			for n := 1; ; n++ {
				select {
				case <-stop:
					return
				default:
				}
				txn := &engine.Txn{Cmds: []engine.Command{command("INCR", "a"), command("DECR", "b"), command("SET", fmt.Sprint("k", n%50), strings.Repeat("x", 500))}}
				var out engine.Replies
				ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
				err := leader.replica().Do(ctx, []engine.Command{{Proto: 2, Txn: txn}}, &out)
				cancel()
				if err != nil {
					t.Errorf("transfer: %v", err)
					return
				}
				acked.Store(int64(n))
			}
		})
		for round := range testkit.Cases(6, 60) {
			time.Sleep(10 * latency) // a few transfers
			nd := c.nodes[round%3]
			before := acked.Load()
			got, point, err := nd.backup(false /* stale */)
			if err != nil {
				t.Fatalf("backup of %s: %v", nd.name, err)
			}
			a, _ := strconv.ParseInt(got["a"], 10, 64)
			b, _ := strconv.ParseInt(got["b"], 10, 64)
			if a+b != 0 {
				t.Errorf("backup of %s at %d: a = %d, b = %d: the sum is not 0, so the backup mixes several log positions", nd.name, point.Index, a, b)
			}
			if a < before {
				t.Errorf("backup of %s has %d transfers, %d were acknowledged before", nd.name, a, before)
			}
			if point.Node != nd.name || point.Index == 0 || point.Cluster == "" {
				t.Errorf("the backup's position is incomplete or names another node: %+v", point)
			}
		}
	})
}

// A disconnected node refuses a backup, unless a stale backup is allowed.
func TestBackupNeedsALeader(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, func(cfg *Config) { cfg.RouteWait = time.Second })
		leader := c.form()
		leader.mustDo("SET", "k", "v")
		follower := c.others(leader)[0]
		testkit.Eventually(t, "the follower to have the key", func() bool {
			got, _, err := follower.backup(true /* stale */)
			return err == nil && got["k"] == "v"
		})
		follower.isolate()
		testkit.Eventually(t, "the node to lose its leader", func() bool { return follower.replica().route().Addr == "" })
		if _, _, err := follower.backup(false /* stale */); !errors.Is(err, ErrNoLeader) {
			t.Errorf("backup without a leader: %v", err)
		}
		got, _, err := follower.backup(true /* stale */)
		if err != nil || got["k"] != "v" {
			t.Errorf("stale backup: %v, %v", got, err)
		}
	})
}

// Backups must not shorten the log from which restarting nodes catch up, and newer backups must not
// interrupt a slow reader.
func TestBackupKeepsTheLog(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 1, nil)
		leader := c.form()
		leader.mustDo("SET", "k", "first")
		ctx := t.Context()
		_, slowBackup, err := leader.replica().Backup(ctx, false /* stale */)
		if err != nil {
			t.Fatal(err)
		}
		defer slowBackup.Close()
		// Write several times minTrailing, the number of entries that a compaction would leave, and
		// take backups in between.
		for i := range testkit.Cases(4*minTrailing, 2*nearlyCaughtUp) {
			leader.mustDo("SET", "k", fmt.Sprint(i))
			if i%(2*minTrailing) == 0 {
				if _, _, err := leader.backup(false /* stale */); err != nil {
					t.Fatal(err)
				}
			}
		}
		if first, err := leader.replica().store.Logs.FirstIndex(); err != nil || first != 1 {
			t.Errorf("the log begins at %d, %v; want 1", first, err)
		}
		var kept string
		if _, err := keyspace.Walk(slowBackup, func(k keyspace.Stored) error {
			kept = string(value.Bytes(k.Value, make([]byte, 20)))
			return nil
		}); err != nil || kept != "first" {
			t.Errorf("the slow backup holds %q, %v", kept, err)
		}
	})
}

// Without a write in between, a second backup reuses the same snapshot.
func TestBackupReusesUnchangedSnapshot(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 1, nil)
		leader := c.form()
		testkit.Eventually(t, "the node to write its own member record", func() bool { _, ok := leader.replica().fsm.Member(leader.name); return ok })
		leader.mustDo("SET", "k", "v")
		_, first, err := leader.backup(false /* stale */)
		if err != nil {
			t.Fatal(err)
		}
		_, second, err := leader.backup(false /* stale */)
		if err != nil || second.Index != first.Index {
			t.Errorf("first backup at index %d, second at %d, %v; want the same index", first.Index, second.Index, err)
		}
		list, err := leader.replica().store.Snapshots.List()
		if err != nil || len(list) != 1 {
			t.Errorf("%d snapshots, %v; want 1", len(list), err)
		}
	})
}

// A backup fails when its context is canceled.
func TestBackupCanceled(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 1, nil)
		leader := c.form()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, rc, err := leader.replica().Backup(ctx, false /* stale */); err == nil {
			_, _ = io.Copy(io.Discard, rc)
			_ = rc.Close()
			t.Error("Backup succeeded with a canceled context")
		}
	})
}
