package etcd

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/status"

	"pingd/integration/testkit"
	"pingd/kv/etcd/store/storetest"
)

// startCall makes a call in the background, and gives it a second to reach the point where it waits.
func startCall(call func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	time.Sleep(time.Second)
	return result
}

func TestLockService(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		client, locks, ctx := s.client(), v3lockpb.NewLockClient(s.dial()), t.Context()
		wait := func(ctx context.Context) (clientv3.LeaseID, <-chan error) {
			lease := must(client.Grant(ctx, 100))(t).ID
			return lease, startCall(func() error {
				return errorOf(locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("job"), Lease: int64(lease)}))
			})
		}
		session := must(concurrency.NewSession(client))(t)
		mutex := concurrency.NewMutex(session, "job")
		mustSucceed(t, mutex.Lock(ctx))

		impatientCtx, giveUp := context.WithCancel(ctx)
		defer giveUp()
		wait(impatientCtx)
		expiringLease, expiring := wait(ctx)
		firstLease, first := wait(ctx)
		_, second := wait(ctx)
		giveUp()
		must(client.Revoke(ctx, expiringLease))(t)
		checkText(t, status.Convert(<-expiring).Message(), concurrency.ErrSessionExpired.Error())
		testkit.Eventually(t, "the removal of the waiters that have left", func() bool { return s.Status().Keys == 3 })
		time.Sleep(time.Second)
		if len(first)+len(second) > 0 {
			t.Fatal("the lock has two owners")
		}

		mustSucceed(t, mutex.Unlock(ctx))
		mustSucceed(t, <-first)
		if err := mutex.TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) || len(second) > 0 {
			t.Fatalf("the lock has two owners: %v", err)
		}
		again := must(locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("job"), Lease: int64(firstLease)}))(t)
		checkText(t, string(again.Key), fmt.Sprintf("job/%x", firstLease))
		must(locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: again.Key}))(t)
		mustSucceed(t, <-second)
	})
}

// A client repeats a call whose response it has lost. If that call fails, the client may still own the lock.
func TestFailedCallOfOwnerKeepsLock(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s, ctx := startCluster(t, 3, nil).follower(), t.Context()
		locks := v3lockpb.NewLockClient(s.dial())
		request := &v3lockpb.LockRequest{Name: []byte("job"), Lease: int64(must(s.client().Grant(ctx, 100))(t).ID)}
		key := must(locks.Lock(ctx, request))(t).Key
		for patience := storetest.Latency; patience < 20*storetest.Latency; patience += storetest.Latency {
			impatient, cancel := context.WithTimeout(ctx, patience)
			_, _ = locks.Lock(impatient, request) // either result is valid
			cancel()
			time.Sleep(100 * time.Millisecond)
			if must(s.store.Linearizable(ctx))(t).Get(key) == nil {
				t.Fatalf("a call with a timeout of %v has released the lock", patience)
			}
		}
	})
}

func TestElectionService(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		elections, ctx := v3electionpb.NewElectionClient(s.dial()), t.Context()
		name := &v3electionpb.LeaderRequest{Name: []byte("primary")}
		checkText(t, status.Convert(errorOf(elections.Leader(ctx, name))).Message(), concurrency.ErrElectionNoLeader.Error())
		observer := must(elections.Observe(ctx, name))(t)
		time.Sleep(time.Second)

		leader := must(elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: name.Name, Value: []byte("a")}))(t).Leader
		rival := startCall(func() error {
			return errorOf(elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: name.Name, Value: []byte("b")}))
		})
		proclaim := &v3electionpb.ProclaimRequest{Leader: leader, Value: []byte("a2")}
		must(elections.Proclaim(ctx, proclaim))(t)
		if kv := must(elections.Leader(ctx, name))(t).Kv; string(kv.Value) != "a2" || kv.Lease == 0 || len(rival) > 0 {
			t.Errorf("the leader is %v, and %d rivals have won", kv, len(rival))
		}
		must(elections.Resign(ctx, &v3electionpb.ResignRequest{Leader: leader}))(t)
		mustSucceed(t, <-rival)
		checkText(t, status.Convert(errorOf(elections.Proclaim(ctx, proclaim))).Message(), concurrency.ErrElectionNotLeader.Error())
		for _, want := range []string{"a", "a2", "b"} {
			checkText(t, string(must(observer.Recv())(t).Kv.Value), want)
		}
		if errorOf(elections.Resign(ctx, &v3electionpb.ResignRequest{})) == nil || s.api.Panics() > 0 {
			t.Error("a request without a leader was not refused")
		}
	})
}
