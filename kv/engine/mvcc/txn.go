package mvcc

import (
	"bytes"
	"cmp"
)

// plannedOp is a Range, Put or Delete that a request will run, with the place for its result.
type plannedOp struct {
	op     *Op
	result *Result
}

// Read validates and runs a Range, or a Txn for which ReadOnly is true. It fails with ErrTooMuchWork
// if the result would exceed MaxReadBytes, or would take more than a few seconds to find.
func (v *View) Read(op *Op) (Result, error) {
	if _, err := op.validate(); err != nil {
		return Result{}, err
	}
	if !op.ReadOnly() {
		return Result{}, ErrInvalid
	}
	m := newReadMeter()
	var result Result
	plan, err := v.planOps(&m, op, &result, make([]plannedOp, 0, 1))
	if err != nil {
		return Result{}, err
	}
	for _, p := range plan {
		if p.result.Range, err = v.readRange(&m, p.op.Range); err != nil {
			return Result{}, err
		}
	}
	return result, nil
}

// planOps appends to plan the operations that op will run, and checks them. As in etcd, all
// comparisons and checks see the state before the request, including those of nested Txns.
func (v *View) planOps(m *meter, op *Op, result *Result, plan []plannedOp) ([]plannedOp, error) {
	if op.Range != nil {
		return append(plan, plannedOp{op, result}), v.checkRevision(op.Range.Revision)
	}
	if op.Txn == nil {
		return append(plan, plannedOp{op, result}), nil
	}
	plan = v.chooseBranches(m, op.Txn, result, plan)
	if err := m.settle(); err != nil {
		return nil, err
	}
	for _, p := range plan {
		var err error
		switch r, put := p.op.Range, p.op.Put; {
		case r != nil && r.Revision < 0 && r.Revision < v.compacted:
			err = ErrCompacted // only within a Txn does etcd compare a negative revision
		case r != nil:
			err = v.checkRevision(r.Revision)
		case put != nil && len(plan) > 1: // a single put checks itself before it changes anything
			err = v.checkPut(put, v.Get(put.storedKey(v.revision+1)))
		}
		if err != nil {
			return nil, err
		}
	}
	return plan, nil
}

// chooseBranches evaluates the comparisons of txn and of the Txns in its chosen branch. It fills in
// the TxnResults and appends the other operations to plan.
func (v *View) chooseBranches(m *meter, txn *Txn, result *Result, plan []plannedOp) []plannedOp {
	succeeded, ops := true, txn.Success
	for i := range txn.Compare {
		if !v.holds(m, &txn.Compare[i]) {
			succeeded, ops = false, txn.Failure
			break
		}
	}
	results := make([]Result, len(ops))
	result.Txn = &TxnResult{Succeeded: succeeded, Results: results}
	for i := range ops {
		if nested := ops[i].Txn; nested != nil {
			plan = v.chooseBranches(m, nested, &results[i], plan)
		} else {
			plan = append(plan, plannedOp{&ops[i], &results[i]})
		}
	}
	return plan
}

// holds reports whether c is true for all keys of its range. If the range is empty, the numbers count
// as 0, and every comparison of the value is false.
func (v *View) holds(m *meter, c *Compare) bool {
	empty, holds := true, true
	v.scan(m, c.KeyRange, 0, func(kv *KeyValue) bool {
		m.spend(int64(min(len(c.Value), len(kv.Value)))/bytesPerStep, 0)
		empty, holds = false, c.holdsFor(kv)
		return holds
	})
	if empty {
		return c.Target != CompareValue && c.holdsFor(&KeyValue{})
	}
	return holds
}

// holdsFor compares one key. As in etcd, an unknown target counts as equal, and an unknown operator
// always holds.
func (c *Compare) holdsFor(kv *KeyValue) bool {
	var order int
	switch c.Target {
	case CompareVersion:
		order = cmp.Compare(kv.Version, c.Number)
	case CompareCreateRevision:
		order = cmp.Compare(kv.CreateRevision, c.Number)
	case CompareModRevision:
		order = cmp.Compare(kv.ModRevision, c.Number)
	case CompareValue:
		order = bytes.Compare(kv.Value, c.Value)
	case CompareLease:
		order = cmp.Compare(kv.Lease, c.Number)
	}
	switch c.Result {
	case Equal:
		return order == 0
	case Greater:
		return order > 0
	case Less:
		return order < 0
	case NotEqual:
		return order != 0
	}
	return true
}

// checkPut checks a put against the data. prev is the current state of its key.
func (v *View) checkPut(put *Put, prev *KeyValue) error {
	if put.Lease != 0 && (prev == nil || prev.Lease != put.Lease) {
		// A private lease belongs to one key, so no other key can be attached to it.
		if _, lease := v.findLease(put.Lease); lease == nil || lease.Private {
			return ErrLeaseNotFound
		}
	}
	if prev == nil && (put.IgnoreValue || put.IgnoreLease) {
		return ErrKeyNotFound
	}
	return nil
}
