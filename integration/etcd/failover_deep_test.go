//go:build deep

package etcd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// A lease outlasts a loss of the majority that is longer than its TTL, and expires afterwards if
// nobody renews it.
func TestLeaseOutlastsALongOutage(t *testing.T) {
	t.Parallel()
	const ttl = 8
	c := startCluster(t)
	leader, followers := c.roles(t)
	client := connect(t, followers[0])
	lease, err := client.Grant(testkit.Context(t), ttl)
	must(t, err)
	_, err = client.Put(testkit.Context(t), "/lock", "1", clientv3.WithLease(lease.ID))
	must(t, err)
	must(t, errors.Join(leader.Kill(), followers[1].Kill()))
	time.Sleep((ttl + 2) * time.Second)
	must(t, errors.Join(leader.Restart(testkit.Context(t)), followers[1].Restart(testkit.Context(t))))
	testkit.Await(t, func(ctx context.Context) error {
		_, err := client.Put(ctx, "/other", "1")
		return err
	})
	expectNumber(t, client, "/lock", 1)
	testkit.Eventually(t, "the lease to expire", func() bool {
		n, err := readNumber(testkit.Context(t), client, "/lock")
		return err == nil && n == 0
	})
}

// releaseWithoutEtcd is the commit of pingd 0.2.
const releaseWithoutEtcd = "84128006429b7a0cf7d78c8d3a239a2214a5405f"

// During a rolling upgrade, the new nodes have --etcd-addr. They refuse etcd's writes and serve Redis
// clients until the last old node is upgraded. Then etcd's API works without another restart, and
// shows the backends that were registered before.
func TestRollingUpgradeEnablesEtcd(t *testing.T) {
	t.Parallel()
	old, err := procs.BuildAt(t.Context(), t.TempDir(), releaseWithoutEtcd, "cmd/pingd")
	must(t, err)
	lab := procs.ForTest(t)
	started, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: old, Stores: 3, StoreArgs: []string{procs.CalmElections}})
	must(t, err)
	c := &cluster{Cluster: started, lab: lab}
	redis := func(node *procs.Node, words ...string) {
		t.Helper()
		c.roles(t)
		_, err := respclient.Ask(testkit.Context(t), node.Redis, words...)
		must(t, err)
	}
	upgrade := func(node *procs.Node) {
		t.Helper()
		node.Etcd = testkit.Addr(t)
		node.Use(pingdBinary, "--etcd-addr="+node.Etcd)
		must(t, errors.Join(node.Terminate(testkit.Context(t)), node.Restart(testkit.Context(t))))
	}
	redis(c.Stores[0], "SET", "/app/servers/early", "127.0.0.1:9")

	last := c.Stores[2]
	for _, node := range c.Stores[:2] {
		upgrade(node)
		client := connect(t, node)
		for _, wanted := range []*procs.Node{node, last} { // each version leads once
			testkit.Await(t, func(ctx context.Context) error {
				leader, _ := c.roles(t)
				if leader == wanted {
					return nil
				}
				_, err := respclient.Ask(ctx, leader.Redis, "PINGD", "TRANSFER", wanted.Name())
				return errors.Join(err, fmt.Errorf("%s is not the leader", wanted.Name()))
			})
			if _, err := client.Put(testkit.Context(t), "/too-early", "1"); err == nil || !strings.Contains(err.Error(), "every store node") {
				t.Errorf("while %s leads, a put to %s has the error %v", wanted.Name(), node.Name(), err)
			}
			redis(node, "INCR", "writes")
		}
	}
	upgrade(last)
	c.awaitService(t)

	for _, node := range c.Stores {
		client := connect(t, node)
		response, err := client.Get(testkit.Context(t), "/", clientv3.WithPrefix())
		must(t, err)
		if len(response.Kvs) != 1 || string(response.Kvs[0].Key) != "/app/servers/early" {
			t.Errorf("%s has the keys %v, want only the backend", node.Name(), response.Kvs)
		}
		if writes, err := respclient.Ask(testkit.Context(t), node.Redis, "GET", "writes"); err != nil || writes.Text != "4" {
			t.Errorf("%s counts %q writes with the error %v, want 4", node.Name(), writes.Text, err)
		}
	}
	writer := startSequenceWriter(t, connect(t, c.Stores[0]))
	writer.awaitProgress(t)
	writer.stop()
	expectSequence(t, watchSequence(t, connect(t, last)), writer.committed.Load())
}
