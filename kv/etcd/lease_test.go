package etcd

import (
	"errors"
	"io"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"pingd/integration/testkit"
)

func TestLeases(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s, ctx := startCluster(t, 3, nil).follower(), t.Context()
		conn := s.dial()
		leases := pb.NewLeaseClient(conn)
		describe := func(want string) {
			t.Helper()
			s.checkResponse(must(leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 5, Keys: true}))(t), want)
		}
		s.checkResponse(must(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 5, TTL: 4}))(t), `header{revision:1} ID:5 TTL:4`)
		checkStatus(t, errorOf(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 5, TTL: 4})), rpctypes.ErrGRPCLeaseExist)
		checkStatus(t, errorOf(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 1 << 40})), rpctypes.ErrGRPCLeaseTTLTooLarge)
		must(pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k"), Lease: 5}))(t)
		time.Sleep(2500 * time.Millisecond)
		describe(`header{revision:2} ID:5 TTL:1 grantedTTL:4 keys:"k"`)

		keepAlive := must(leases.LeaseKeepAlive(ctx))(t)
		mustSucceed(t, keepAlive.Send(&pb.LeaseKeepAliveRequest{ID: 5}))
		mustSucceed(t, keepAlive.Send(&pb.LeaseKeepAliveRequest{ID: 6}))
		mustSucceed(t, keepAlive.CloseSend())
		s.checkResponse(must(keepAlive.Recv())(t), `header{revision:2} ID:5 TTL:4`)
		s.checkResponse(must(keepAlive.Recv())(t), `header{revision:2} ID:6`)
		if _, err := keepAlive.Recv(); !errors.Is(err, io.EOF) {
			t.Errorf("after the last request: %v", err)
		}
		describe(`header{revision:2} ID:5 TTL:3 grantedTTL:4 keys:"k"`)
		s.checkResponse(must(leases.LeaseLeases(ctx, &pb.LeaseLeasesRequest{}))(t), `header{revision:2} leases{ID:5}`)

		s.checkResponse(must(leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 5}))(t), `header{revision:3}`)
		checkStatus(t, errorOf(leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 5})), rpctypes.ErrGRPCLeaseNotFound)
		describe(`header{revision:3} ID:5 TTL:-1`)
	})
}

func TestKeepAlivesShareLogEntries(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, nil).leader()
		count := testkit.Cases(2000, 100_000)
		keepAlive := must(pb.NewLeaseClient(s.dial()).LeaseKeepAlive(t.Context()))(t)
		before, _ := s.store.Indexes()
		go func() {
			for id := range int64(count) {
				_ = keepAlive.Send(&pb.LeaseKeepAliveRequest{ID: id}) // Recv reports errors
			}
		}()
		for id := range int64(count) {
			if r := must(keepAlive.Recv())(t); r.ID != id {
				t.Fatalf("response %d is for the lease %d", id, r.ID)
			}
		}
		if after, _ := s.store.Indexes(); int(after-before) > count/100 {
			t.Errorf("%d renewals took %d log entries", count, after-before)
		}
	})
}

func TestKeepAliveStreamThatIsNotRead(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		conn := s.dial()
		keepAlive := must(pb.NewLeaseClient(conn).LeaseKeepAlive(t.Context()))(t)
		const limit = 100_000
		sent := make(chan struct{}, limit)
		go func() {
			for len(sent) < limit && keepAlive.Send(&pb.LeaseKeepAliveRequest{ID: 1 << 60}) == nil {
				sent <- struct{}{}
			}
		}()
		time.Sleep(time.Second)
		if len(sent) == limit {
			t.Error("the server keeps accepting requests whose responses are not read")
		}
		must(pb.NewLeaseClient(conn).LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 5}))(t)
	})
}
