package v3api

import (
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"pingd/kv/engine/mvcc"
)

// This file converts etcd's requests to those of package mvcc, which validates them.

// narrowEnum converts the number of an enum so that an unknown number stays unknown.
func narrowEnum(number int32) uint8 {
	if number < 0 || number > math.MaxUint8 {
		return math.MaxUint8
	}
	return uint8(number)
}

func decodeRange(r *pb.RangeRequest) *mvcc.Range {
	return &mvcc.Range{
		KeyRange:          mvcc.KeyRange{Key: r.Key, End: r.RangeEnd},
		Limit:             r.Limit,
		Revision:          r.Revision,
		SortOrder:         mvcc.SortOrder(narrowEnum(int32(r.SortOrder))),
		SortTarget:        mvcc.SortTarget(narrowEnum(int32(r.SortTarget))),
		KeysOnly:          r.KeysOnly,
		CountOnly:         r.CountOnly,
		MinModRevision:    r.MinModRevision,
		MaxModRevision:    r.MaxModRevision,
		MinCreateRevision: r.MinCreateRevision,
		MaxCreateRevision: r.MaxCreateRevision,
	}
}

func decodePut(r *pb.PutRequest) *mvcc.Put {
	return &mvcc.Put{
		Key:         r.Key,
		Value:       r.Value,
		Lease:       r.Lease,
		PrevKV:      r.PrevKv,
		IgnoreValue: r.IgnoreValue,
		IgnoreLease: r.IgnoreLease,
	}
}

func decodeDelete(r *pb.DeleteRangeRequest) *mvcc.Delete {
	return &mvcc.Delete{KeyRange: mvcc.KeyRange{Key: r.Key, End: r.RangeEnd}, PrevKV: r.PrevKv}
}

func decodeCompare(c *pb.Compare) mvcc.Compare {
	compare := mvcc.Compare{
		KeyRange: mvcc.KeyRange{Key: c.Key, End: c.RangeEnd},
		Target:   mvcc.CompareTarget(narrowEnum(int32(c.Target))),
		Result:   mvcc.CompareResult(narrowEnum(int32(c.Result))),
	}
	// An operand that does not belong to the target counts as zero.
	switch c.Target {
	case pb.Compare_VERSION:
		compare.Number = c.GetVersion()
	case pb.Compare_CREATE:
		compare.Number = c.GetCreateRevision()
	case pb.Compare_MOD:
		compare.Number = c.GetModRevision()
	case pb.Compare_LEASE:
		compare.Number = c.GetLease()
	case pb.Compare_VALUE:
		compare.Value = c.GetValue()
	}
	return compare
}

func decodeTxn(r *pb.TxnRequest) (_ *mvcc.Txn, err error) {
	// Validate would refuse these lists too, but only after they have taken memory.
	if max(len(r.Compare), len(r.Success), len(r.Failure)) > mvcc.MaxTxnOps {
		return nil, mvcc.ErrTooManyOps
	}
	txn := &mvcc.Txn{Compare: make([]mvcc.Compare, len(r.Compare))}
	for i, compare := range r.Compare {
		txn.Compare[i] = decodeCompare(compare)
	}
	if txn.Success, err = decodeOps(r.Success); err != nil {
		return nil, err
	}
	if txn.Failure, err = decodeOps(r.Failure); err != nil {
		return nil, err
	}
	return txn, nil
}

func decodeOps(requests []*pb.RequestOp) (_ []mvcc.Op, err error) {
	ops := make([]mvcc.Op, len(requests))
	for i, request := range requests {
		switch r := request.Request.(type) {
		case *pb.RequestOp_RequestRange:
			ops[i].Range = decodeRange(r.RequestRange)
		case *pb.RequestOp_RequestPut:
			ops[i].Put = decodePut(r.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			ops[i].Delete = decodeDelete(r.RequestDeleteRange)
		case *pb.RequestOp_RequestTxn:
			if ops[i].Txn, err = decodeTxn(r.RequestTxn); err != nil {
				return nil, err
			}
		default:
			return nil, mvcc.ErrKeyNotFound // etcd's error for an empty operation
		}
	}
	return ops, nil
}

// isSerializable reports whether a read-only transaction consists of serializable ranges, so that it
// may read the node's own data. Unlike in etcd, a transaction with only comparisons does not count:
// its client has not asked for stale data.
func isSerializable(r *pb.TxnRequest) bool {
	for _, branch := range [][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range branch {
			if !op.GetRequestRange().GetSerializable() {
				return false
			}
		}
	}
	return len(r.Success)+len(r.Failure) > 0
}
