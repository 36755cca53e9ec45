//go:build e2e

package etcd

import (
	"bytes"
	"math"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// generatedKeys are few, so that requests meet each other's keys. There must not be more than 12:
// etcd sorts longer results with an unstable algorithm, which leaves the order of ties open.
var generatedKeys = []string{"\x00", "/a", "/a/", "/a/1", "/a/2", "/a/2/x", "/a0", "/b", "/b/\x00", "/b/é", "z", "\xff\xff"}

var generatedLeases = []int64{1, 2, 3, math.MaxInt64, -7}

// generator makes random requests, most of them valid.
type generator struct {
	*rand.Rand
	revision, compacted int64 // of the servers, so that requests can aim at the interesting revisions

	// A transaction contains either deletions or puts that keep a part of the key. If it deletes a
	// key and then keeps its value, in a way that etcd's check for duplicates misses, etcd panics.
	txnDeletes bool
	// The same gap lets a transaction delete a key and put it again. etcd 3.7.4 crashes when it reads
	// that key after a compaction at exactly that revision, so these revisions are not compacted.
	mixedRevisions map[int64]bool
}

func oneOf[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// sometimes returns value in the given percentage of calls, and otherwise the zero value.
func sometimes[T any](g *generator, percent int, value T) (result T) {
	if g.chance(percent) {
		return value
	}
	return result
}

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func (g *generator) key() []byte {
	if g.IntN(200) == 0 {
		return nil
	}
	return []byte(oneOf(g, generatedKeys...))
}

// keyRange returns a single key, a prefix, an open range, or two keys in any order.
func (g *generator) keyRange() (key, end []byte) {
	switch g.IntN(8) {
	case 0:
		return []byte{0}, []byte{0}
	case 1:
		return g.key(), []byte{0}
	case 2:
		return []byte("/a/"), []byte("/a0")
	case 3, 4:
		return g.key(), g.key()
	default:
		return g.key(), nil
	}
}

func (g *generator) value() []byte {
	return []byte(oneOf(g, "", "1", "2", "10", "text", "<\"\n&>", "\x00\xfe"))
}

func (g *generator) lease() int64 { return oneOf(g, generatedLeases...) }

// someRevision prefers the edges of the history.
func (g *generator) someRevision() int64 {
	switch g.IntN(10) {
	case 0:
		return g.compacted + g.Int64N(3) - 1
	case 1:
		return g.revision + g.Int64N(3) - 1
	case 2:
		return oneOf[int64](g, 0, 1, -1, -5, math.MaxInt64)
	case 3, 4, 5:
		return max(g.revision-g.Int64N(10), 0)
	default:
		return g.compacted + g.Int64N(g.revision-g.compacted+1)
	}
}

// observe records the revision of the response to a request that has succeeded.
func (g *generator) observe(request proto.Message, revision int64) {
	if compaction, ok := request.(*pb.CompactionRequest); ok {
		g.compacted = compaction.Revision
	}
	if revision > g.revision {
		g.revision = revision
		g.mixedRevisions[revision] = len(operationsIn[*pb.DeleteRangeRequest](request)) > 0 && len(operationsIn[*pb.PutRequest](request)) > 0
	}
}

// request returns any request that has a single response.
func (g *generator) request() proto.Message {
	switch n := g.IntN(100); {
	case n < 30:
		return g.rangeRequest()
	case n < 85:
		return g.write()
	case n < 86:
		revision := g.someRevision()
		for g.mixedRevisions[revision] {
			revision--
		}
		// Physical makes etcd finish the compaction before it responds. Otherwise the next
		// responses would depend on its progress.
		return &pb.CompactionRequest{Revision: revision, Physical: true}
	case n < 91:
		// No lease expires during a test.
		return &pb.LeaseGrantRequest{ID: g.lease(), TTL: oneOf[int64](g, 36_000, 100_000, 9_000_000_000, 9_000_000_001)}
	case n < 93:
		return &pb.LeaseRevokeRequest{ID: sometimes(g, 95, g.lease())}
	case n < 97:
		return &pb.LeaseTimeToLiveRequest{ID: sometimes(g, 95, g.lease()), Keys: g.chance(70)}
	case n < 99:
		return &pb.LeaseKeepAliveRequest{ID: sometimes(g, 95, g.lease())}
	default:
		return &pb.LeaseLeasesRequest{}
	}
}

// write returns a request that may change keys.
func (g *generator) write() proto.Message {
	switch n := g.IntN(100); {
	case n < 45:
		return g.putRequest(true /* mayKeep */)
	case n < 52:
		return g.deleteRequest()
	case n < 53:
		return g.largeRequest()
	default:
		g.txnDeletes = g.chance(50)
		return g.txnRequest(0)
	}
}

func (g *generator) rangeRequest() *pb.RangeRequest {
	r := &pb.RangeRequest{
		Limit:             sometimes(g, 40, oneOf[int64](g, 1, 2, 3, 5, 12, -1, math.MaxInt64)),
		Revision:          sometimes(g, 30, g.someRevision()),
		SortOrder:         sometimes(g, 50, pb.RangeRequest_SortOrder(g.IntN(3))),
		SortTarget:        sometimes(g, 50, pb.RangeRequest_SortTarget(g.IntN(5))),
		Serializable:      g.chance(30),
		KeysOnly:          g.chance(15),
		CountOnly:         g.chance(10),
		MinModRevision:    sometimes(g, 10, g.someRevision()),
		MaxModRevision:    sometimes(g, 10, g.someRevision()),
		MinCreateRevision: sometimes(g, 10, g.someRevision()),
		MaxCreateRevision: sometimes(g, 10, g.someRevision()),
	}
	r.Key, r.RangeEnd = g.keyRange()
	switch g.IntN(400) {
	case 0:
		r.SortOrder = oneOf[pb.RangeRequest_SortOrder](g, 3, 257, -1)
	case 1:
		r.SortTarget = oneOf[pb.RangeRequest_SortTarget](g, 5, 257, -1)
	}
	return r
}

func (g *generator) putRequest(mayKeep bool) *pb.PutRequest {
	r := &pb.PutRequest{Key: g.key(), PrevKv: g.chance(40), IgnoreValue: mayKeep && g.chance(10), IgnoreLease: mayKeep && g.chance(10)}
	if !r.IgnoreValue || g.chance(10) {
		r.Value = g.value()
	}
	if !r.IgnoreLease || g.chance(30) {
		r.Lease = sometimes(g, 25, g.lease())
	}
	return r
}

func (g *generator) deleteRequest() *pb.DeleteRangeRequest {
	r := &pb.DeleteRangeRequest{Key: g.key(), PrevKv: g.chance(50)}
	if g.chance(40) {
		r.Key, r.RangeEnd = g.keyRange()
	}
	return r
}

func (g *generator) txnRequest(depth int) *pb.TxnRequest {
	r := &pb.TxnRequest{}
	for range g.IntN(3) {
		r.Compare = append(r.Compare, g.compare())
	}
	for range g.IntN(5 - depth) {
		r.Success = append(r.Success, g.operation(depth))
	}
	for range g.IntN(4 - depth) {
		r.Failure = append(r.Failure, g.operation(depth))
	}
	return r
}

func (g *generator) operation(depth int) *pb.RequestOp {
	switch n := g.IntN(300); {
	case n == 0:
		return &pb.RequestOp{}
	case n < 50 && depth < 3:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: g.txnRequest(depth + 1)}}
	case n < 110 && g.txnDeletes:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: g.deleteRequest()}}
	case n < 200:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: g.putRequest(!g.txnDeletes)}}
	default:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: g.rangeRequest()}}
	}
}

func (g *generator) compare() *pb.Compare {
	c := &pb.Compare{Key: g.key(), Result: pb.Compare_CompareResult(g.IntN(4)), Target: pb.Compare_CompareTarget(g.IntN(5))}
	if g.chance(25) {
		c.Key, c.RangeEnd = g.keyRange()
	}
	operand := c.Target
	if g.chance(5) { // the operand is missing, or belongs to another target
		operand = pb.Compare_CompareTarget(g.IntN(6))
	}
	switch operand {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: g.Int64N(5)}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: sometimes(g, 70, g.someRevision())}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: sometimes(g, 80, g.someRevision())}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: g.value()}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: sometimes(g, 60, g.lease())}
	}
	return c
}

// largeRequest returns a request near the limit of 128 operations, or above the limit of 1.5 MiB.
func (g *generator) largeRequest() proto.Message {
	if g.chance(15) {
		return &pb.PutRequest{Key: g.key(), Value: bytes.Repeat([]byte("x"), 1600<<10)}
	}
	reads := func(count int) (ops []*pb.RequestOp) {
		for range count {
			ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("z")}}})
		}
		return ops
	}
	total := 127 + g.IntN(3)
	if g.chance(50) {
		return &pb.TxnRequest{Success: reads(total)}
	}
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Failure: reads(total - 10)}}}
	return &pb.TxnRequest{Success: append(reads(9), nested)}
}

// watchRequest returns a watch that begins no later than the next revision.
func (g *generator) watchRequest() *pb.WatchCreateRequest {
	r := &pb.WatchCreateRequest{
		StartRevision: sometimes(g, 80, min(g.someRevision(), g.revision+1)),
		PrevKv:        g.chance(50),
		WatchId:       sometimes(g, 20, 1+g.Int64N(100)),
		Filters:       sometimes(g, 40, []pb.WatchCreateRequest_FilterType{oneOf(g, pb.WatchCreateRequest_NOPUT, pb.WatchCreateRequest_NODELETE)}),
	}
	r.Key, r.RangeEnd = g.keyRange()
	return r
}
