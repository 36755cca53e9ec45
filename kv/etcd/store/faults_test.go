package store_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/store/storetest"
	"pingd/kv/replica"
	"pingd/kv/replica/logstore"
)

// While full disks block the log, nobody can renew a lease, so the time does not count.
func TestLeaseSurvivesFullDisks(t *testing.T) {
	const ttl = 3 * time.Second
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				var free atomic.Int64
				free.Store(10 << 30)
				c := storetest.StartWith(t, storetest.Config{Nodes: nodes, Tune: func(_ *storetest.Node, cfg *replica.Config) {
					open := cfg.Storage
					cfg.Storage = func(l hclog.Logger) (*logstore.Store, error) {
						s, err := open(l)
						s.Free = func() (int64, error) { return free.Load(), nil }
						return s, err
					}
				}})
				n := c.Leader()
				n.Write(&mvcc.Request{Grant: &mvcc.Grant{ID: 7, TTL: int64(ttl.Seconds())}})
				n.Write(putRequest("lock", "holder", 7))
				free.Store(0)
				time.Sleep(3 * ttl)
				// A leader that is the first to notice its full disk may give up its leadership.
				_, err := n.Store.Write(t.Context(), &mvcc.Request{Renew: &mvcc.Renew{IDs: []int64{7}}})
				if !errors.Is(err, mvcc.ErrNoSpace) && !errors.Is(err, store.ErrNoLeader) {
					t.Fatalf("renewal during the stall: %v", err)
				}
				free.Store(10 << 30)
				ended := time.Now()
				awaitView(n.Store, func(v *mvcc.View) bool { return v.Get([]byte("lock")) == nil })
				if took := time.Since(ended); took < ttl || took > ttl+2*time.Second {
					t.Errorf("the lease expired %s after the stall, want %s", took, ttl)
				}
			})
		})
	}
}

// slowLog is a log whose writes take as long as delay says.
type slowLog struct {
	raft.LogStore
	delay *atomic.Int64
}

func (l slowLog) StoreLogs(entries []*raft.Log) error {
	time.Sleep(time.Duration(l.delay.Load()))
	return l.LogStore.StoreLogs(entries)
}

// The followers still respond to heartbeats, so no new term extends the lease.
func TestLeaseSurvivesHangingDisksAndThenExpires(t *testing.T) {
	const ttl, hang = 3 * time.Second, 4 * time.Second
	for name, recovers := range map[string]bool{"one hang": true, "slow for good": false} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				delays := map[string]*atomic.Int64{}
				c := storetest.StartWith(t, storetest.Config{Nodes: 3, Tune: func(n *storetest.Node, cfg *replica.Config) {
					parts := logstore.MemoryParts()
					delays[n.Name] = new(atomic.Int64)
					parts.Logs = slowLog{LogStore: parts.Logs, delay: delays[n.Name]}
					cfg.Storage = func(hclog.Logger) (*logstore.Store, error) { return logstore.NewStore(cfg.Dir, parts), nil }
				}})
				leader := c.Leader()
				delayFollowers := func(d time.Duration) {
					for name, delay := range delays {
						if name != leader.Name {
							delay.Store(int64(d))
						}
					}
				}
				defer delayFollowers(0)
				leader.Write(&mvcc.Request{Grant: &mvcc.Grant{ID: 7, TTL: int64(ttl.Seconds())}})
				leader.Write(putRequest("lock", "holder", 7))
				delayFollowers(hang)
				if recovers {
					time.AfterFunc(time.Second, func() { delayFollowers(0) })
				}
				began := time.Now()
				// The result may be unknown, because it takes too long.
				_, _ = leader.Store.Write(t.Context(), &mvcc.Request{Renew: &mvcc.Renew{IDs: []int64{7}}})
				awaitView(leader.Store, func(v *mvcc.View) bool { return v.Get([]byte("lock")) == nil })
				if took := time.Since(began); took < hang+ttl-time.Millisecond || took > 5*hang {
					t.Errorf("the lease expired %s after the renewal was sent", took)
				}
			})
		})
	}
}

// The rebuilt node gets keys, history and leases from the leader, and serves nothing before that.
func TestDivergedNodeServesAgainAfterItsRebuild(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := storetest.StartWith(t, storetest.Config{Nodes: 3, Tune: func(_ *storetest.Node, cfg *replica.Config) {
			cfg.CompareInterval = -1
			cfg.Storage = func(l hclog.Logger) (*logstore.Store, error) { // a rebuild moves files
				s, err := logstore.OpenSized(cfg.Dir, logstore.WAL, l, 1<<20)
				if err == nil {
					s.Free = func() (int64, error) { return 10 << 30, nil }
				}
				return s, err
			}
		}})
		good, bad := c.Leader(), c.Follower()
		good.Write(&mvcc.Request{Grant: &mvcc.Grant{ID: 7, TTL: 3600}})
		old := good.Put("key", "old")
		revision := good.Write(putRequest("key", "right", 7)).Revision
		good.Replica.ShortenLog()
		mustView(t, bad.Store.Linearizable)
		bad.Replica.Engine().Apply(engine.Stamp{}, []engine.Command{engine.EtcdCommand(putRequest("key", "wrong", 0))}, &engine.Replies{})
		if _, err := good.Replica.Compare(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := bad.AwaitExit(); !errors.Is(err, replica.ErrRebuild) {
			t.Fatalf("the diverged node exited with %v", err)
		}

		bad.Isolate()
		bad.Start()
		if view, err := bad.Store.Serializable(t.Context()); !errors.Is(err, store.ErrNoLeader) {
			t.Fatalf("read from the empty node: %v, %v", view, err)
		}
		bad.Heal()
		c.AwaitReady()
		view := mustView(t, bad.Store.Serializable)
		if kv := view.Get([]byte("key")); view.Revision() != revision || kv == nil || string(kv.Value) != "right" || kv.Lease != 7 {
			t.Errorf("revision %d with %+v, want revision %d", view.Revision(), kv, revision)
		}
		result, err := view.Read(&mvcc.Op{Range: &mvcc.Range{KeyRange: mvcc.KeyRange{Key: []byte("key")}, Revision: old}})
		if err != nil || len(result.Range.KVs) != 1 || string(result.Range.KVs[0].Value) != "old" {
			t.Errorf("read at revision %d: %+v, %v", old, result.Range, err)
		}
		bad.Write(&mvcc.Request{Revoke: &mvcc.Revoke{ID: 7}})
		awaitView(bad.Store, func(v *mvcc.View) bool { return v.Get([]byte("key")) == nil })
	})
}
