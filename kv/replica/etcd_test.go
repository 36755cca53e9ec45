package replica_test

import (
	"errors"
	"os"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/store/storetest"
	"pingd/kv/replica"
	"pingd/kv/replica/fsm"
)

var etcdPut = &mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte("key"), Value: []byte("value")}}}

// While one node is older, etcd's API is refused, and the log gets nothing that this node could not
// apply or would drop from its snapshots. After its upgrade the API starts by itself.
func TestEtcdWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		upgraded := false
		c := storetest.New(t, storetest.Config{Nodes: 3, Tune: func(n *storetest.Node, cfg *replica.Config) {
			if n.Name == "n1" && !upgraded {
				cfg.SetLevel(fsm.EtcdLevel - 1)
				cfg.Self.Etcd = ""
			}
		}})
		for _, n := range c.Nodes {
			n.Start()
		}
		old, leader := c.Nodes[0], c.Leader()
		time.Sleep(2 * time.Second) // all members have announced themselves
		_, before := leader.Store.Indexes()
		for _, n := range c.Nodes[1:] {
			_, writeErr := n.Store.Write(t.Context(), etcdPut)
			_, readErr := n.Store.Serializable(t.Context())
			if !errors.Is(writeErr, store.ErrNotUpgraded) || !errors.Is(readErr, store.ErrNotUpgraded) {
				t.Errorf("%s: %v, %v", n.Name, writeErr, readErr)
			}
		}
		time.Sleep(5 * time.Second)
		if _, after := leader.Store.Indexes(); after != before {
			t.Errorf("the idle cluster has written %d entries", after-before)
		}
		for _, m := range old.Replica.Members() {
			if m.Redis == "" || m.Etcd != "" {
				t.Errorf("the older node has the record %+v", m)
			}
		}

		old.Stop()
		upgraded = true
		old.Start()
		c.AwaitReady() // includes the URLs of all members
		for _, n := range c.Nodes {
			n.Write(etcdPut)
		}
	})
}

// A diverged node serves no request, and its watches get no further events.
func TestDivergedNodeRefusesEtcdRequests(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := storetest.StartWith(t, storetest.Config{Nodes: 3, Tune: func(_ *storetest.Node, cfg *replica.Config) {
			cfg.CompareInterval = -1
			if err := os.MkdirAll(cfg.Dir, 0o700); err != nil { // for the record of the divergence
				t.Fatal(err)
			}
		}})
		good, bad := c.Leader(), c.Follower()
		bad.Replica.Engine().Apply(engine.Stamp{}, []engine.Command{engine.EtcdCommand(etcdPut)}, &engine.Replies{})
		if _, err := good.Replica.Compare(t.Context()); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "the node to learn that it has diverged", bad.Replica.Diverged)
		view := bad.Store.Current()
		good.Write(etcdPut)
		testkit.Eventually(t, "the node to apply the put", func() bool { return bad.Replica.Engine().Etcd() != view })
		if bad.Store.Current() != view {
			t.Error("the view of the diverged node advances")
		}
		_, writeErr := bad.Store.Write(t.Context(), etcdPut)
		_, linearizableErr := bad.Store.Linearizable(t.Context())
		_, serializableErr := bad.Store.Serializable(t.Context())
		for i, err := range []error{writeErr, linearizableErr, serializableErr} {
			if !errors.Is(err, store.ErrDiverged) {
				t.Errorf("call %d returns %v", i, err)
			}
		}
		bad.Kill()
	})
}
