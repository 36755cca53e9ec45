//go:build deep

package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// A follower sends a blocked pop to the leader in a protocol of their own, which must work between
// versions. Whichever version leads, a client that blocks on any node gets an element that is
// pushed on any node, and the element leaves the list.
func TestBlockedPopsWorkBetweenVersions(t *testing.T) {
	ctx := testkit.Context(t)
	config := procs.ClusterConfig{Binary: releasedBinary(t, previousRelease), Stores: 3}
	cluster, err := procs.StartCluster(ctx, procs.ForTest(t), config)
	if err != nil {
		t.Fatal(err)
	}
	upgraded, released := cluster.Stores[0], cluster.Stores[1]
	upgraded.Use(pingdPath(t))
	if err := errors.Join(upgraded.Terminate(ctx), upgraded.Restart(ctx)); err != nil {
		t.Fatal(err)
	}
	for _, wantLeader := range []*procs.Node{upgraded, released} {
		testkit.Await(t, func(ctx context.Context) error {
			leader, err := cluster.WaitHealthy(ctx)
			if err != nil || leader == wantLeader {
				return err
			}
			_, err = respclient.Ask(ctx, leader.Redis, "PINGD", "TRANSFER", wantLeader.Name())
			return errors.Join(fmt.Errorf("%s is not the leader", wantLeader.Name()), err)
		})
		for _, consumer := range cluster.Stores {
			for _, producer := range cluster.Stores {
				key := fmt.Sprintf("led by %s, from %s to %s", wantLeader.Name(), producer.Name(), consumer.Name())
				expectBlockedPopIsServed(t, consumer, producer, key)
			}
		}
	}
}

// expectBlockedPopIsServed blocks a BLPOP on consumer, and then pushes one element on producer.
func expectBlockedPopIsServed(t *testing.T, consumer, producer *procs.Node, key string) {
	t.Helper()
	ctx := testkit.Context(t)
	conn, err := respclient.Dial(ctx, consumer.Redis)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	blpop := respclient.AppendCommand(nil, "BLPOP", key, "0")
	if err := errors.Join(conn.SetDeadline(time.Now().Add(testkit.Patience)), conn.Send(blpop)); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the client to block", func() bool {
		clients, err := respclient.Ask(ctx, consumer.Redis, "CLIENT", "LIST")
		return err == nil && strings.Contains(clients.Text, " flags=b ")
	})
	if _, err := respclient.Ask(ctx, producer.Redis, "RPUSH", key, "job"); err != nil {
		t.Fatal(err)
	}
	if reply, err := conn.Read(); err != nil || len(reply.Items) != 2 || reply.Items[1].Text != "job" {
		t.Fatalf("%s: BLPOP returned %+v, %v", key, reply, err)
	}
	if length, err := respclient.Ask(ctx, producer.Redis, "LLEN", key); err != nil || length.Int != 0 {
		t.Errorf("%s: the list still has %d elements, %v", key, length.Int, err)
	}
}
