package mvcc

import "fmt"

// writer makes the changes of one revision.
//
// Each operation checks everything and settles its cost before its first change, so a request with
// one operation is atomic without a way back. Longer requests run within atomically.
type writer struct {
	*Store
	env      Env
	meter    meter
	revision int64 // that the changes get
	changes  int   // the number of puts and deletions so far
	putBytes int64 // the size of the puts so far

	// quotaDeferred is set within atomically, which checks the quota for the request as a whole.
	quotaDeferred bool
}

func (s *Store) newWriter(env Env) writer {
	return writer{
		Store:    s,
		env:      env,
		meter:    meter{afford: env.Afford, resultCopies: responseCopies},
		revision: s.state.revision + 1,
	}
}

// finish follows the last change. After puts it discards a share of the history, so that compaction
// keeps up with any rate of writes.
func (w *writer) finish() {
	w.trimHistory(w.env.Now, int(w.putBytes/putBytesPerTrim))
}

// atomically calls change, and undoes its effects if it fails, panics or exceeds the quota.
func (w *writer) atomically(change func() error) error {
	before, committed := w.View(), false
	defer func() {
		if !committed {
			w.state, w.frozen = *before, before
		}
	}()
	w.quotaDeferred = true
	if err := change(); err != nil {
		return err
	}
	if err := before.checkQuota(w.state.liveBytes() - before.liveBytes()); err != nil {
		return err
	}
	committed = true
	return nil
}

// checkQuota returns ErrNoSpace if the data may not grow by this many bytes. A change that does not
// grow the data is allowed even beyond the quota.
func (v *View) checkQuota(growth int64) error {
	if growth > 0 && v.liveBytes()+growth > v.settings.Quota {
		return ErrNoSpace
	}
	return nil
}

// runOp runs a valid operation and stores its result.
func (w *writer) runOp(op *Op, result *Result) error {
	plan, err := w.state.planOps(&w.meter, op, result, make([]plannedOp, 0, 1))
	if err != nil {
		return err
	}
	if len(plan) <= 1 {
		return w.runPlan(plan)
	}
	return w.atomically(func() error { return w.runPlan(plan) })
}

func (w *writer) runPlan(plan []plannedOp) (err error) {
	for _, p := range plan {
		switch {
		case p.op.Range != nil:
			p.result.Range, err = w.state.readRange(&w.meter, p.op.Range)
		case p.op.Put != nil:
			p.result.Put, err = w.put(p.op.Put)
		case p.op.Delete != nil:
			p.result.Delete, err = w.deleteRange(p.op.Delete)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) put(put *Put) (*PutResult, error) {
	key := put.storedKey(w.revision)
	pos, prev := w.state.findKey(key)
	if err := w.state.checkPut(put, prev); err != nil {
		return nil, err
	}
	value, leaseID := put.Value, put.Lease
	if put.IgnoreValue {
		value = prev.Value
	}
	if put.IgnoreLease {
		leaseID = prev.Lease
	}
	if err := w.state.checkLeaseRoom(prev, leaseID); err != nil {
		return nil, err
	}

	growth := keySize(key, value) - prev.size()
	if put.TTL > 0 {
		growth += leaseBytes
		w.meter.spend(leaseSteps, leaseBytes)
	}
	if prev != nil && prev.Lease != leaseID && w.state.isPrivateLease(prev.Lease) {
		growth -= leaseBytes
	}
	if err := w.state.checkQuota(growth); err != nil && !w.quotaDeferred {
		return nil, err
	}
	result := &PutResult{Revision: w.revision}
	if put.PrevKV && prev != nil {
		result.Prev = prev
		w.meter.spendResult(prev, false)
	}
	w.meter.spendPut(key, value)
	if err := w.meter.settle(); err != nil {
		return nil, err
	}

	if put.TTL > 0 {
		leaseID = w.unusedLeaseID()
		w.startLease(Lease{ID: leaseID, TTL: put.TTL, Private: true}, w.env.Now)
	}
	kv := newKeyValue(key, value)
	kv.Lease, kv.Cause = leaseID, put.Cause
	w.writeKey(pos, prev, kv)
	return result, nil
}

// storedKey returns the key that p sets if it gets the given revision.
func (p *Put) storedKey(revision int64) []byte {
	if p.Sequential {
		return fmt.Appendf(nil, "%s%020d", p.Key, revision)
	}
	return p.Key
}

func (w *writer) deleteRange(del *Delete) (*DeleteResult, error) {
	w.meter.spendSeek(del.KeyRange)
	from, to := w.state.liveSpan(del.KeyRange)
	result := &DeleteResult{Deleted: int64(to - from)}
	for kv := range w.state.live.between(from, to) {
		if !w.meter.spendDelete(kv) {
			break
		}
		if del.PrevKV {
			w.meter.spendResult(kv, false)
			result.Prev = append(result.Prev, kv)
		}
	}
	if err := w.meter.settle(); err != nil {
		return nil, err
	}
	w.deleteSpan(from, to, del.Cause)
	result.Revision = w.state.revision
	return result, nil
}

// deleteSpan deletes the keys at the positions [from, to) of live.
func (w *writer) deleteSpan(from, to int, cause Cause) {
	for range to - from {
		w.deleteKey(from, w.state.live.at(from), cause)
	}
}

// deleteKey deletes the key prev, which is at pos in live.
func (w *writer) deleteKey(pos int, prev *KeyValue, cause Cause) {
	// The key is copied, because it would keep prev and its value in memory.
	deletion := newKeyValue(prev.Key, nil)
	deletion.ModRevision, deletion.Cause = w.revision, cause
	w.commit(pos, prev, deletion)
}

// writeKey gives kv its revisions and its version, and stores it in place of prev, which may be nil.
// pos is the position of the key in live.
func (w *writer) writeKey(pos int, prev, kv *KeyValue) {
	kv.CreateRevision, kv.ModRevision, kv.Version = w.revision, w.revision, 1
	if prev != nil {
		kv.CreateRevision, kv.Version = prev.CreateRevision, prev.Version+1
	}
	w.putBytes += kv.size()
	w.commit(pos, prev, kv)
}

// commit makes the put or deletion kv part of the writer's revision.
func (w *writer) commit(pos int, prev, kv *KeyValue) {
	kv.Sub = uint32(w.changes)
	w.changes++
	w.setLive(pos, prev, kv)
	w.recordChange(change{kv: kv, prev: prev, time: w.env.Now})
	w.state.revision = w.revision
	if prev != nil && prev.Lease != kv.Lease {
		w.removeIfOrphaned(prev.Lease)
	}
}
