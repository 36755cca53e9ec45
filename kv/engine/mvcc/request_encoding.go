package mvcc

// These bytes begin a request, an operation or a result. They are part of the log format.
const (
	kindNone byte = iota
	kindRange
	kindPut
	kindDelete
	kindTxn
	kindCompact
	kindGrant
	kindRevoke
	kindRenew
	kindConfigure
	kindLoad
)

// AppendRequest appends the encoding of r to dst. Validate r first: DecodeRequest reports most
// requests beyond the limits only as ErrInvalid.
func AppendRequest(dst []byte, r *Request) []byte {
	switch {
	case r.Compact != nil:
		return appendInts(append(dst, kindCompact), r.Compact.Revision)
	case r.Grant != nil:
		return appendInts(append(dst, kindGrant), r.Grant.ID, r.Grant.TTL)
	case r.Revoke != nil:
		return appendInts(append(dst, kindRevoke), r.Revoke.ID)
	case r.Renew != nil:
		dst = appendCount(append(dst, kindRenew), len(r.Renew.IDs))
		return appendInts(dst, r.Renew.IDs...)
	case r.Configure != nil:
		return appendSettings(append(dst, kindConfigure), r.Configure)
	case r.Load != nil:
		dst = appendFlags(append(dst, kindLoad), r.Load.Clear)
		dst = appendInts(dst, r.Load.Revision)
		dst = appendLeases(dst, r.Load.Leases)
		return appendKeyValues(dst, r.Load.KVs, false)
	}
	return appendOp(dst, &r.Op)
}

func appendOp(dst []byte, op *Op) []byte {
	switch {
	case op.Range != nil:
		r := op.Range
		dst = appendKeyRange(append(dst, kindRange), r.KeyRange)
		dst = appendInts(dst, r.Limit, r.Revision, r.MinModRevision, r.MaxModRevision, r.MinCreateRevision, r.MaxCreateRevision)
		dst = append(dst, byte(r.SortOrder), byte(r.SortTarget))
		return appendFlags(dst, r.KeysOnly, r.CountOnly)
	case op.Put != nil:
		p := op.Put
		dst = appendBytes(append(dst, kindPut), p.Key)
		dst = appendBytes(dst, p.Value)
		dst = appendInts(dst, p.Lease, p.TTL)
		return appendFlags(append(dst, byte(p.Cause)), p.PrevKV, p.IgnoreValue, p.IgnoreLease, p.Sequential)
	case op.Delete != nil:
		dst = appendKeyRange(append(dst, kindDelete), op.Delete.KeyRange)
		return appendFlags(append(dst, byte(op.Delete.Cause)), op.Delete.PrevKV)
	case op.Txn != nil:
		return appendTxn(append(dst, kindTxn), op.Txn)
	}
	return append(dst, kindNone)
}

func appendTxn(dst []byte, txn *Txn) []byte {
	dst = appendCount(dst, len(txn.Compare))
	for i := range txn.Compare {
		c := &txn.Compare[i]
		dst = appendKeyRange(dst, c.KeyRange)
		dst = append(dst, byte(c.Target), byte(c.Result))
		dst = appendBytes(appendInts(dst, c.Number), c.Value)
	}
	for _, branch := range txn.branches() {
		dst = appendCount(dst, len(branch))
		for i := range branch {
			dst = appendOp(dst, &branch[i])
		}
	}
	return dst
}

// DecodeRequest returns a request that refers to b, or ErrInvalid.
func DecodeRequest(b []byte) (*Request, error) {
	d := decoder{rest: b}
	r := &Request{}
	switch kind := d.byte(); kind {
	case kindCompact:
		r.Compact = &Compact{Revision: d.int()}
	case kindGrant:
		r.Grant = &Grant{ID: d.int(), TTL: d.int()}
	case kindRevoke:
		r.Revoke = &Revoke{ID: d.int()}
	case kindRenew:
		r.Renew = &Renew{IDs: decodeList(d.count(MaxBatch), d.int)}
	case kindConfigure:
		r.Configure = new(d.settings())
	case kindLoad:
		r.Load = &Load{}
		d.flags(&r.Load.Clear)
		r.Load.Revision = d.int()
		r.Load.Leases = decodeList(d.count(MaxBatch), d.lease)
		r.Load.KVs = d.keyValues(MaxBatch)
	default:
		r.Op = d.op(kind, 0)
	}
	if !d.finish() {
		return nil, ErrInvalid
	}
	return r, nil
}

// op reads an operation that is nested in depth Txns.
func (d *decoder) op(kind byte, depth int) Op {
	switch {
	case kind == kindNone:
		return Op{}
	case kind == kindRange:
		r := &Range{
			KeyRange: d.keyRange(), Limit: d.int(), Revision: d.int(),
			MinModRevision: d.int(), MaxModRevision: d.int(), MinCreateRevision: d.int(), MaxCreateRevision: d.int(),
			SortOrder: SortOrder(d.byte()), SortTarget: SortTarget(d.byte()),
		}
		d.flags(&r.KeysOnly, &r.CountOnly)
		return Op{Range: r}
	case kind == kindPut:
		p := &Put{Key: d.bytes(), Value: d.bytes(), Lease: d.int(), TTL: d.int(), Cause: Cause(d.byte())}
		d.flags(&p.PrevKV, &p.IgnoreValue, &p.IgnoreLease, &p.Sequential)
		return Op{Put: p}
	case kind == kindDelete:
		del := &Delete{KeyRange: d.keyRange(), Cause: Cause(d.byte())}
		d.flags(&del.PrevKV)
		return Op{Delete: del}
	case kind == kindTxn && depth <= MaxTxnOps:
		nested := func() Op { return d.op(d.byte(), depth+1) }
		return Op{Txn: &Txn{
			Compare: decodeList(d.txnCount(), d.compare),
			Success: decodeList(d.txnCount(), nested),
			Failure: decodeList(d.txnCount(), nested),
		}}
	}
	d.fail()
	return Op{}
}

func (d *decoder) compare() Compare {
	return Compare{
		KeyRange: d.keyRange(), Target: CompareTarget(d.byte()), Result: CompareResult(d.byte()),
		Number: d.int(), Value: d.bytes(),
	}
}
