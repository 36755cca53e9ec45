package etcd

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"pingd/integration/testkit"
	"pingd/kv/backup"
)

func TestMembersAndLeadership(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cluster, ctx := startCluster(t, 3, nil), t.Context()
		leader, follower := cluster.leader(), cluster.follower()
		leaderID, followerID := leader.store.Header().MemberID, follower.store.Header().MemberID
		revision := follower.put("k", "v")
		var urls []string
		for _, member := range must(follower.client().MemberList(ctx))(t).Members {
			urls = append(urls, member.ClientURLs...)
		}
		slices.Sort(urls)
		checkText(t, strings.Join(urls, " "), "http://n1:2379 http://n2:2379 http://n3:2379")

		atLeader, atFollower := pb.NewMaintenanceClient(leader.dial()), pb.NewMaintenanceClient(follower.dial())
		report := must(atFollower.Status(ctx, &pb.StatusRequest{}))(t)
		if report.Leader != leaderID || report.Header.Revision != revision || report.RaftIndex == 0 || len(report.Errors) > 0 {
			t.Errorf("status: %v", report)
		}
		hash := must(atFollower.HashKV(ctx, &pb.HashKVRequest{}))(t)
		if other := must(atLeader.Hash(ctx, &pb.HashRequest{}))(t); other.Hash != hash.Hash || hash.HashRevision != revision {
			t.Errorf("the hashes are %v and %v", hash, other)
		}
		checkStatus(t, errorOf(atLeader.HashKV(ctx, &pb.HashKVRequest{Revision: 99})), rpctypes.ErrGRPCFutureRev)
		must(atFollower.Defragment(ctx, &pb.DefragmentRequest{}))(t)

		checkStatus(t, errorOf(atFollower.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: followerID})), rpctypes.ErrGRPCNotLeader)
		checkStatus(t, errorOf(atLeader.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: 1})), rpctypes.ErrGRPCBadLeaderTransferee)
		must(atLeader.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: followerID}))(t)
		checkText(t, cluster.Leader().Name, follower.node.Name)
	})
}

func TestFullQuota(t *testing.T) {
	withServer(t, func(cfg *Config) { cfg.Settings.Quota = 1 << 20 }, func(t *testing.T, s *testServer) {
		client, ctx := s.client(), t.Context()
		var err error
		for i := 0; err == nil && i < 1000; i++ {
			_, err = client.Put(ctx, fmt.Sprint("k", i), strings.Repeat("v", 5000))
		}
		if !errors.Is(err, rpctypes.ErrNoSpace) {
			t.Fatalf("filling the quota: %v", err)
		}
		if alarms := must(client.AlarmList(ctx))(t).Alarms; len(alarms) != 1 || alarms[0].Alarm != pb.AlarmType_NOSPACE {
			t.Errorf("alarms: %v", alarms)
		}
		checkText(t, s.request("GET", "/health", ""), `503 {"health":"false","reason":"ALARM NOSPACE"}`)
		checkText(t, s.request("GET", "/health?exclude=NOSPACE", ""), `200 {"health":"true","reason":""}`)

		must(client.Delete(ctx, "k", clientv3.WithPrefix()))(t)
		must(client.Put(ctx, "k", "v"))(t)
		if alarms := must(client.AlarmList(ctx))(t).Alarms; len(alarms) > 0 {
			t.Errorf("alarms after the deletion: %v", alarms)
		}
	})
}

func TestSnapshotIsPaddedBackup(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		s.putMany("k", 300, 1000)
		stream := must(s.client().Snapshot(t.Context()))(t)
		defer stream.Close()
		file := must(io.ReadAll(stream))(t)
		content, digest := file[:len(file)-sha256.Size], file[len(file)-sha256.Size:]
		if len(content)%512 != 0 || sha256.Sum256(content) != [sha256.Size]byte(digest) {
			t.Fatalf("the file of %d bytes does not have the outline of a snapshot", len(file))
		}
		// The checksum at the end of the backup may itself end with zeros.
		for size := len(bytes.TrimRight(content, "\x00")); size <= len(content); size++ {
			if report, err := backup.Verify(bytes.NewReader(content[:size]), nil); err == nil && report.Etcd.Keys == 300 {
				return
			}
		}
		t.Error("the file does not begin with a backup of the keys")
	})
}

// Every method of etcd's services is either served or refused with advice.
func TestAllMethodsAreRegistered(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		conn := s.dial()
		refusals := 0
		for _, service := range []grpc.ServiceDesc{pb.KV_ServiceDesc, pb.Lease_ServiceDesc, pb.Cluster_ServiceDesc, pb.Maintenance_ServiceDesc, pb.Auth_ServiceDesc} {
			for _, method := range service.Methods {
				err := conn.Invoke(t.Context(), "/"+service.ServiceName+"/"+method.MethodName, &emptypb.Empty{}, &emptypb.Empty{})
				if status.Code(err) == codes.Unimplemented {
					refusals++
					if advice, ok := strings.CutPrefix(status.Convert(err).Message(), "pingd does not support "+method.MethodName+": "); !ok || advice == "" {
						t.Errorf("%s: %v", method.MethodName, err)
					}
				}
			}
		}
		if refusals != 20 || s.api.Panics() > 0 {
			t.Errorf("%d refusals, %d panics", refusals, s.api.Panics())
		}
		if r := must(health.NewHealthClient(conn).Check(t.Context(), &health.HealthCheckRequest{}))(t); r.Status != health.HealthCheckResponse_SERVING {
			t.Errorf("health: %v", r)
		}
	})
}
