//go:build e2e

package etcd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"golang.org/x/sync/errgroup"

	"pingd/integration/testkit"
)

// The recipes of the Go client work for clients that are connected to different nodes.
func TestGoClientRecipes(t *testing.T) {
	t.Parallel()
	leader, followers := startCluster(t).roles(t)
	clients := []*clientv3.Client{connect(t, followers[0]), connect(t, followers[1]), connect(t, leader)}
	t.Run("mutex", func(t *testing.T) { testMutex(t, clients) })
	t.Run("election", func(t *testing.T) { testElection(t, clients) })
	t.Run("STM", func(t *testing.T) { testSTM(t, clients) })
}

func newSession(t *testing.T, client *clientv3.Client) *concurrency.Session {
	t.Helper()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(3600))
	must(t, err)
	t.Cleanup(session.Orphan)
	return session
}

// readNumber returns the value of a key, or 0 if the key is missing.
func readNumber(ctx context.Context, client *clientv3.Client, key string) (int, error) {
	response, err := client.Get(ctx, key)
	if err != nil || len(response.Kvs) == 0 {
		return 0, err
	}
	return strconv.Atoi(string(response.Kvs[0].Value))
}

func expectNumber(t *testing.T, client *clientv3.Client, key string, want int) {
	t.Helper()
	if got, err := readNumber(testkit.Context(t), client, key); err != nil || got != want {
		t.Errorf("%s is %d with the error %v, want %d", key, got, err, want)
	}
}

// testMutex increments a number with a separate read and write, which only the mutex protects.
func testMutex(t *testing.T, clients []*clientv3.Client) {
	const rounds = 20
	group, ctx := errgroup.WithContext(testkit.Context(t))
	for _, client := range clients {
		mutex := concurrency.NewMutex(newSession(t, client), "/mutex")
		group.Go(func() error {
			for range rounds {
				if err := mutex.Lock(ctx); err != nil {
					return err
				}
				n, readErr := readNumber(ctx, client, "/protected")
				_, writeErr := client.Put(ctx, "/protected", strconv.Itoa(n+1))
				if err := errors.Join(readErr, writeErr, mutex.Unlock(ctx)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	must(t, group.Wait())
	expectNumber(t, clients[0], "/protected", rounds*len(clients))
}

// testElection lets a candidate win when the lease of the elected client expires.
func testElection(t *testing.T, clients []*clientv3.Client) {
	ctx := testkit.Context(t)
	firstSession := newSession(t, clients[0])
	first, second := concurrency.NewElection(firstSession, "/election"), concurrency.NewElection(newSession(t, clients[1]), "/election")
	must(t, first.Campaign(ctx, "first"))
	observed := concurrency.NewElection(newSession(t, clients[2]), "/election").Observe(ctx)
	expectLeader := func(want string) {
		t.Helper()
		if response := <-observed; len(response.Kvs) != 1 || string(response.Kvs[0].Value) != want {
			t.Fatalf("the observer sees %v, want %s", response.Kvs, want)
		}
	}
	expectLeader("first")
	elected := make(chan error, 1)
	go func() { elected <- second.Campaign(ctx, "second") }()
	must(t, first.Proclaim(ctx, "still first"))
	expectLeader("still first")

	// Move the leader's key to a short lease that nobody renews.
	testkit.Await(t, func(ctx context.Context) error {
		lease, err := clients[0].Grant(ctx, 2)
		if err == nil {
			_, err = clients[0].Put(ctx, first.Key(), "", clientv3.WithIgnoreValue(), clientv3.WithLease(lease.ID))
		}
		return err
	})
	expectLeader("still first")
	must(t, <-elected)
	expectLeader("second")
	if err := first.Proclaim(ctx, "too late"); !errors.Is(err, concurrency.ErrElectionNotLeader) {
		t.Errorf("the former leader proclaims with the error %v", err)
	}
}

// testSTM moves amounts between accounts concurrently. Every transaction must see a sum of zero.
func testSTM(t *testing.T, clients []*clientv3.Client) {
	const rounds = 20
	group, ctx := errgroup.WithContext(testkit.Context(t))
	for i, client := range clients {
		transfer := func(stm concurrency.STM) error {
			from, _ := strconv.Atoi(stm.Get("/account/from"))
			to, _ := strconv.Atoi(stm.Get("/account/to"))
			if from+to != 0 {
				return fmt.Errorf("a transaction sees the balances %d and %d", from, to)
			}
			stm.Put("/account/from", strconv.Itoa(from-i-1))
			stm.Put("/account/to", strconv.Itoa(to+i+1))
			return nil
		}
		group.Go(func() error {
			for range rounds {
				if _, err := concurrency.NewSTM(client, transfer, concurrency.WithAbortContext(ctx)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	must(t, group.Wait())
	expectNumber(t, clients[0], "/account/to", rounds*(1+2+3))
}
