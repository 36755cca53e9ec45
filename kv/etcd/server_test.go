package etcd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"pingd/integration/testkit"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/inflight"
	"pingd/kv/resp/session"
)

// requestWithoutReading sends a Range, and returns the stream from which the response can be read.
func requestWithoutReading(ctx context.Context, t *testing.T, conn *grpc.ClientConn, request *pb.RangeRequest) grpc.ClientStream {
	t.Helper()
	stream := must(conn.NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName))(t)
	mustSucceed(t, stream.SendMsg(request))
	return stream
}

func limitResponses(cfg *Config) { cfg.MaxResponseBytes = 6 << 20 }

func TestLargeRangesThatAreNotRead(t *testing.T) {
	withServer(t, limitResponses, func(t *testing.T, s *testServer) {
		s.putMany("large/", 1100, 2000)
		request, ctx := prefixRequest("large/"), t.Context()
		for range 3 {
			conn := s.dial()
			for range 10 {
				requestWithoutReading(ctx, t, conn, request)
			}
		}
		time.Sleep(time.Second)
		if held := s.metric("pingd_etcd_response_bytes"); held < 4<<20 || held > 6<<20 {
			t.Errorf("%.0f bytes are reserved, want two responses", held)
		}

		began := time.Now()
		conn := s.dial()
		kv := pb.NewKVClient(conn)
		w := s.openWatches(ctx, conn).send(`create_request{key:"small"}`)
		must(w.Recv())(t)
		s.put("small", strings.Repeat("v", 100_000))
		must(w.Recv())(t)
		must(kv.Range(ctx, prefixRequest("small")))(t)
		if took := time.Since(began); took > time.Second {
			t.Errorf("small requests waited for %v", took)
		}

		// A client that reads gets its turn once the others have been disconnected.
		if got := len(must(kv.Range(ctx, request))(t).Kvs); got != 1100 {
			t.Errorf("got %d keys", got)
		}
	})
}

// slowConn receives 400 KiB a second.
type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	time.Sleep(time.Duration(n) * time.Second / (400 << 10))
	return n, err
}

// gRPC interleaves the responses on a connection, so none of them is complete for a long time.
func TestSlowClientWithManyCalls(t *testing.T) {
	withServer(t, func(cfg *Config) { cfg.MaxResponseBytes = 64 << 20 }, func(t *testing.T, s *testServer) {
		s.putMany("k", 1, 200<<10)
		dial := testkit.Dialer(t)
		kv := pb.NewKVClient(s.dial(grpc.WithStaticConnWindowSize(64<<10), grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := dial(ctx, addr)
			return slowConn{conn}, err
		})))
		results := make(chan error, 24) // more than the connection's share of the pool
		for range cap(results) {
			go func() { results <- errorOf(kv.Range(t.Context(), prefixRequest("k"))) }()
		}
		for range cap(results) {
			mustSucceed(t, <-results)
		}
	})
}

// countingConn counts the bytes that it sends.
type countingConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c countingConn) Write(p []byte) (int, error) {
	c.sent.Add(int64(len(p)))
	return c.Conn.Write(p)
}

// While writes cannot be committed, further large requests wait in the client.
func TestManyLargeRequestsOnOneConnection(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cluster := startCluster(t, 3, nil)
		s, dial := cluster.follower(), testkit.Dialer(t)
		var sent atomic.Int64
		kv := pb.NewKVClient(s.dial(grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := dial(ctx, addr)
			return countingConn{conn, &sent}, err
		})))
		for _, node := range cluster.Nodes {
			if node != s.node {
				node.Isolate()
			}
		}
		<-s.store.LeaderLost()

		const calls, size = 96, 400 << 10
		ctx, cancel := context.WithCancel(t.Context())
		put := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, size)}
		results := make(chan error, calls)
		for range calls {
			go func() { results <- errorOf(kv.Put(ctx, put)) }()
		}
		time.Sleep(time.Second)
		if got := sent.Load(); got > calls*size/2 {
			t.Errorf("the server has accepted %d of %d bytes", got, calls*size)
		}
		cancel()
		for range calls {
			<-results
		}
		must(kv.Range(t.Context(), &pb.RangeRequest{Key: []byte("k"), Serializable: true}))(t)
	})
}

func TestResponseMemoryIsReleased(t *testing.T) {
	withServer(t, limitResponses, func(t *testing.T, s *testServer) {
		s.putMany("k", 30, 100_000)
		request := prefixRequest("k")
		for how, end := range map[string]func(*grpc.ClientConn, grpc.ClientStream, context.CancelFunc){
			"reading": func(_ *grpc.ClientConn, s grpc.ClientStream, _ context.CancelFunc) {
				mustSucceed(t, s.RecvMsg(new(pb.RangeResponse)))
			},
			"canceling": func(_ *grpc.ClientConn, _ grpc.ClientStream, cancel context.CancelFunc) { cancel() },
			"closing":   func(c *grpc.ClientConn, _ grpc.ClientStream, _ context.CancelFunc) { mustSucceed(t, c.Close()) },
		} {
			ctx, cancel := context.WithCancel(t.Context())
			conn := s.dial()
			stream := requestWithoutReading(ctx, t, conn, request)
			time.Sleep(2 * inflight.StallTimeout) // harmless, because nobody else waits
			if s.responses.Used() == 0 {
				t.Errorf("before %s: the response is not counted", how)
			}
			end(conn, stream, cancel)
			testkit.Eventually(t, "the release after "+how, func() bool { return s.responses.Used() == 0 })
			cancel()
		}
		if got := s.request("POST", "/v3/kv/range", `{"key":"aw==","range_end":"bA=="}`); !strings.HasSuffix(got, `"count":"30"}`) {
			t.Errorf("got %.100s", got)
		}
		testkit.Eventually(t, "the release of JSON", func() bool { return s.responses.Used() == 0 })
	})
}

func TestResponseAboveLimitIsRefused(t *testing.T) {
	withServer(t, limitResponses, func(t *testing.T, s *testServer) {
		s.put("k", strings.Repeat("v", 1<<20))
		_, err := pb.NewKVClient(s.dial()).Txn(t.Context(), parse[pb.TxnRequest](t, strings.Repeat(`success{request_range{key:"k"}}`, 100)))
		checkStatus(t, err, status.Error(codes.ResourceExhausted,
			"pingd: the response would take 101 MiB, and the limit is 6 MiB: read in pages with a limit, or use RangeStream"))
	})
}

func TestStop(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cluster, ctx := startCluster(t, 3, nil), t.Context()
		s := cluster.follower()
		s.putMany("large/", 10, 100_000)
		conn := s.dial()
		w := s.openWatches(ctx, conn).send(`create_request{key:"other"}`)
		must(w.Recv())(t)
		requestWithoutReading(ctx, t, s.dial(), prefixRequest("large/"))
		testkit.Dial(t, s.node.EtcdAddr())
		v2Watch := s.open("GET", "/v2/keys/other?wait=true", nil)
		defer v2Watch.Body.Close()

		// The put is in flight for long enough that the server is stopped before it has committed.
		network := testkit.Network(t)
		network.Cut(s.node.Name, cluster.Leader().Name)
		time.AfterFunc(50*time.Millisecond, network.HealAll)
		put := make(chan error, 1)
		go func() { put <- errorOf(pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k")})) }()
		time.Sleep(20 * time.Millisecond)
		began := time.Now()
		s.node.Stop()

		if took := time.Since(began); took > stopTimeout+time.Second {
			t.Errorf("stopping took %v", took)
		}
		mustSucceed(t, <-put)
		checkStatus(t, errorOf(w.Recv()), rpctypes.ErrGRPCStopped)
		must(io.ReadAll(v2Watch.Body))(t)
		if open := s.Status().Clients; open > 0 {
			t.Errorf("%d connections are still open", open)
		}
	})
}

func TestGoClientSurvivesRollingRestart(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cluster, ctx := startCluster(t, 3, nil), t.Context()
		client := newClient(t, clientv3.Config{}, slices.Collect(maps.Values(cluster.servers))...)
		lease := must(client.Grant(ctx, 5))(t).ID
		must(client.KeepAlive(ctx, lease))(t)
		for _, node := range cluster.Nodes {
			node.Stop()
			revision := cluster.leader().put("k", node.Name)
			if r := must(client.Get(ctx, "k"))(t); r.Header.Revision != revision {
				t.Fatalf("without %s: got %v, want revision %d", node.Name, r, revision)
			}
			node.Start()
			cluster.AwaitReady()
			time.Sleep(3 * time.Second)
		}
		if ttl := must(client.TimeToLive(ctx, lease))(t).TTL; ttl <= 0 {
			t.Errorf("the lease has the TTL %d", ttl)
		}
	})
}

func isClosedByPeer(conn net.Conn) bool {
	_ = conn.SetReadDeadline(time.Now().Add(time.Second))
	_, err := io.Copy(io.Discard, conn)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

func TestConnectionLimit(t *testing.T) {
	withServer(t, func(cfg *Config) { cfg.MaxClients = 2 }, func(t *testing.T, s *testServer) {
		connect := func() error { return errorOf(pb.NewKVClient(s.dial()).Range(t.Context(), prefixRequest("k"))) }
		silent := testkit.Dial(t, s.node.EtcdAddr())
		mustSucceed(t, connect())
		mustSucceed(t, connect())
		if !isClosedByPeer(silent) {
			t.Error("the silent connection was not displaced")
		}
		if err := connect(); status.Code(err) != codes.Unavailable {
			t.Errorf("above the limit: %v", err)
		}
		checkText(t, fmt.Sprint(s.metric("pingd_etcd_clients"), s.metric("pingd_etcd_connections_rejected_total")), "2 2")
	})
}

func TestSilentClientsAreDropped(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		const preface, settings = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
		for _, start := range []string{"", "PR", "GET / HT", "POST /v3/kv/put HTTP/1.1\r\nHost: n1\r\nContent-Length: 9\r\n\r\n{", preface, preface + settings} {
			must(io.WriteString(testkit.Dial(t, s.node.EtcdAddr()), start))(t)
		}
		w := s.openWatches(t.Context(), s.dial()).send(`create_request{key:"k" progress_notify:true}`)
		must(w.Recv())(t)
		time.Sleep(pingInterval + pingTimeout + 2*time.Second)
		if open := s.Status().Clients; open != 1 {
			t.Errorf("%d connections are open, want only the client that responds to pings", open)
		}
		s.put("k", "")
		must(w.Recv())(t)
	})
}

// panickingUsers is a source of ACL users with a bug.
type panickingUsers struct{ testUsers }

func (*panickingUsers) RefreshAccounts(context.Context) { panic("a bug") }

func TestPanicEndsOnlyItsCall(t *testing.T) {
	tune := func(cfg *Config) {
		cfg.Authority = access.New(access.Config{Passwords: session.Passwords{Full: []string{"secret"}}, Users: new(panickingUsers)})
	}
	withServer(t, tune, func(t *testing.T, s *testServer) {
		auth := pb.NewAuthClient(s.dial())
		if _, err := auth.Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "shop"}); status.Code(err) != codes.Internal {
			t.Errorf("the call with a panic: %v", err)
		}
		must(auth.AuthStatus(t.Context(), &pb.AuthStatusRequest{}))(t)
		checkText(t, fmt.Sprint(s.metric("pingd_etcd_panics_total")), "1")
	})
}
