package etcd

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"pingd/kv/etcd/v3api"
)

func (s *testServer) dialWithGzip() *grpc.ClientConn {
	//lint:ignore SA1019 The replacement would register gzip for the server too.
	return s.dial(grpc.WithCompressor(grpc.NewGZIPCompressor()))
}

func checkExpansionRefused(t *testing.T, err error, limit int) {
	t.Helper()
	if want := fmt.Sprintf("expands to more than %d bytes", limit); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want one with %q", err, want)
	}
}

func TestCompressedRequests(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		conn, ctx := s.dialWithGzip(), t.Context()
		kv, key, value := pb.NewKVClient(conn), []byte("k"), bytes.Repeat([]byte("x"), 100_000)
		must(kv.Put(ctx, &pb.PutRequest{Key: key, Value: value}))(t)
		if kvs := must(kv.Range(ctx, &pb.RangeRequest{Key: key}))(t).Kvs; len(kvs) != 1 || !bytes.Equal(kvs[0].Value, value) {
			t.Error("the value was not stored as it was sent")
		}
		s.openWatches(ctx, conn).send(`create_request{key:"k"}`).expect(`header{revision:2} created:true`)

		tooLarge := &pb.PutRequest{Key: key, Value: make([]byte, v3api.MaxMessageSize)}
		checkExpansionRefused(t, errorOf(kv.Put(ctx, tooLarge)), v3api.MaxMessageSize)
	})
}

func TestCompressedRequestsBeforeLogin(t *testing.T) {
	withServer(t, withSecret(new(testUsers)), func(t *testing.T, s *testServer) {
		conn, ctx, large := s.dialWithGzip(), t.Context(), strings.Repeat("x", 100_000)
		_, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Password: large})
		checkExpansionRefused(t, err, v3api.MaxAnonymousExpansion)

		watches := must(pb.NewWatchClient(conn).Watch(ctx))(t)
		mustSucceed(t, watches.Send(parse[pb.WatchRequest](t, fmt.Sprintf(`create_request{key:%q}`, large))))
		checkExpansionRefused(t, errorOf(watches.Recv()), v3api.MaxAnonymousExpansion)

		// A token lifts the limit, even for the first request of a connection.
		_, loggedIn := login(t, conn, "root", "secret")
		must(pb.NewKVClient(s.dialWithGzip()).Put(loggedIn, &pb.PutRequest{Key: []byte("k"), Value: []byte(large)}))(t)
	})
}
