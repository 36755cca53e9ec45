package store_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/kv/backup"
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/store/storetest"
	"pingd/kv/replica"
	"pingd/kv/replica/logstore"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// roundTrip is the longest time for a message and its response on the simulated network.
const roundTrip = 4 * storetest.Latency

func putRequest(key, value string, lease int64) *mvcc.Request {
	return &mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte(key), Value: []byte(value), Lease: lease}}}
}

// mustView returns the result of Store.Linearizable or Store.Serializable.
func mustView(t *testing.T, read func(context.Context) (*mvcc.View, error)) *mvcc.View {
	t.Helper()
	view, err := read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return view
}

// awaitView waits until a node's own view fulfills a condition, and asks no other node.
func awaitView(s *store.Store, holds func(*mvcc.View) bool) {
	for changed := s.Changed(); !holds(s.Current()); changed = s.Changed() {
		<-changed
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestWriteIsVisibleAtOnce(t *testing.T) {
	for _, nodes := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c := storetest.Start(t, nodes)
				for _, writer := range c.Nodes {
					for _, reader := range c.Nodes {
						revision := writer.Put("key", reader.Name)
						if got := writer.Store.Header().Revision; got != revision {
							t.Errorf("the header of %s has revision %d after it returned %d", writer.Name, got, revision)
						}
						if got := mustView(t, writer.Store.Serializable).Revision(); got != revision {
							t.Errorf("%s reads revision %d after it returned %d", writer.Name, got, revision)
						}
						revision = writer.Put("key", reader.Name)
						if got := mustView(t, reader.Store.Linearizable).Revision(); got != revision {
							t.Errorf("%s reads revision %d after %s returned %d", reader.Name, got, writer.Name, revision)
						}
					}
				}
			})
		})
	}
}

func TestCompactionIsVisibleAtOnceOnItsNode(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		follower := storetest.Start(t, 3).Follower()
		for range 20 {
			revision := follower.Put("key", "value")
			follower.Write(&mvcc.Request{Compact: &mvcc.Compact{Revision: revision}})
			if got := mustView(t, follower.Store.Serializable).Compacted(); got != revision {
				t.Fatalf("compacted at %d, want %d", got, revision)
			}
		}
	})
}

// Without help, Raft would send the commit index only after CommitTimeout.
func TestFollowersApplyWithoutWaitingForCommitTimeout(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := storetest.StartWith(t, storetest.Config{Nodes: 3, Tune: func(_ *storetest.Node, cfg *replica.Config) { cfg.CommitTimeout = time.Second }})
		leader, follower := c.Leader(), c.Follower()
		for range 10 {
			revision := leader.Put("key", "value")
			began := time.Now()
			awaitView(follower.Store, func(v *mvcc.View) bool { return v.Revision() == revision })
			if took := time.Since(began); took > roundTrip {
				t.Errorf("the follower applied a put %s after the leader", took)
			}

			// A Redis write is not announced, until a read needs it.
			leader.Redis("INCR", "n")
			time.Sleep(2 * roundTrip)
			_, wanted := leader.Store.Indexes()
			if _, applied := follower.Store.Indexes(); applied >= wanted {
				t.Errorf("the leader has announced the commit of a Redis write")
			}
			began = time.Now()
			mustView(t, follower.Store.Linearizable)
			if took := time.Since(began); took > roundTrip {
				t.Errorf("a read on the follower took %s, want one round trip", took)
			}
		}
	})
}

// Reads that wait at the same time take one round, and a call allocates nothing of its own.
func TestConcurrentReadsShareARound(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := storetest.Start(t, 3)
		for _, n := range []*storetest.Node{c.Leader(), c.Follower()} {
			const readers, reads = 100, 20
			began := time.Now()
			allocations := testing.AllocsPerRun(1, func() {
				began = time.Now()
				var wg sync.WaitGroup
				for range readers {
					wg.Go(func() {
						for range reads {
							if _, err := n.Store.Linearizable(context.Background()); err != nil {
								t.Error(err)
							}
						}
					})
				}
				wg.Wait()
			})
			// A read waits at most for the current round and the next.
			if took := time.Since(began); took > reads*2*roundTrip {
				t.Errorf("%s: the reads took %s", n.Name, took)
			}
			if perRead := allocations / (readers * reads); perRead > 3 {
				t.Errorf("%s: %.1f allocations per read", n.Name, perRead)
			}
		}
	})
}

// The majority is gone for longer than a Redis command would wait.
func TestRequestsWaitForALeader(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := storetest.Start(t, 3)
		survivor := c.Follower()
		before := survivor.Put("key", "old")
		others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *storetest.Node) bool { return n == survivor })
		for _, n := range others {
			n.Kill()
		}
		time.Sleep(time.Second)
		var wg sync.WaitGroup
		wg.Go(func() {
			if resp, err := survivor.Store.Write(t.Context(), putRequest("key", "new", 0)); err != nil || resp.Revision != before+1 {
				t.Errorf("write: %+v, %v", resp, err)
			}
		})
		wg.Go(func() {
			if _, err := survivor.Store.Linearizable(t.Context()); err != nil {
				t.Errorf("read: %v", err)
			}
		})
		time.Sleep(4 * time.Second)
		others[0].Start()
		wg.Wait()
	})
}

func TestNodeThatIsCutOff(t *testing.T) {
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c := storetest.Start(t, 3)
				n := map[string]*storetest.Node{"leader": c.Leader(), "follower": c.Follower()}[role]
				revision := n.Put("key", "old")
				mustView(t, n.Store.Serializable)
				lost := n.Store.LeaderLost()
				n.Isolate()
				newer := c.Leader().Put("key", "new")
				if isClosed(lost) {
					t.Error("LeaderLost is closed after an ordinary election")
				}
				if _, err := n.Store.Linearizable(t.Context()); !errors.Is(err, store.ErrNoLeader) {
					t.Errorf("linearizable read: %v", err)
				}
				began := time.Now()
				if _, err := n.Store.Write(t.Context(), putRequest("key", "lost", 0)); !errors.Is(err, store.ErrNoLeader) || time.Since(began) != 7*time.Second {
					t.Errorf("write: %v after %s", err, time.Since(began))
				}
				if got := mustView(t, n.Store.Serializable).Revision(); got != revision {
					t.Errorf("serializable read at revision %d, want %d", got, revision)
				}
				if n.Store.HasLeader() || !isClosed(lost) || !isClosed(n.Store.LeaderLost()) {
					t.Error("the node does not report that it has no leader")
				}
				n.Heal()
				testkit.Eventually(t, "LeaderLost to be open again", func() bool { return !isClosed(n.Store.LeaderLost()) })
				if got := mustView(t, n.Store.Linearizable).Revision(); got != newer {
					t.Errorf("revision %d in the end, want %d", got, newer)
				}
			})
		})
	}
}

func TestWriteInFlightIsUncertain(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		follower := storetest.Start(t, 3).Follower()
		follower.Put("key", "first")
		ctx, cancel := context.WithTimeout(t.Context(), storetest.Latency)
		defer cancel()
		if _, err := follower.Store.Write(ctx, putRequest("key", "second", 0)); !errors.Is(err, store.ErrUncertain) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}

// A node that has started and is cut off cannot know what it returned before, so it serves nothing.
func TestRestartedNodeDoesNotGoBack(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		// A comparison of the nodes' data would write an entry.
		c := storetest.StartWith(t, storetest.Config{Nodes: 3, Tune: func(_ *storetest.Node, cfg *replica.Config) { cfg.CompareInterval = -1 }})
		n := c.Follower()
		revision := n.Put("key", "value")
		header := n.Store.Header()
		_, index := c.Leader().Store.Indexes()
		n.Kill()
		n.Isolate()
		n.Start()
		if view, err := n.Store.Serializable(t.Context()); !errors.Is(err, store.ErrNoLeader) {
			t.Fatalf("got %v, %v", view, err)
		}
		n.Heal()
		if got := mustView(t, n.Store.Serializable).Revision(); got != revision {
			t.Errorf("revision %d, want %d", got, revision)
		}
		if got := n.Store.Header(); got != header {
			t.Errorf("header %+v, was %+v", got, header)
		}
		if _, got := c.Leader().Store.Indexes(); got != index {
			t.Errorf("the restart has written %d entries, although the settings are the same", got-index)
		}
	})
}

const outageTTL = 3 * time.Second

func TestLeaseSurvivesOutageAndThenExpires(t *testing.T) {
	testOutage(t, "failover", func(c *storetest.Cluster) {
		time.Sleep(outageTTL - 100*time.Millisecond)
		c.Leader().Isolate()
	})
	testOutage(t, "loss of the majority", func(c *storetest.Cluster) {
		c.Nodes[0].Isolate()
		c.Nodes[1].Isolate()
		time.Sleep(2 * outageTTL)
		c.Nodes[0].Heal()
		c.Nodes[1].Heal()
	})
	testOutage(t, "restart of all nodes from snapshots", func(c *storetest.Cluster) {
		for _, n := range c.Nodes {
			n.Replica.ShortenLog()
		}
		time.Sleep(time.Second)
		for _, n := range c.Nodes {
			n.Kill()
		}
		time.Sleep(time.Hour)
		for _, n := range c.Nodes {
			n.Start()
		}
	})
}

// testOutage checks that a lease survives an outage, and expires one TTL after it.
func testOutage(t *testing.T, name string, outage func(*storetest.Cluster)) {
	t.Run(name, func(t *testing.T) {
		testkit.Simulate(t, func(t *testing.T) {
			c := storetest.Start(t, 3)
			c.Leader().Write(&mvcc.Request{Grant: &mvcc.Grant{ID: 7, TTL: int64(outageTTL.Seconds())}})
			c.Leader().Write(putRequest("lock", "holder", 7))
			outage(c)
			ended := time.Now()
			follower := c.Follower()
			if mustView(t, follower.Store.Linearizable).Get([]byte("lock")) == nil {
				t.Fatal("the lease has not survived")
			}
			serving := time.Now()
			awaitView(follower.Store, func(v *mvcc.View) bool { return v.Get([]byte("lock")) == nil })
			if time.Since(ended) < outageTTL || time.Since(serving) > outageTTL+50*time.Millisecond {
				t.Errorf("the lease expired %s after the outage and %s after the first read", time.Since(ended), time.Since(serving))
			}
		})
	})
}

func TestSettingsTakeEffectBeforeRequests(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		settings := mvcc.Settings{Quota: 1 << 20, HistoryAge: time.Minute, Bridged: []string{"/backends/"}}
		n := storetest.StartWith(t, storetest.Config{Nodes: 3, Settings: settings}).Follower()
		got := n.Store.Current().Settings()
		if got.Quota != settings.Quota || got.HistoryAge != time.Minute || !slices.Contains(got.Bridged, "/backends/") {
			t.Errorf("settings: %+v", got)
		}
		if _, err := n.Store.Write(t.Context(), putRequest("key", strings.Repeat("x", 1<<20), 0)); !errors.Is(err, mvcc.ErrNoSpace) {
			t.Errorf("a put beyond the quota: %v", err)
		}
	})
}

// Prefixes that the keyspace refuses do not keep the API from starting with the other settings.
func TestRefusedPrefixesAreLeftOut(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		settings := mvcc.Settings{Quota: 1 << 20, Bridged: []string{strings.Repeat("x", 1<<20)}}
		got := storetest.StartWith(t, storetest.Config{Nodes: 1, Settings: settings}).Leader().Store.Current().Settings()
		if got.Quota != settings.Quota || len(got.Bridged) != 1 {
			t.Errorf("quota %d and %d prefixes", got.Quota, len(got.Bridged))
		}
	})
}

// While the disks are nearly full, a node restarts and serves reads.
func TestFullDisks(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(10 << 30)
		c := storetest.StartWith(t, storetest.Config{Nodes: 3, Tune: func(_ *storetest.Node, cfg *replica.Config) {
			open := cfg.Storage
			cfg.Storage = func(l hclog.Logger) (*logstore.Store, error) {
				s, err := open(l)
				s.Free = func() (int64, error) { return free.Load(), nil }
				return s, err
			}
		}})
		revision := c.Leader().Put("key", "value")
		free.Store(100 << 20)
		time.Sleep(5 * time.Second) // the first node to notice may transfer its leadership
		leader, follower := c.Leader(), c.Follower()
		follower.Stop()
		follower.Start()
		for _, n := range []*storetest.Node{leader, follower} {
			if got := mustView(t, n.Store.Linearizable).Revision(); got != revision {
				t.Errorf("%s: revision %d, want %d", n.Name, got, revision)
			}
			if _, err := n.Store.Write(t.Context(), putRequest("key", strings.Repeat("x", 1<<20), 0)); !errors.Is(err, mvcc.ErrNoSpace) || !strings.Contains(err.Error(), "disk") {
				t.Errorf("%s: put: %v", n.Name, err)
			}
		}
	})
}

func TestMembersAndMoveLeader(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := storetest.Start(t, 3)
		leader, follower := c.Leader(), c.Follower()
		before := follower.Store.Header()
		for i, m := range follower.Store.Members() {
			n := c.Nodes[i]
			header := n.Store.Header()
			want := store.Member{ID: header.MemberID, Name: n.Name, PeerURL: "http://" + n.Name + ":7000", ClientURL: "http://" + n.EtcdAddr(), Leader: n == leader}
			if m != want || header.ClusterID != before.ClusterID || header.ClusterID == 0 {
				t.Errorf("member %+v with header %+v, want %+v", m, header, want)
			}
		}
		if err := follower.Store.MoveLeader(t.Context(), 1); !errors.Is(err, store.ErrUnknownMember) {
			t.Errorf("move to an unknown member: %v", err)
		}
		for range 2 { // the second time it leads already
			if err := follower.Store.MoveLeader(t.Context(), before.MemberID); err != nil || c.Leader() != follower {
				t.Fatalf("move: %v", err)
			}
		}
		if term := follower.Store.Header().Term; term != before.Term+1 {
			t.Errorf("term %d after term %d", term, before.Term)
		}
	})
}

func TestBackup(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := storetest.Start(t, 3)
		want := c.Leader().Put("key", "the value in the backup")
		revision, r, err := c.Follower().Store.Backup(t.Context())
		if err != nil || revision != want {
			t.Fatalf("revision %d, want %d: %v", revision, want, err)
		}
		defer r.Close()
		var file strings.Builder
		if _, _, err := backup.Read(io.TeeReader(r, &file), func(keyspace.Stored) error { return nil }); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(file.String(), "the value in the backup") {
			t.Error("the backup lacks the key")
		}

		_, unread, err := c.Leader().Store.Backup(t.Context())
		if err != nil || unread.Close() != nil { // leaves no goroutine behind
			t.Fatal(err)
		}
	})
}

func TestStoppedNodeRefuses(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		n := storetest.Start(t, 3).Follower()
		n.Stop()
		if _, err := n.Store.Write(t.Context(), putRequest("key", "value", 0)); !errors.Is(err, store.ErrStopped) {
			t.Errorf("write: %v", err)
		}
		if _, err := n.Store.Linearizable(t.Context()); !errors.Is(err, store.ErrStopped) {
			t.Errorf("read: %v", err)
		}
	})
}
