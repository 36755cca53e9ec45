package v3api

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"pingd/kv/engine/mvcc"
)

// This file converts the results of package mvcc to etcd's responses. The responses share keys and
// values with the keyspace.

// keyOverhead is what a key counts toward the size of a response in addition to its name and value.
const keyOverhead = 64

// keySize estimates the bytes that kv, which may be nil, adds to a response.
func keySize(kv *mvcc.KeyValue, keysOnly bool) int64 {
	switch {
	case kv == nil:
		return 0
	case keysOnly:
		return int64(keyOverhead + len(kv.Key))
	}
	return int64(keyOverhead + len(kv.Key) + len(kv.Value))
}

// resultSize estimates the size of the response to op.
func resultSize(op *mvcc.Op, result *mvcc.Result) (size int64) {
	switch {
	case op.Range != nil:
		for _, kv := range result.Range.KVs {
			size += keySize(kv, op.Range.KeysOnly)
		}
	case op.Put != nil:
		size = keySize(result.Put.Prev, false)
	case op.Delete != nil:
		for _, kv := range result.Delete.Prev {
			size += keySize(kv, false)
		}
	case op.Txn != nil:
		ops := takenBranch(op.Txn, result.Txn)
		for i := range ops {
			size += resultSize(&ops[i], &result.Txn.Results[i])
		}
	}
	return size
}

func takenBranch(txn *mvcc.Txn, result *mvcc.TxnResult) []mvcc.Op {
	if result.Succeeded {
		return txn.Success
	}
	return txn.Failure
}

func encodeKey(kv *mvcc.KeyValue) *mvccpb.KeyValue {
	if kv == nil {
		return nil
	}
	return &mvccpb.KeyValue{
		Key:            kv.Key,
		Value:          kv.Value,
		CreateRevision: kv.CreateRevision,
		ModRevision:    kv.ModRevision,
		Version:        kv.Version,
		Lease:          kv.Lease,
	}
}

// encodeRangeKey encodes a key that r has selected.
func encodeRangeKey(r *mvcc.Range, kv *mvcc.KeyValue) *mvccpb.KeyValue {
	encoded := encodeKey(kv)
	if r.KeysOnly {
		encoded.Value = nil
		if r.SortTarget != mvcc.ByValue {
			encoded.Lease = 0 // as in etcd 3.7, which reads only its index in this case
		}
	}
	return encoded
}

func encodeRange(r *mvcc.Range, result *mvcc.RangeResult, header *pb.ResponseHeader) *pb.RangeResponse {
	kvs := make([]*mvccpb.KeyValue, len(result.KVs))
	for i, kv := range result.KVs {
		kvs[i] = encodeRangeKey(r, kv)
	}
	return &pb.RangeResponse{Header: header, Kvs: kvs, More: result.More, Count: result.Count}
}

func encodePut(result *mvcc.PutResult, header *pb.ResponseHeader) *pb.PutResponse {
	return &pb.PutResponse{Header: header, PrevKv: encodeKey(result.Prev)}
}

func encodeDelete(result *mvcc.DeleteResult, header *pb.ResponseHeader) *pb.DeleteRangeResponse {
	previous := make([]*mvccpb.KeyValue, len(result.Prev))
	for i, kv := range result.Prev {
		previous[i] = encodeKey(kv)
	}
	return &pb.DeleteRangeResponse{Header: header, Deleted: result.Deleted, PrevKvs: previous}
}

func encodeTxn(txn *mvcc.Txn, result *mvcc.TxnResult, header *pb.ResponseHeader) *pb.TxnResponse {
	ops := takenBranch(txn, result)
	responses := make([]*pb.ResponseOp, len(ops))
	for i := range ops {
		responses[i] = encodeOp(&ops[i], &result.Results[i])
	}
	return &pb.TxnResponse{Header: header, Succeeded: result.Succeeded, Responses: responses}
}

// encodeOp encodes the result of an operation within a transaction. Its header has only the
// revision, and is empty for a nested transaction.
func encodeOp(op *mvcc.Op, result *mvcc.Result) *pb.ResponseOp {
	header := new(pb.ResponseHeader)
	encoded := new(pb.ResponseOp)
	switch {
	case op.Range != nil:
		header.Revision = result.Range.Revision
		encoded.Response = &pb.ResponseOp_ResponseRange{ResponseRange: encodeRange(op.Range, result.Range, header)}
	case op.Put != nil:
		header.Revision = result.Put.Revision
		encoded.Response = &pb.ResponseOp_ResponsePut{ResponsePut: encodePut(result.Put, header)}
	case op.Delete != nil:
		header.Revision = result.Delete.Revision
		encoded.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: encodeDelete(result.Delete, header)}
	case op.Txn != nil:
		encoded.Response = &pb.ResponseOp_ResponseTxn{ResponseTxn: encodeTxn(op.Txn, result.Txn, header)}
	}
	return encoded
}

func encodeEvent(event mvcc.Event) *mvccpb.Event {
	encoded := &mvccpb.Event{Kv: encodeKey(event.KV), PrevKv: encodeKey(event.Prev)}
	if event.KV.Deleted() {
		encoded.Type = mvccpb.Event_DELETE
	}
	return encoded
}
