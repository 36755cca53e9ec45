package mvcc

import (
	"errors"
	"math"
)

// AppendResponse encodes a response, or err if it is not nil. An error that is not an Error becomes
// ErrInvalid.
func AppendResponse(dst []byte, r *Response, err error) []byte {
	if err != nil {
		code, ok := errors.AsType[Error](err)
		if !ok || code == 0 {
			code = ErrInvalid
		}
		return append(dst, byte(code))
	}
	dst = appendInts(append(dst, 0), r.Revision)
	dst = appendResult(dst, &r.Result)
	return appendLeases(dst, r.Leases)
}

func appendResult(dst []byte, r *Result) []byte {
	switch {
	case r.Range != nil:
		dst = appendInts(append(dst, kindRange), r.Range.Revision, r.Range.Count)
		dst = appendFlags(dst, r.Range.More, r.Range.KeysOnly)
		return appendKeyValues(dst, r.Range.KVs, r.Range.KeysOnly)
	case r.Put != nil:
		dst = appendInts(append(dst, kindPut), r.Put.Revision)
		dst = appendFlags(dst, r.Put.Prev != nil)
		if r.Put.Prev != nil {
			dst = appendKeyValue(dst, r.Put.Prev, false)
		}
		return dst
	case r.Delete != nil:
		dst = appendInts(append(dst, kindDelete), r.Delete.Revision, r.Delete.Deleted)
		return appendKeyValues(dst, r.Delete.Prev, false)
	case r.Txn != nil:
		dst = appendFlags(append(dst, kindTxn), r.Txn.Succeeded)
		dst = appendCount(dst, len(r.Txn.Results))
		for i := range r.Txn.Results {
			dst = appendResult(dst, &r.Txn.Results[i])
		}
		return dst
	}
	return append(dst, kindNone)
}

// DecodeResponse returns what AppendResponse encoded, or ErrInvalid if b is damaged. The response
// refers to b.
func DecodeResponse(b []byte) (*Response, error) {
	d := decoder{rest: b}
	if code := Error(d.byte()); code != 0 && d.finish() {
		return nil, code
	} else if code != 0 {
		return nil, ErrInvalid
	}
	r := &Response{Revision: d.int(), Result: d.result(0), Leases: decodeList(d.count(MaxBatch), d.lease)}
	if !d.finish() {
		return nil, ErrInvalid
	}
	return r, nil
}

// result reads a result that is nested in depth Txns.
func (d *decoder) result(depth int) Result {
	switch kind := d.byte(); {
	case kind == kindNone:
		return Result{}
	case kind == kindRange:
		r := &RangeResult{Revision: d.int(), Count: d.int()}
		d.flags(&r.More, &r.KeysOnly)
		r.KVs = d.keyValues(math.MaxInt)
		return Result{Range: r}
	case kind == kindPut:
		r := &PutResult{Revision: d.int()}
		var hasPrev bool
		d.flags(&hasPrev)
		if hasPrev {
			r.Prev = new(d.keyValue())
		}
		return Result{Put: r}
	case kind == kindDelete:
		return Result{Delete: &DeleteResult{Revision: d.int(), Deleted: d.int(), Prev: d.keyValues(math.MaxInt)}}
	case kind == kindTxn && depth <= MaxTxnOps:
		r := &TxnResult{}
		d.flags(&r.Succeeded)
		r.Results = decodeList(d.txnCount(), func() Result { return d.result(depth + 1) })
		return Result{Txn: r}
	}
	d.fail()
	return Result{}
}
