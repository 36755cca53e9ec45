package v3api

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/inflight"
)

func (a *API) view(ctx context.Context, serializable bool) (*mvcc.View, error) {
	if serializable {
		return a.store.Serializable(ctx)
	}
	return a.store.Linearizable(ctx)
}

// admit returns an error if the request is invalid or the client may not make it.
func (a *API) admit(c *call, request *mvcc.Request) error {
	if err := request.Validate(); err != nil {
		return err
	}
	if !c.client.Valid() {
		return access.ErrInvalidToken // a stream has outlived its login
	}
	if !c.client.NeedsView(request) {
		return c.client.Check(request, a.store.Current())
	}
	view, err := a.store.Linearizable(c)
	if err != nil {
		return err
	}
	return c.client.Check(request, view)
}

// write checks and commits a request.
func (a *API) write(c *call, request *mvcc.Request) (*mvcc.Response, error) {
	if err := a.admit(c, request); err != nil {
		return nil, err
	}
	return a.store.Write(c, request)
}

// writeOp checks and commits an operation, and reserves the memory of its response. message is the
// form in which the client has sent op.
func (a *API) writeOp(c *call, message proto.Message, op mvcc.Op) (*mvcc.Response, error) {
	request := &mvcc.Request{Op: op}
	if err := a.admit(c, request); err != nil {
		return nil, err
	}
	if proto.Size(message) > mvcc.MaxRequestBytes {
		return nil, mvcc.ErrRequestTooLarge
	}
	if isHeavy(a.store.Current(), &request.Op) {
		if err := a.bulkWrites.take(c); err != nil {
			return nil, err
		}
		defer a.bulkWrites.release()
	}
	response, err := a.store.Write(c, request)
	if err != nil {
		return nil, err
	}
	// The write has been applied, so its response waits without a timeout and is never refused.
	c.response.Reservation, err = c.conn.Account.Reserve(c, inflight.Ordinary, resultSize(&request.Op, &response.Result))
	return response, err
}

// viewFor checks a read-only request, and returns the view that it reads.
func (a *API) viewFor(c *call, request *mvcc.Request, serializable bool) (*mvcc.View, error) {
	if err := a.admit(c, request); err != nil {
		return nil, err
	}
	return a.view(c, serializable)
}

func (a *API) rangeKeys(c *call, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	request := &mvcc.Request{Op: mvcc.Op{Range: decodeRange(r)}}
	view, err := a.viewFor(c, request, r.Serializable)
	if err != nil {
		return nil, err
	}
	result, err := a.read(c, view, &request.Op)
	if err != nil {
		return nil, err
	}
	return encodeRange(request.Range, result.Range, a.header(view.Revision())), nil
}

// streamRange sends the keys of a range in parts. Only the last part has the header, More and Count.
func (a *API) streamRange(c *call, r *pb.RangeRequest) error {
	keys := decodeRange(r)
	view, err := a.viewFor(c, &mvcc.Request{Op: mvcc.Op{Range: keys}}, r.Serializable)
	if err != nil {
		return err
	}
	inKeyOrder := keys.SortTarget == mvcc.ByKey && keys.SortOrder != mvcc.Descending
	if !inKeyOrder {
		return status.Error(codes.Unimplemented, "RangeStream does not support custom sort orders")
	}
	if r.MinModRevision != 0 || r.MaxModRevision != 0 || r.MinCreateRevision != 0 || r.MaxCreateRevision != 0 {
		return status.Error(codes.Unimplemented, "RangeStream does not support revision filters")
	}
	counting := *keys
	counting.CountOnly = true
	counted, err := a.evaluate(c, view, &mvcc.Op{Range: &counting})
	if err != nil {
		return err
	}

	part := new(pb.RangeResponse)
	var sent, partSize int64
	for kv := range view.Keys(keys.KeyRange, max(keys.Revision, 0)) {
		if keys.CountOnly {
			break
		}
		if keys.Limit > 0 && sent == keys.Limit {
			part.More = true
			break
		}
		if partSize >= inflight.ChunkSize {
			if err := c.sendPart(&pb.RangeStreamResponse{RangeResponse: part}); err != nil {
				return err
			}
			part, partSize = new(pb.RangeResponse), 0
		}
		part.Kvs = append(part.Kvs, encodeRangeKey(keys, kv))
		partSize += keySize(kv, keys.KeysOnly)
		sent++
	}
	part.Header = a.header(view.Revision())
	part.Count = counted.Range.Count
	return c.sendPart(&pb.RangeStreamResponse{RangeResponse: part})
}

func (a *API) put(c *call, r *pb.PutRequest) (*pb.PutResponse, error) {
	response, err := a.writeOp(c, r, mvcc.Op{Put: decodePut(r)})
	if err != nil {
		return nil, err
	}
	return encodePut(response.Put, a.header(response.Revision)), nil
}

func (a *API) deleteRange(c *call, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	response, err := a.writeOp(c, r, mvcc.Op{Delete: decodeDelete(r)})
	if err != nil {
		return nil, err
	}
	return encodeDelete(response.Delete, a.header(response.Revision)), nil
}

func (a *API) txn(c *call, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	txn, err := decodeTxn(r)
	if err != nil {
		return nil, err
	}
	op := mvcc.Op{Txn: txn}
	if !op.ReadOnly() {
		response, err := a.writeOp(c, r, op)
		if err != nil {
			return nil, err
		}
		return encodeTxn(txn, response.Txn, a.header(response.Revision)), nil
	}

	view, err := a.viewFor(c, &mvcc.Request{Op: op}, isSerializable(r))
	if err != nil {
		return nil, err
	}
	result, err := a.read(c, view, &op)
	if err != nil {
		return nil, err
	}
	return encodeTxn(txn, result.Txn, a.header(view.Revision())), nil
}

func (a *API) compact(c *call, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	response, err := a.write(c, &mvcc.Request{Compact: &mvcc.Compact{Revision: r.Revision}})
	if err != nil {
		return nil, err
	}
	return &pb.CompactionResponse{Header: a.header(response.Revision)}, nil
}
