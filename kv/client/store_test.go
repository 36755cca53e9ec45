package client_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv"
	"pingd/kv/client"
)

// storeNode is one node of a real store.
type storeNode struct {
	*kv.Node
	name, machine, redis string
	stop                 context.CancelFunc
	done                 chan error
}

// shutDown stops the node and waits for it. It may be called again.
func (sn *storeNode) shutDown(t *testing.T) {
	t.Helper()
	sn.stop()
	if err := <-sn.done; err != nil {
		t.Errorf("node %s: %v", sn.name, err)
	}
	sn.done <- nil // for the next call
}

// machineOf returns the address of the machine of node i.
func machineOf(i int) string { return fmt.Sprint("10.0.0.", i+1) }

// startStore starts a cluster of n nodes, each on its own simulated machine.
func startStore(t *testing.T, n int) []*storeNode {
	t.Helper()
	var redis, raft []net.Listener
	var join []string
	for i := range n {
		redis = append(redis, testkit.ListenOn(t, machineOf(i)+":6379"))
		raft = append(raft, testkit.ListenOn(t, machineOf(i)+":7000"))
		join = append(join, redis[len(redis)-1].Addr().String())
	}
	booted := time.Now().Add(-time.Hour)
	nodes := make([]*storeNode, n)
	for i := range n {
		name := fmt.Sprint("n", i)
		dial := testkit.Network(t).Host(machineOf(i)).Dial
		node, err := kv.New(kv.Config{
			Name: name, Dir: t.TempDir(), Redis: redis[i], Raft: raft[i], Join: join, Expect: n,
			Advertised: kv.Addresses{Redis: join[i], Raft: raft[i].Addr().String()},
			Dial:       func(ctx context.Context, addr, _ string) (net.Conn, error) { return dial(ctx, addr) },
			DialBus:    dial,
			Clock:      func() time.Duration { return time.Since(booted) },
			Reserve:    -1, // the free space of the real disk does not matter
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		sn := &storeNode{Node: node, name: name, machine: machineOf(i), redis: join[i], stop: cancel, done: make(chan error, 1)}
		go func() { sn.done <- node.Run(ctx) }()
		nodes[i] = sn
		t.Cleanup(func() { sn.shutDown(t) })
	}
	return nodes
}

func awaitLeader(t *testing.T, nodes []*storeNode) *storeNode {
	t.Helper()
	var leader *storeNode
	testkit.Eventually(t, "a leader", func() bool {
		i := slices.IndexFunc(nodes, func(sn *storeNode) bool { return sn.Replica().IsLeader() })
		if i < 0 {
			return false
		}
		leader = nodes[i]
		return true
	})
	return leader
}

// writeWithRetry runs a command until it succeeds. The command must be safe to run twice, because a
// change of leader leaves its outcome unknown.
func writeWithRetry(ctx context.Context, t *testing.T, c *client.Client, args ...any) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprint("the reply to ", args[0]), func() bool {
		_, err := c.Do(ctx, args...)
		if err != nil && !errors.Is(err, client.ErrUncertain) && !errors.Is(err, client.ErrUnavailable) {
			t.Fatal(err)
		}
		return err == nil
	})
}

// When the leader stops, no number of a counter is missing or repeated, the lease holds and the
// watch misses no change.
func TestRealStoreLosesItsLeader(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		nodes := startStore(t, 3)
		c := newClient(t, "", nodes[0].redis)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()

		var wg sync.WaitGroup
		defer wg.Wait()
		background, stop := context.WithCancel(ctx)
		defer stop()
		wg.Go(func() {
			if err := c.Lease(background, "/app/a", "h:1", 2*time.Second); err != nil {
				t.Errorf("Lease: %v", err)
			}
		})
		var mu sync.Mutex
		seen := map[string]string{}
		wg.Go(func() {
			err := c.Watch(background, "/app/", func(m map[string]string) {
				mu.Lock()
				seen = m
				mu.Unlock()
			})
			if !errors.Is(err, context.Canceled) {
				t.Errorf("Watch: %v", err)
			}
		})
		awaitWatched := func(want map[string]string) {
			t.Helper()
			testkit.Eventually(t, fmt.Sprint("list ", want), func() bool {
				mu.Lock()
				defer mu.Unlock()
				return maps.Equal(seen, want)
			})
		}
		awaitWatched(map[string]string{"/app/a": "h:1"})

		next := int64(1)
		var longest time.Duration
		// count increments the counter twice per round, and checks the numbers.
		count := func(rounds int) {
			t.Helper()
			for range rounds {
				start := time.Now()
				got, err := c.OnceIncr(ctx, "hits", time.Minute, []string{fmt.Sprint("x", next), fmt.Sprint("y", next)})
				if want := []int64{next, next + 1}; err != nil || !slices.Equal(got, want) {
					t.Fatalf("got %v %v, want %v", got, err, want)
				}
				next += 2
				longest = max(longest, time.Since(start))
			}
		}
		count(50)
		testkit.Eventually(t, "the members' addresses", func() bool {
			members, err := c.Members(ctx)
			if err != nil {
				t.Fatalf("Members: %v", err)
			}
			return len(members) == 3 && !slices.ContainsFunc(members, func(m client.Member) bool { return m.Redis == "" })
		})
		oldLeader := awaitLeader(t, nodes)
		ended := make(chan struct{})
		go func() { oldLeader.shutDown(t); close(ended) }()
		count(100)
		<-ended
		count(50)
		if longest > 2*time.Second {
			t.Errorf("a call took %v", longest)
		}
		writeWithRetry(ctx, t, c, "SET", "/app/b", "h:2")
		awaitWatched(map[string]string{"/app/a": "h:1", "/app/b": "h:2"})
		writeWithRetry(ctx, t, c, "FLUSHALL")
		awaitWatched(map[string]string{"/app/a": "h:1"}) // the lease writes its key again
		stop()
		wg.Wait()
		if got, err := c.Do(ctx, "GET", "/app/a"); got != nil || err != nil {
			t.Errorf("the lease's key still exists: %v %v", got, err)
		}
	})
}

// Commands with the same token get the same reply.
func TestRealStoreOnce(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		nodes := startStore(t, 1)
		c := newClient(t, "", nodes[0].redis)
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		for range 3 {
			if got, err := c.Once(ctx, time.Minute, "tok", "INCRBY", "n", 5); got != int64(5) || err != nil {
				t.Fatalf("%v %v", got, err)
			}
		}
		peers, err := client.Peers(ctx, client.ForTier(t, client.Config{Addrs: []string{nodes[0].redis}}))
		if err != nil || len(peers) != 1 {
			t.Errorf("Peers: %s %v", peers, err)
		}
		if st, err := c.Status(ctx); err != nil || len(st) == 0 {
			t.Errorf("Status: %s %v", st, err)
		}
	})
}
