//go:build e2e

package etcd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

const mebibyte = 1 << 20

// overload is a cluster in which one follower serves a demanding client.
type overload struct {
	node    *procs.Node
	control *procs.Node      // the other follower, which has the same data but not that client
	client  *clientv3.Client // an ordinary client of node
}

// Demanding clients cost a bounded amount of memory, and do not keep a node from serving others.
func TestDemandingClients(t *testing.T) {
	t.Parallel()
	_, followers := startCluster(t).roles(t)
	o := overload{node: followers[0], control: followers[1], client: connect(t, followers[0])}
	t.Run("many leases", o.testManyLeases)
	t.Run("many watches", o.testManyWatches)
	t.Run("unread watches", o.testUnreadWatches)
	t.Run("huge ranges", o.testHugeRanges)
}

// expectUnaffected requires that the node serves ordinary clients of both protocols, and that it uses
// at most so many MiB more than the control node.
func (o overload) expectUnaffected(t *testing.T, allowedMiB int64) {
	t.Helper()
	ctx, cancel := context.WithCancel(testkit.Context(t))
	defer cancel()
	put, err := o.client.Put(ctx, "/ordinary", "7")
	must(t, err)
	expectNumber(t, o.client, "/ordinary", 7)
	if response := <-o.client.Watch(ctx, "/ordinary", clientv3.WithRev(put.Header.Revision)); len(response.Events) != 1 {
		t.Errorf("an ordinary watch reports %+v", response)
	}
	_, err = respclient.Ask(ctx, o.node.Redis, "INCR", "ordinary")
	must(t, err)

	loaded, errLoaded := o.node.Usage()
	control, errControl := o.control.Usage()
	must(t, errors.Join(errLoaded, errControl))
	t.Logf("the node uses %d MiB, and the control node %d MiB", loaded.RSS/mebibyte, control.RSS/mebibyte)
	if loaded.RSS-control.RSS > allowedMiB*mebibyte {
		t.Errorf("the client costs more than %d MiB", allowedMiB)
	}
}

// inParallel calls do for each number below count.
func inParallel(t *testing.T, count int, do func(ctx context.Context, i int) error) {
	t.Helper()
	group, ctx := errgroup.WithContext(t.Context())
	group.SetLimit(100)
	for i := range count {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
			defer cancel()
			return do(ctx, i)
		})
	}
	must(t, group.Wait())
}

func (o overload) testManyLeases(t *testing.T) {
	count := testkit.Cases(2000, 100_000)
	leases := pb.NewLeaseClient(dialGRPC(t, o.node.Etcd))
	inParallel(t, count, func(ctx context.Context, i int) error {
		// Every second lease expires during the test.
		_, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: []int64{2, 3600}[i%2]})
		return err
	})
	o.expectUnaffected(t, 150)
	testkit.Await(t, func(ctx context.Context) error {
		list, err := o.client.Leases(ctx)
		if err == nil && len(list.Leases) != count/2 {
			err = fmt.Errorf("%d of %d leases are left, want half", len(list.Leases), count)
		}
		return err
	})
}

func createWatch(request *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}
}

// testManyWatches opens watches on one stream. Half of them share a key, and the others have a key each.
func (o overload) testManyWatches(t *testing.T) {
	count := testkit.Cases(5000, 100_000)
	stream, err := pb.NewWatchClient(dialGRPC(t, o.node.Etcd)).Watch(testkit.Context(t))
	must(t, err)
	var sender errgroup.Group
	sender.Go(func() error {
		for i := range count {
			key := []string{"/watched/shared", fmt.Sprint("/watched/", i)}[i%2]
			if err := stream.Send(createWatch(&pb.WatchCreateRequest{Key: []byte(key)})); err != nil {
				return err
			}
		}
		return nil
	})
	for i := range count {
		if response, err := stream.Recv(); err != nil || !response.Created || response.Canceled {
			t.Fatalf("watch %d begins with %v and the error %v", i, response, err)
		}
	}
	must(t, sender.Wait())

	_, err = o.client.Txn(testkit.Context(t)).Then(clientv3.OpPut("/watched/shared", ""), clientv3.OpPut("/watched/1", "")).Commit()
	must(t, err)
	o.expectUnaffected(t, 200)
	notified := map[int64]bool{}
	for range count/2 + 1 {
		response, err := stream.Recv()
		if err != nil || len(response.Events) != 1 || notified[response.WatchId] {
			t.Fatalf("after %d events, the stream has %v and the error %v", len(notified), response, err)
		}
		notified[response.WatchId] = true
	}
}

// dialSlowReader returns a connection whose client buffers little of what the test does not read.
func (o overload) dialSlowReader(t *testing.T) *grpc.ClientConn {
	const window = 64 << 10
	return dialGRPC(t, o.node.Etcd, grpc.WithStaticStreamWindowSize(window), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
}

// largeValues is the number of values of 256 KiB that testUnreadWatches writes and testHugeRanges reads.
var largeValues = testkit.Cases(64, 800)

// testUnreadWatches writes to keys that 100 clients watch without reading. A queue for each would
// need 100 times the size of the values. When a client reads again, it gets events without a gap,
// until it has all or learns that the rest was compacted. The node may have disconnected it, to free
// memory for others; the client then resumes its watch.
func (o overload) testUnreadWatches(t *testing.T) {
	ctx := testkit.Context(t)
	watchFrom := func(revision int64) pb.Watch_WatchClient {
		stream, err := pb.NewWatchClient(o.dialSlowReader(t)).Watch(ctx)
		must(t, err)
		must(t, stream.Send(createWatch(&pb.WatchCreateRequest{Key: []byte("/large/"), RangeEnd: []byte("/large0"), StartRevision: revision})))
		_, err = stream.Recv()
		must(t, err)
		return stream
	}
	before, err := o.client.Get(testkit.Context(t), "any key")
	must(t, err)
	first := before.Header.Revision + 1
	var stream pb.Watch_WatchClient
	for range 100 {
		stream = watchFrom(first)
	}
	value := strings.Repeat("x", mebibyte/4)
	for i := range largeValues {
		_, err := o.client.Put(testkit.Context(t), fmt.Sprint("/large/", i), value)
		must(t, err)
	}
	o.expectUnaffected(t, 500)

	for next := first; next < first+int64(largeValues); {
		response, err := stream.Recv()
		if status.Code(err) == codes.Unavailable {
			stream = watchFrom(next)
			continue
		}
		must(t, err)
		if response.Canceled && response.CompactRevision > next {
			return
		}
		for _, event := range response.Events {
			if event.Kv.ModRevision != next {
				t.Fatalf("the watch reports revision %d, want %d", event.Kv.ModRevision, next)
			}
			next++
		}
	}
}

// testHugeRanges lets 100 clients request all large values without reading the response.
func (o overload) testHugeRanges(t *testing.T) {
	everything := &pb.RangeRequest{Key: []byte("/large/"), RangeEnd: []byte("/large0"), SortTarget: pb.RangeRequest_MOD, SortOrder: pb.RangeRequest_DESCEND}
	ctx, disconnect := context.WithCancel(testkit.Context(t))
	defer disconnect()
	responding := make(chan struct{}, 100)
	for range cap(responding) {
		stream, err := o.dialSlowReader(t).NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName)
		must(t, err)
		must(t, stream.SendMsg(everything))
		go func() {
			_, _ = stream.Header() // a refusal is a response too
			responding <- struct{}{}
		}()
	}
	<-responding
	o.expectUnaffected(t, 1000)
	disconnect()

	// The node may refuse large responses until it has noticed that those clients are gone.
	reader := pb.NewKVClient(dialGRPC(t, o.node.Etcd, grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30))))
	testkit.Await(t, func(ctx context.Context) error {
		response, err := reader.Range(ctx, everything)
		if err == nil && len(response.Kvs) != largeValues {
			t.Errorf("the range has %d keys, want %d", len(response.Kvs), largeValues)
		}
		return err
	})
}

// A full quota refuses puts with etcd's error and alarm. Reads, renewals and Redis clients continue,
// and deleting keys ends the condition.
func TestFullQuota(t *testing.T) {
	t.Parallel()
	node := startCluster(t, "--etcd-quota=4mb").follower(t)
	client, ctx := connect(t, node), testkit.Context(t)
	lease, err := client.Grant(ctx, 3600)
	must(t, err)
	value := strings.Repeat("x", 16<<10)
	stored := 0
	for ; stored < 1000; stored++ {
		if _, err = client.Put(ctx, fmt.Sprint("/fill/", stored), value); err != nil {
			break
		}
	}
	if size := stored * len(value); !errors.Is(err, rpctypes.ErrNoSpace) || size < 3*mebibyte || size > 4*mebibyte {
		t.Fatalf("after %d bytes, a put has the error %v", size, err)
	}
	if alarms, err := client.AlarmList(ctx); err != nil || len(alarms.Alarms) == 0 || alarms.Alarms[0].Alarm != pb.AlarmType_NOSPACE {
		t.Errorf("the alarms are %v, with the error %v", alarms, err)
	}
	_, err = client.KeepAliveOnce(ctx, lease.ID)
	must(t, err)
	_, err = respclient.Ask(ctx, node.Redis, "SET", "cache", value)
	must(t, err)

	if deleted, err := client.Delete(ctx, "/fill/", clientv3.WithPrefix()); err != nil || deleted.Deleted != int64(stored) {
		t.Fatalf("deleting %d keys returns %v and the error %v", stored, deleted, err)
	}
	_, err = client.Put(ctx, "/fill/again", value)
	must(t, err)
	if alarms, err := client.AlarmList(ctx); err != nil || len(alarms.Alarms) != 0 {
		t.Errorf("the alarms are %v after the deletion, with the error %v", alarms, err)
	}
}
