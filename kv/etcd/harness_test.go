package etcd

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/store/storetest"
)

// testCluster is a cluster of real replicas, each with a Server, on the simulated network.
type testCluster struct {
	*storetest.Cluster
	t       *testing.T
	servers map[*storetest.Node]*testServer
}

// testServer is the Server of one node.
type testServer struct {
	*Server
	t       *testing.T
	node    *storetest.Node
	metrics *prometheus.Registry
}

// startCluster starts a cluster. tune, which may be nil, changes the configuration of each server.
func startCluster(t *testing.T, nodes int, tune func(*Config)) *testCluster {
	t.Helper()
	return startClusterWith(t, storetest.Config{Nodes: nodes}, tune)
}

// startClusterWith is like startCluster, but takes the configuration of the replicas.
func startClusterWith(t *testing.T, replicas storetest.Config, tune func(*Config)) *testCluster {
	t.Helper()
	c := &testCluster{t: t, servers: map[*storetest.Node]*testServer{}}
	replicas.Attach = func(node *storetest.Node) func(context.Context) error {
		metrics := prometheus.NewRegistry()
		cfg := Config{Listener: must(node.Host.Listen(node.EtcdAddr()))(t), Replica: node.Replica, Metrics: metrics}
		if tune != nil {
			tune(&cfg)
		}
		server := must(New(cfg))(t)
		c.servers[node] = &testServer{Server: server, t: t, node: node, metrics: metrics}
		return server.Run
	}
	c.Cluster = storetest.StartWith(t, replicas)
	return c
}

func (c *testCluster) leader() *testServer   { return c.servers[c.Leader()] }
func (c *testCluster) follower() *testServer { return c.servers[c.Follower()] }

// withServer runs a test in fake time against a cluster of one node.
func withServer(t *testing.T, tune func(*Config), test func(*testing.T, *testServer)) {
	testkit.Simulate(t, func(t *testing.T) { test(t, startCluster(t, 1, tune).leader()) })
}

// must fails the test if err is not nil: must(f())(t).
func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// dial returns a new gRPC connection. Its windows are fixed, so that it really stops reading when
// the test does.
func (s *testServer) dial(options ...grpc.DialOption) *grpc.ClientConn {
	s.t.Helper()
	options = append([]grpc.DialOption{
		grpc.WithContextDialer(testkit.Dialer(s.t)),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(256 << 10),
		grpc.WithStaticConnWindowSize(1 << 20),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1 << 30)),
	}, options...)
	conn := must(grpc.NewClient("passthrough:///"+s.node.EtcdAddr(), options...))(s.t)
	s.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// newClient returns etcd's Go client for the given servers. Its Watch cannot be used, because it waits
// for a global channel, which stops fake time.
func newClient(t *testing.T, cfg clientv3.Config, servers ...*testServer) *clientv3.Client {
	t.Helper()
	for _, s := range servers {
		cfg.Endpoints = append(cfg.Endpoints, s.node.EtcdAddr())
	}
	cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(testkit.Dialer(t))}
	cfg.Logger = zap.NewNop()
	client := must(clientv3.New(cfg))(t)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func (s *testServer) client() *clientv3.Client { return newClient(s.t, clientv3.Config{}, s) }

// put sets a key without a client, and returns the revision.
func (s *testServer) put(key, value string) int64 {
	s.t.Helper()
	put := &mvcc.Put{Key: []byte(key), Value: []byte(value)}
	return must(s.store.Write(s.t.Context(), &mvcc.Request{Op: mvcc.Op{Put: put}}))(s.t).Revision
}

// putMany sets the keys PREFIX00000, PREFIX00001 ... to values of the given size.
func (s *testServer) putMany(prefix string, count, size int) {
	s.t.Helper()
	txn := new(mvcc.Txn)
	for i := range count {
		txn.Success = append(txn.Success, mvcc.Op{Put: &mvcc.Put{Key: fmt.Appendf(nil, "%s%05d", prefix, i), Value: make([]byte, size)}})
		if ops := len(txn.Success); ops == mvcc.MaxTxnOps || ops*size > 512<<10 || i == count-1 {
			must(s.store.Write(s.t.Context(), &mvcc.Request{Op: mvcc.Op{Txn: txn}}))(s.t)
			txn = new(mvcc.Txn)
		}
	}
}

func prefixRequest(prefix string) *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix))}
}

// request makes an HTTP request, and returns the status and the body, separated by a space. headers
// are pairs of a name and a value.
func (s *testServer) request(method, path, body string, headers ...string) string {
	s.t.Helper()
	response := s.open(method, path, strings.NewReader(body), headers...)
	defer response.Body.Close()
	text := must(io.ReadAll(response.Body))(s.t)
	return fmt.Sprint(response.StatusCode, " ", s.removeIDs(string(text)))
}

// open is like request, but does not read the response.
func (s *testServer) open(method, path string, body io.Reader, headers ...string) *http.Response {
	s.t.Helper()
	request := must(http.NewRequestWithContext(s.t.Context(), method, "http://"+s.node.EtcdAddr()+path, body))(s.t)
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	return must(simhttp.Client(s.t).Do(request))(s.t)
}

// removeIDs removes the correct IDs and term from the headers in JSON, and a trailing newline.
func (s *testServer) removeIDs(text string) string {
	h := s.store.Header()
	return strings.TrimSuffix(strings.NewReplacer(
		fmt.Sprintf(`"cluster_id":"%d","member_id":"%d",`, h.ClusterID, h.MemberID), "",
		fmt.Sprintf(`,"raft_term":"%d"`, h.Term), "",
	).Replace(text), "\n")
}

// metric returns the value of the series that has the given label values, ordered by label name.
func (s *testServer) metric(name string, labels ...string) float64 {
	s.t.Helper()
	for _, family := range must(s.metrics.Gather())(s.t) {
		for _, series := range family.Metric {
			var values []string
			for _, label := range series.Label {
				values = append(values, label.GetValue())
			}
			if family.GetName() == name && slices.Equal(values, labels) {
				return series.GetGauge().GetValue() + series.GetCounter().GetValue()
			}
		}
	}
	s.t.Fatalf("there is no series %s%v", name, labels)
	return 0
}

// parse returns the message that text describes in the text format of protobuf.
func parse[M any](t *testing.T, text string) *M {
	t.Helper()
	message := new(M)
	mustSucceed(t, prototext.Unmarshal([]byte(text), any(message).(proto.Message)))
	return message
}

// checkResponse checks the IDs and the term in the header of a response, and compares the rest with
// want, which is in the text format of protobuf.
func (s *testServer) checkResponse(got proto.Message, want string) {
	s.t.Helper()
	if header := got.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader(); header != nil {
		h := s.store.Header()
		if header.ClusterId != h.ClusterID || header.MemberId != h.MemberID || header.RaftTerm == 0 {
			s.t.Errorf("header %v, want the IDs of %+v", header, h)
		}
		header.ClusterId, header.MemberId, header.RaftTerm = 0, 0, 0
	}
	wanted := got.ProtoReflect().New().Interface()
	mustSucceed(s.t, prototext.Unmarshal([]byte(want), wanted))
	if !proto.Equal(got, wanted) {
		s.t.Errorf("got  %v\nwant %v", got, wanted)
	}
}

// checkStatus compares the code and the text of two gRPC errors.
func checkStatus(t *testing.T, got, want error) {
	t.Helper()
	if !proto.Equal(status.Convert(got).Proto(), status.Convert(want).Proto()) {
		t.Errorf("got the error %v, want %v", got, want)
	}
}

func checkText(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// errorOf returns the error of a call.
func errorOf[T any](_ T, err error) error { return err }
