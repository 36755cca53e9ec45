package etcd

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"pingd/integration/testkit"
	"pingd/kv/engine/mvcc"
)

func TestKeysThroughFollower(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s, ctx := startCluster(t, 3, nil).follower(), t.Context()
		conn := s.dial()
		kv := pb.NewKVClient(conn)
		must(pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 7, TTL: 100}))(t)
		put := func(request, want string) {
			t.Helper()
			s.checkResponse(must(kv.Put(ctx, parse[pb.PutRequest](t, request)))(t), want)
		}
		get := func(request, want string) {
			t.Helper()
			s.checkResponse(must(kv.Range(ctx, parse[pb.RangeRequest](t, request)))(t), want)
		}
		const (
			oldA = `{key:"a" value:"1" create_revision:2 mod_revision:2 version:1}`
			a    = `{key:"a" value:"2" create_revision:2 mod_revision:3 version:2}`
			b    = `{key:"b" value:"0" create_revision:4 mod_revision:4 version:1 lease:7}`
		)
		put(`key:"a" value:"1" prev_kv:true`, `header{revision:2}`)
		put(`key:"a" value:"2" prev_kv:true`, `header{revision:3} prev_kv`+oldA)
		put(`key:"b" value:"0" lease:7`, `header{revision:4}`)
		get(`key:"b" serializable:true`, `header{revision:4} count:1 kvs`+b)
		get(`key:"a" revision:2`, `header{revision:4} count:1 kvs`+oldA)
		get(`key:"a" range_end:"z" limit:1`, `header{revision:4} count:2 more:true kvs`+a)
		get(`key:"a" range_end:"z" sort_target:VALUE sort_order:ASCEND`, `header{revision:4} count:2 kvs`+b+` kvs`+a)
		get(`key:"a" range_end:"z" min_mod_revision:4`, `header{revision:4} count:2 kvs`+b)
		get(`key:"a" range_end:"z" max_create_revision:3`, `header{revision:4} count:2 kvs`+a)
		get(`key:"a" range_end:"z" count_only:true`, `header{revision:4} count:2`)
		get(`key:"b" keys_only:true`, `header{revision:4} count:1 kvs{key:"b" create_revision:4 mod_revision:4 version:1}`)

		s.checkResponse(must(kv.Txn(ctx, parse[pb.TxnRequest](t, `
			compare{key:"a" target:VALUE value:"2"}  compare{key:"a" target:VERSION version:2}
			compare{key:"a" target:MOD result:GREATER mod_revision:2}  compare{key:"b" target:CREATE create_revision:4}
			compare{key:"b" target:LEASE lease:7}
			success{request_put{key:"b" ignore_value:true ignore_lease:true prev_kv:true}}
			success{request_txn{compare{key:"a" target:VERSION version:9} failure{request_delete_range{key:"a" prev_kv:true}}}}`)))(t),
			`header{revision:5} succeeded:true
			responses{response_put{header{revision:5} prev_kv`+b+`}}
			responses{response_txn{header{} responses{response_delete_range{header{revision:5} deleted:1 prev_kvs`+a+`}}}}`)
		s.checkResponse(must(kv.Txn(ctx, parse[pb.TxnRequest](t, `success{request_range{key:"a" revision:4}}`)))(t),
			`header{revision:5} succeeded:true responses{response_range{header{revision:5} count:1 kvs`+a+`}}`)
		s.checkResponse(must(kv.DeleteRange(ctx, parse[pb.DeleteRangeRequest](t, `key:"a" range_end:"\0"`)))(t), `header{revision:6} deleted:1`)

		s.checkResponse(must(kv.Compact(ctx, &pb.CompactionRequest{Revision: 4}))(t), `header{revision:6}`)
		checkStatus(t, errorOf(kv.Range(ctx, parse[pb.RangeRequest](t, `key:"a" revision:3 serializable:true`))), rpctypes.ErrGRPCCompacted)
	})
}

func TestInvalidRequests(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		kv, ctx := pb.NewKVClient(s.dial()), t.Context()
		for request, want := range map[string]error{
			`success{request_range{}}`:                                    rpctypes.ErrGRPCEmptyKey,
			`success{request_range{key:"a" revision:9}}`:                  rpctypes.ErrGRPCFutureRev,
			`success{request_range{key:"a" sort_order:257}}`:              rpctypes.ErrGRPCInvalidSortOption,
			`success{request_range{key:"a" sort_target:-256}}`:            rpctypes.ErrGRPCInvalidSortOption,
			`success{request_put{key:"a" lease:1}}`:                       rpctypes.ErrGRPCLeaseNotFound,
			`success{request_put{key:"a" ignore_value:true}}`:             rpctypes.ErrGRPCKeyNotFound,
			`success{request_put{key:"a" value:"v" ignore_value:true}}`:   rpctypes.ErrGRPCValueProvided,
			`success{request_put{key:"a" lease:1 ignore_lease:true}}`:     rpctypes.ErrGRPCLeaseProvided,
			`failure{request_put{key:"a"}} failure{request_put{key:"a"}}`: rpctypes.ErrGRPCDuplicateKey,
			`success{}`: rpctypes.ErrGRPCKeyNotFound,
			strings.Repeat(`success{request_range{key:"a"}}`, 128):                    nil,
			strings.Repeat(`success{request_range{key:"a"}}`, 129):                    rpctypes.ErrGRPCTooManyOps,
			strings.Repeat(`success{request_txn{`, 1000) + strings.Repeat(`}}`, 1000): rpctypes.ErrGRPCTooManyOps,
		} {
			checkStatus(t, errorOf(kv.Txn(ctx, parse[pb.TxnRequest](t, request))), want)
		}

		put := func(size int) error {
			return errorOf(kv.Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, size)}))
		}
		checkStatus(t, put(mvcc.MaxRequestBytes-100), nil)
		checkStatus(t, put(mvcc.MaxRequestBytes-2), rpctypes.ErrGRPCRequestTooLarge)
		if err := put(2 << 20); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a request above the limit of gRPC: %v", err)
		}
	})
}

// The parts of a RangeStream add up to the response of a Range.
func TestRangeStream(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		kv, ctx := pb.NewKVClient(s.dial()), t.Context()
		s.putMany("k", 1200, 500)
		for options, wantParts := range map[string]int{
			``: 3, `limit:500`: 2, `limit:1200`: 3, `keys_only:true`: 1, `count_only:true limit:1`: 1, `revision:2 sort_order:ASCEND`: 1, `revision:1`: 1,
		} {
			request := parse[pb.RangeRequest](t, `key:"k" range_end:"l" `+options)
			stream := must(kv.RangeStream(ctx, request))(t)
			merged, parts := new(pb.RangeResponse), 0
			for {
				part, err := stream.Recv()
				if errors.Is(err, io.EOF) {
					break
				}
				mustSucceed(t, err)
				proto.Merge(merged, part.RangeResponse)
				parts++
			}
			if parts != wantParts || !proto.Equal(merged, must(kv.Range(ctx, request))(t)) {
				t.Errorf("%s: %d parts with %d keys, count %d, more %t", options, parts, len(merged.Kvs), merged.Count, merged.More)
			}
		}
		for options, want := range map[string]codes.Code{
			`sort_order:DESCEND`: codes.Unimplemented, `min_mod_revision:1`: codes.Unimplemented, `revision:99`: codes.OutOfRange,
		} {
			stream := must(kv.RangeStream(ctx, parse[pb.RangeRequest](t, fmt.Sprint(`key:"k" `, options))))(t)
			if _, err := stream.Recv(); status.Code(err) != want {
				t.Errorf("%s: %v", options, err)
			}
		}
	})
}
