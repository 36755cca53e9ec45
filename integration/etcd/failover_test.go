//go:build e2e

package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// sequenceKeys are all set to the same number by each transaction of a sequenceWriter.
var sequenceKeys = []string{"/sequence/a", "/sequence/b", "/sequence/c"}

// sequenceWriter commits the numbers 1, 2, 3 and so on, each exactly once, whatever fails.
type sequenceWriter struct {
	committed atomic.Int64
	stop      func() // waits until the current number is committed
}

func startSequenceWriter(t *testing.T, client *clientv3.Client) *sequenceWriter {
	w := &sequenceWriter{}
	var stopping atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for !stopping.Load() && testkit.Sleep(t.Context(), 5*time.Millisecond) {
			next := w.committed.Load() + 1
			ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
			err := testkit.Poll(ctx, func(ctx context.Context) error { return commitNumber(ctx, client, next) })
			cancel()
			if err != nil {
				t.Errorf("commit %d: %v", next, err)
				return
			}
			w.committed.Store(next)
		}
	})
	w.stop = func() { stopping.Store(true); running.Wait() }
	t.Cleanup(w.stop)
	return w
}

// commitNumber may be repeated after an error, because the comparison fails if an earlier attempt
// has been committed.
func commitNumber(ctx context.Context, client *clientv3.Client, n int64) error {
	var puts []clientv3.Op
	for _, key := range sequenceKeys {
		puts = append(puts, clientv3.OpPut(key, strconv.FormatInt(n, 10)))
	}
	isNext := clientv3.Compare(clientv3.Version(sequenceKeys[0]), "=", n-1)
	response, err := client.Txn(ctx).If(isNext).Then(puts...).Else(clientv3.OpGet(sequenceKeys[0])).Commit()
	if err != nil || response.Succeeded {
		return err
	}
	if kvs := response.Responses[0].GetResponseRange().Kvs; len(kvs) == 0 || kvs[0].Version != n {
		return fmt.Errorf("an acknowledged write is lost: the key is %v", kvs)
	}
	return nil
}

// awaitProgress waits for 20 more commits.
func (w *sequenceWriter) awaitProgress(t *testing.T) {
	t.Helper()
	goal := w.committed.Load() + 20
	testkit.Eventually(t, "more commits", func() bool { return w.committed.Load() >= goal })
}

// watchSequence watches the keys of a sequenceWriter from their beginning, and waits until the watch exists.
func watchSequence(t *testing.T, client *clientv3.Client) clientv3.WatchChan {
	t.Helper()
	watch := client.Watch(t.Context(), "/sequence/", clientv3.WithPrefix(), clientv3.WithRev(1), clientv3.WithCreatedNotify())
	if first := <-watch; !first.Created {
		t.Fatalf("the watch begins with %+v", first)
	}
	return watch
}

// expectSequence requires that a watch reports the numbers from 1 to last without a gap or a
// duplicate, and that no response contains only a part of a transaction.
func expectSequence(t *testing.T, watch clientv3.WatchChan, last int64) {
	t.Helper()
	timeout := testkit.Context(t).Done()
	for next := int64(1); next <= last; {
		var response clientv3.WatchResponse
		select {
		case response = <-watch:
		case <-timeout:
			t.Fatalf("the watch does not report number %d of %d", next, last)
		}
		if len(response.Events) == 0 || len(response.Events)%len(sequenceKeys) != 0 {
			t.Fatalf("at number %d, a response has %d events and the error %v", next, len(response.Events), response.Err())
		}
		for transaction := range slices.Chunk(response.Events, len(sequenceKeys)) {
			for i, event := range transaction {
				kv := event.Kv
				if string(kv.Key) != sequenceKeys[i] || string(kv.Value) != strconv.FormatInt(next, 10) || kv.ModRevision != transaction[0].Kv.ModRevision {
					t.Fatalf("the watch reports %v, want %s=%d", kv, sequenceKeys[i], next)
				}
			}
			next++
		}
	}
}

// Watches continue without a gap, a duplicate or a torn transaction when the leader is killed,
// whether their node survives or the client has to move. After all nodes are killed, the keys, their
// history and the leases are still there.
func TestWatchesAndDataSurviveCrashes(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	leader, followers := c.roles(t)
	client, moving := connect(t, followers[0]), connect(t, leader)
	lease, err := client.Grant(testkit.Context(t), 3600)
	must(t, err)
	_, err = client.Put(testkit.Context(t), "/leased", "1", clientv3.WithLease(lease.ID))
	must(t, err)
	onFollower, onLeader := watchSequence(t, client), watchSequence(t, moving)
	moving.SetEndpoints(leader.Etcd, followers[1].Etcd)

	writer := startSequenceWriter(t, client)
	writer.awaitProgress(t)
	must(t, leader.Kill())
	writer.awaitProgress(t)
	writer.stop()
	expectSequence(t, onFollower, writer.committed.Load())
	expectSequence(t, onLeader, writer.committed.Load())

	before, err := client.Get(testkit.Context(t), "/", clientv3.WithPrefix())
	must(t, err)
	for _, node := range followers {
		must(t, node.Kill())
	}
	for _, node := range c.Stores {
		must(t, node.Restart(testkit.Context(t)))
	}
	c.awaitService(t)
	for _, node := range c.Stores {
		client := connect(t, node)
		after, err := client.Get(testkit.Context(t), "/", clientv3.WithPrefix())
		must(t, err)
		if fmt.Sprint(after.Kvs) != fmt.Sprint(before.Kvs) || after.Header.Revision != before.Header.Revision || after.Header.ClusterId != before.Header.ClusterId {
			t.Errorf("%s has %v after the restart, want %v", node.Name(), after, before)
		}
		expectSequence(t, watchSequence(t, client), writer.committed.Load())
		if remaining, err := client.TimeToLive(testkit.Context(t), lease.ID, clientv3.WithAttachedKeys()); err != nil || len(remaining.Keys) != 1 {
			t.Errorf("%s has the lease %+v, with the error %v", node.Name(), remaining, err)
		}
	}
}

// A client cannot renew its lease while the store has no leader, so a new leader gives every lease
// its full TTL again. The TTL here is long, so that a slow machine cannot make the lease expire; its
// remaining time shows whether it was extended.
func TestLeasesAreExtendedAfterAnOutage(t *testing.T) {
	t.Parallel()
	const ttl = 3600
	c := startCluster(t)
	leader, followers := c.roles(t)
	client := connect(t, followers[0])
	lease, err := client.Grant(testkit.Context(t), ttl)
	must(t, err)

	// expectExtension waits until the lease has aged, causes an outage, and requires that the TTL
	// begins again no earlier than the time that outage returns.
	expectExtension := func(outage func() time.Time) {
		t.Helper()
		testkit.Eventually(t, "the lease to age", func() bool {
			response, err := client.TimeToLive(testkit.Context(t), lease.ID)
			return err == nil && response.TTL <= ttl-4
		})
		begin := outage()
		testkit.Await(t, func(ctx context.Context) error {
			response, err := client.TimeToLive(ctx, lease.ID)
			if err != nil {
				return err
			}
			elapsed := time.Since(begin)
			if response.TTL+1 < ttl-int64(elapsed.Seconds()) { // the remaining time is rounded down
				return fmt.Errorf("the lease has %d s left, %v after the outage", response.TTL, elapsed)
			}
			return nil
		})
	}
	expectExtension(func() time.Time {
		killed := time.Now()
		must(t, leader.Kill())
		return killed
	})
	expectExtension(func() time.Time {
		must(t, followers[1].Kill())
		awaitNoLeader(t, followers[0])
		repaired := time.Now()
		must(t, followers[1].Restart(testkit.Context(t)))
		return repaired
	})
}

// awaitNoLeader waits until a node reports that it has no leader.
func awaitNoLeader(t *testing.T, node *procs.Node) {
	t.Helper()
	client := connect(t, node)
	testkit.Await(t, func(ctx context.Context) error {
		status, err := client.Status(ctx, node.Etcd)
		if err == nil && status.Leader != 0 {
			err = errors.New("the node still has a leader")
		}
		return err
	})
}
