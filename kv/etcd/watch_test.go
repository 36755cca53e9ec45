package etcd

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/store/storetest"
	"pingd/kv/replica"
)

// watchStream is a stream of the Watch service whose messages are in the text format of protobuf.
type watchStream struct {
	pb.Watch_WatchClient
	server *testServer
}

func (s *testServer) openWatches(ctx context.Context, conn *grpc.ClientConn) watchStream {
	return watchStream{must(pb.NewWatchClient(conn).Watch(ctx))(s.t), s}
}

func (w watchStream) send(request string) watchStream {
	w.server.t.Helper()
	mustSucceed(w.server.t, w.Send(parse[pb.WatchRequest](w.server.t, request)))
	return w
}

func (w watchStream) expect(response string) watchStream {
	w.server.t.Helper()
	w.server.checkResponse(must(w.Recv())(w.server.t), response)
	return w
}

func TestWatchProtocol(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		conn, ctx := s.dial(), t.Context()
		kv, w := pb.NewKVClient(conn), s.openWatches(ctx, conn)
		const (
			first   = `{key:"a" value:"1" create_revision:2 mod_revision:2 version:1}`
			second  = `{key:"a" value:"2" create_revision:2 mod_revision:3 version:2}`
			refused = `header{revision:2} watch_id:-1 created:true canceled:true cancel_reason:`
		)
		s.put("a", "1")
		w.send(`create_request{key:"x" watch_id:1}`).expect(`header{revision:2} watch_id:1 created:true`)
		w.send(`create_request{key:"x"}`).expect(`header{revision:2} watch_id:0 created:true`)
		w.send(`create_request{key:"x" watch_id:1}`).expect(refused + `"mvcc: duplicate watch ID provided on the WatchStream"`)
		w.send(`create_request{key:"b" range_end:"a"}`).expect(refused + `"mvcc: watcher range is empty"`)
		w.send(`create_request{key:"a" start_revision:-1}`).expect(refused + `"etcdserver: mvcc: required revision has been compacted"`)
		w.send(`create_request{key:"a" watch_id:-1}`).expect(refused + `"pingd: the watch ID -1 is reserved"`)
		w.send(``).send(`cancel_request{watch_id:9}`) // neither has a response

		w.send(`create_request{range_end:"\0" prev_kv:true filters:NODELETE}`).expect(`header{revision:2} watch_id:2 created:true`)
		s.put("a", "2")
		w.expect(`header{revision:3} watch_id:2 events{kv` + second + ` prev_kv` + first + `}`)
		must(kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("a")}))(t)
		w.send(`cancel_request{watch_id:2}`).expect(`header{revision:4} watch_id:2 canceled:true`)

		// Progress is reported only after the events that a watch has yet to catch up on.
		w.send(`create_request{key:"a" start_revision:2 filters:NOPUT}`).send(`progress_request{}`)
		w.expect(`header{revision:4} watch_id:3 created:true`)
		w.expect(`header{revision:4} watch_id:3 events{type:DELETE kv{key:"a" mod_revision:4}}`)
		w.expect(`header{revision:4} watch_id:-1`)

		must(kv.Compact(ctx, &pb.CompactionRequest{Revision: 3}))(t)
		w.send(`create_request{key:"a" start_revision:2}`).expect(`header{revision:4} watch_id:4 created:true`)
		if r := must(w.Recv())(t); r.WatchId != 4 || !r.Canceled || r.CompactRevision != 3 {
			t.Errorf("a watch from a compacted revision: %v", r)
		}

		w.send(`create_request{key:"q" progress_notify:true}`).expect(`header{revision:4} watch_id:5 created:true`)
		mustSucceed(t, w.CloseSend())
		s.put("q", "")
		w.expect(`header{revision:5} watch_id:5 events{kv{key:"q" create_revision:5 mod_revision:5 version:1}}`)
		if got := s.Status().Watches; got != 4 {
			t.Errorf("%d watches, want 4", got)
		}
	})
}

func TestWatchFragments(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		s.putMany("k", 5, 400<<10)
		conn, ctx := s.dial(), t.Context()
		streams := map[string]watchStream{}
		for want, fragment := range map[string]bool{"2+ 2+ 1": true, "5": false} {
			streams[want] = s.openWatches(ctx, conn).send(fmt.Sprintf(`create_request{key:"k" range_end:"l" prev_kv:true fragment:%t}`, fragment))
			must(streams[want].Recv())(t)
		}
		must(pb.NewKVClient(conn).DeleteRange(ctx, parse[pb.DeleteRangeRequest](t, `key:"k" range_end:"l"`)))(t)
		for want, w := range streams {
			got := ""
			for more := true; more; {
				response := must(w.Recv())(t)
				got += fmt.Sprint(len(response.Events))
				if more = response.Fragment; more {
					got += "+ "
				}
			}
			checkText(t, got, want)
		}
	})
}

func TestManyWatchesOnOneStream(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		count := testkit.Cases(2000, 100_000)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		w := s.openWatches(ctx, s.dial())
		go func() {
			create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}
			for range count {
				_ = w.Send(&pb.WatchRequest{RequestUnion: create}) // Recv reports errors
			}
		}()
		for id := range int64(count) {
			if r := must(w.Recv())(t); r.WatchId != id || !r.Created || r.Canceled {
				t.Fatalf("watch %d: %v", id, r)
			}
		}
		s.put("k", "v")
		notified := map[int64]bool{}
		for range count {
			if r := must(w.Recv())(t); len(r.Events) == 1 {
				notified[r.WatchId] = true
			}
		}
		if len(notified) != count {
			t.Errorf("%d of %d watches got the event", len(notified), count)
		}
		cancel()
		testkit.Eventually(t, "the end of the watches", func() bool { return s.Status().Watches == 0 })
	})
}

// A client that does not read costs two responses and delays nobody. Later it misses nothing.
func TestWatchThatIsNotRead(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		const puts = 100
		const create, created = `create_request{key:"k"}`, `header{revision:1} created:true`
		idle := s.openWatches(t.Context(), s.dial()).send(create).expect(created)
		active := s.openWatches(t.Context(), s.dial()).send(create).expect(created)
		for range puts {
			revision := s.put("k", strings.Repeat("v", 50_000))
			if got := must(active.Recv())(t).Events[0].Kv.ModRevision; got != revision {
				t.Fatalf("got revision %d, want %d", got, revision)
			}
		}
		time.Sleep(time.Second)
		if held := s.responses.Used(); held == 0 || held > 200_000 {
			t.Errorf("%d bytes wait for the idle client", held)
		}
		for next := int64(2); next < 2+puts; {
			for _, event := range must(idle.Recv())(t).Events {
				if event.Kv.ModRevision != next {
					t.Fatalf("got revision %d, want %d", event.Kv.ModRevision, next)
				}
				next++
			}
		}
		testkit.Eventually(t, "the release of all responses", func() bool { return s.responses.Used() == 0 })
	})
}

// A node that has restarted without a majority must not tell a patient client to give up its watches.
func TestWatchOnNodeThatIsNotReady(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cluster := startCluster(t, 3, nil)
		for _, node := range cluster.Nodes {
			node.Stop()
		}
		cluster.Nodes[0].Start()
		s := cluster.servers[cluster.Nodes[0]]
		checkStatus(t, errorOf(s.openWatches(t.Context(), s.dial()).Recv()), rpctypes.ErrGRPCTimeout)
	})
}

// A diverged node may have to wait long for its rebuild. Its watches must move to another node.
func TestWatchesEndOnDivergedNode(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cluster := startClusterWith(t, storetest.Config{Nodes: 3, Tune: func(_ *storetest.Node, cfg *replica.Config) {
			cfg.CompareInterval = -1
			mustSucceed(t, os.MkdirAll(cfg.Dir, 0o700)) // for the record of the divergence
		}}, nil)
		good, bad := cluster.leader(), cluster.follower()
		defer bad.node.Kill()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		w := bad.openWatches(ctx, bad.dial()).send(`create_request{key:"/k"}`).expect(`header{revision:1} created:true`)
		v2Wait := bad.open("GET", "/v2/keys/k?wait=true", nil)
		defer v2Wait.Body.Close()

		damage := engine.EtcdCommand(&mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte("other")}}})
		bad.node.Replica.Engine().Apply(engine.Stamp{}, []engine.Command{damage}, &engine.Replies{})
		must(good.node.Replica.Compare(ctx))(t)
		testkit.Eventually(t, "the node to learn that it has diverged", bad.node.Replica.Diverged)
		good.put("/k", "")
		if _, err := w.Recv(); status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), store.ErrDiverged.Error()) {
			t.Fatalf("the watch ended with: %v", err)
		}
		checkText(t, string(must(io.ReadAll(v2Wait.Body))(t)), "")
	})
}

func TestRequireLeader(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cluster := startCluster(t, 3, nil)
		s := cluster.follower()
		conn, ctx, strict := s.dial(), t.Context(), clientv3.WithRequireLeader(t.Context())
		const create, created = `create_request{key:"k"}`, `header{revision:1} created:true`
		strictWatch := s.openWatches(strict, conn).send(create).expect(created)
		patientWatch := s.openWatches(ctx, conn).send(create).expect(created)
		keepAlive := must(pb.NewLeaseClient(conn).LeaseKeepAlive(strict))(t)
		for _, node := range cluster.Nodes {
			if node != s.node {
				node.Isolate()
			}
		}

		checkStatus(t, errorOf(strictWatch.Recv()), rpctypes.ErrGRPCNoLeader)
		checkStatus(t, errorOf(keepAlive.Recv()), rpctypes.ErrGRPCNoLeader)
		checkStatus(t, errorOf(s.openWatches(strict, conn).Recv()), rpctypes.ErrGRPCNoLeader)
		kv, local := pb.NewKVClient(conn), &pb.RangeRequest{Key: []byte("k"), Serializable: true}
		checkStatus(t, errorOf(kv.Range(strict, local)), rpctypes.ErrGRPCNoLeader)
		checkStatus(t, errorOf(kv.Range(ctx, local)), nil)
		checkStatus(t, errorOf(kv.Put(ctx, &pb.PutRequest{Key: []byte("k")})), rpctypes.ErrGRPCNoLeader)
		checkText(t, s.request("POST", "/v3/watch", `{}`, "Grpc-Metadata-Hasleader", "true"),
			`503 {"error":{"grpc_code":14,"http_code":503,"code":14,"message":"etcdserver: no leader","http_status":"Service Unavailable"}}`)
		checkText(t, s.request("GET", "/health", ""), `503 {"health":"false","reason":"RAFT NO LEADER"}`)
		checkText(t, s.request("GET", "/health?serializable=true", ""), `200 {"health":"true","reason":""}`)
		checkText(t, s.request("GET", "/livez", ""), `200 ok`)
		checkText(t, s.request("GET", "/readyz", "")[:3], `503`)
		checkText(t, s.request("GET", "/readyz?exclude=linearizable_read", ""), `200 ok`)
		report := must(pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{}))(t)
		checkText(t, fmt.Sprint(report.Leader, report.Errors), "0 [etcdserver: no leader]")

		for _, node := range cluster.Nodes {
			node.Heal()
		}
		cluster.leader().put("k", "")
		patientWatch.expect(`header{revision:2} events{kv{key:"k" create_revision:2 mod_revision:2 version:1}}`)
	})
}
