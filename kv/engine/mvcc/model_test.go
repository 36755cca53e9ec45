package mvcc

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// model is a naive keyspace. It copies all keys for every revision and never discards anything.
type model struct {
	revision, compacted int64
	quota               int64
	keys                map[string]*KeyValue
	states              map[int64]map[string]*KeyValue // by revision
	log                 []*KeyValue
	leases              map[int64]modelLease

	now     int64
	random  func() uint64
	pending []*KeyValue // the changes of the running request
}

type modelLease struct {
	Lease
	queued int64 // the deadline before any extension, which orders leases that expire together
}

func newModel() *model {
	return &model{
		revision: 1, compacted: -1, quota: DefaultQuota,
		keys: map[string]*KeyValue{}, states: map[int64]map[string]*KeyValue{}, leases: map[int64]modelLease{},
	}
}

func inRange(r KeyRange, key []byte) bool {
	switch k, start, end := string(key), string(r.Key), string(r.End); end {
	case "":
		return k == start
	case "\x00":
		return k >= start
	default:
		return k >= start && k < end
	}
}

func selectKeys(keys map[string]*KeyValue, r KeyRange) (kvs []*KeyValue) {
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if inRange(r, []byte(key)) {
			kvs = append(kvs, keys[key])
		}
	}
	return kvs
}

func (m *model) bytes() int64 {
	total := len(m.leases) * leaseBytes
	for _, kv := range m.keys {
		total += keyOverhead + len(kv.Key) + len(kv.Value)
	}
	return int64(total)
}

// current returns the revision that includes the pending changes.
func (m *model) current() int64 { return m.revision + int64(min(len(m.pending), 1)) }

func (m *model) change(kv KeyValue) {
	kv.ModRevision, kv.Sub = m.revision+1, uint32(len(m.pending))
	m.pending = append(m.pending, &kv)
	m.store(&kv)
}

func (m *model) store(kv *KeyValue) {
	prev := m.keys[string(kv.Key)]
	delete(m.keys, string(kv.Key))
	if kv.Version > 0 {
		m.keys[string(kv.Key)] = kv
	}
	if prev != nil && m.leases[prev.Lease].Private && len(m.leaseKeys(prev.Lease)) == 0 {
		delete(m.leases, prev.Lease)
	}
}

func (m *model) set(key, value []byte, lease int64, cause Cause) {
	kv := KeyValue{Key: key, Value: value, CreateRevision: m.revision + 1, Version: 1, Lease: lease, Cause: cause}
	if prev := m.keys[string(key)]; prev != nil {
		kv.CreateRevision, kv.Version = prev.CreateRevision, prev.Version+1
	}
	m.change(kv)
}

func (m *model) commit() {
	if len(m.pending) > 0 {
		m.revision++
		m.states[m.revision] = maps.Clone(m.keys)
		m.log = append(m.log, m.pending...)
		m.pending = nil
	}
}

func (m *model) apply(req *Request) (*Response, error) {
	before, size := *m, m.bytes()
	m.keys, m.leases = maps.Clone(m.keys), maps.Clone(m.leases)
	resp, err := m.dispatch(req)
	if err == nil && m.bytes() > max(size, m.quota) {
		err = ErrNoSpace
	}
	if err != nil {
		*m = before
		return nil, err
	}
	m.commit()
	m.states[m.revision] = maps.Clone(m.keys)
	resp.Revision = m.revision
	return resp, nil
}

func (m *model) dispatch(req *Request) (*Response, error) {
	resp := &Response{}
	switch {
	case req.Compact != nil && req.Compact.Revision <= m.compacted:
		return nil, ErrCompacted
	case req.Compact != nil && req.Compact.Revision > m.revision:
		return nil, ErrFutureRevision
	case req.Compact != nil:
		m.compacted = req.Compact.Revision
	case req.Configure != nil:
		m.quota = cmp.Or(req.Configure.Quota, m.quota)
	case req.Grant != nil:
		if _, ok := m.leases[req.Grant.ID]; ok {
			return nil, ErrLeaseExists
		}
		resp.Leases = []Lease{m.start(Lease{ID: cmp.Or(req.Grant.ID, int64(m.random())), TTL: max(req.Grant.TTL, 2)})}
	case req.Revoke != nil:
		if _, ok := m.leases[req.Revoke.ID]; !ok {
			return nil, ErrLeaseNotFound
		}
		m.end(req.Revoke.ID, Plain)
	case req.Renew != nil:
		for _, id := range req.Renew.IDs {
			renewed := Lease{ID: id}
			if lease, ok := m.leases[id]; ok {
				renewed = m.start(lease.Lease)
			}
			resp.Leases = append(resp.Leases, renewed)
		}
	case req.Load != nil:
		return resp, m.load(req.Load)
	default:
		return resp, m.runOp(&req.Op, &resp.Result)
	}
	return resp, nil
}

func (m *model) load(load *Load) error {
	if load.Clear {
		clear(m.keys)
		clear(m.leases)
	}
	for _, lease := range load.Leases {
		m.start(lease)
	}
	m.revision = max(m.revision+1, load.Revision)
	for _, kv := range load.KVs {
		if _, ok := m.leases[kv.Lease]; !ok && kv.Lease != 0 {
			return ErrLeaseNotFound
		}
		m.store(kv)
		m.revision = max(m.revision, kv.ModRevision)
	}
	m.revision++
	m.compacted = m.revision
	return nil
}

func (m *model) start(lease Lease) Lease {
	lease.Deadline = m.now + lease.TTL*1000
	m.leases[lease.ID] = modelLease{Lease: lease, queued: lease.Deadline}
	return lease
}

func (m *model) leaseKeys(id int64) (keys [][]byte) {
	for _, kv := range selectKeys(m.keys, span("\x00", "\x00")) {
		if kv.Lease == id {
			keys = append(keys, kv.Key)
		}
	}
	return keys
}

func (m *model) end(id int64, cause Cause) {
	for _, key := range m.leaseKeys(id) {
		m.change(KeyValue{Key: key, Cause: cause})
	}
	delete(m.leases, id)
}

func (m *model) extend() {
	for id, lease := range m.leases {
		lease.Deadline = m.now + lease.TTL*1000
		m.leases[id] = lease
	}
}

func (m *model) expire() {
	byDeadline := func(a, b modelLease) int { return cmp.Or(cmp.Compare(a.queued, b.queued), cmp.Compare(a.ID, b.ID)) }
	for _, lease := range slices.SortedFunc(maps.Values(m.leases), byDeadline) {
		switch {
		case lease.Deadline <= m.now:
			m.end(lease.ID, Expired)
			m.commit()
		case lease.queued <= m.now:
			m.leases[lease.ID] = modelLease{Lease: lease.Lease, queued: lease.Deadline}
		}
	}
}

func (m *model) mirror(ops []Op) {
	for _, op := range ops {
		if op.Delete != nil {
			m.delete(op.Delete)
		} else if prev := m.keys[string(op.Put.Key)]; prev == nil || !bytes.Equal(prev.Value, op.Put.Value) {
			m.set(op.Put.Key, op.Put.Value, 0, Plain)
		}
	}
	m.commit()
}

func (m *model) runOp(op *Op, result *Result) (err error) {
	if op.Txn != nil {
		for _, branch := range [][]Op{op.Txn.Success, op.Txn.Failure} {
			if _, _, ok := naiveWrites(branch); !ok {
				return ErrDuplicateKey
			}
		}
	}
	var plan []plannedOp
	var choose func(op *Op, result *Result)
	choose = func(op *Op, result *Result) {
		if op.Txn == nil {
			plan = append(plan, plannedOp{op, result})
			return
		}
		succeeded, ops := true, op.Txn.Success
		if slices.ContainsFunc(op.Txn.Compare, m.fails) {
			succeeded, ops = false, op.Txn.Failure
		}
		result.Txn = &TxnResult{Succeeded: succeeded, Results: make([]Result, len(ops))}
		for i := range ops {
			choose(&ops[i], &result.Txn.Results[i])
		}
	}
	choose(op, result)
	for _, p := range plan {
		switch r := p.op.Range; {
		case r != nil && r.Revision > m.revision:
			return ErrFutureRevision
		case r != nil && r.Revision < m.compacted && (r.Revision > 0 || r.Revision < 0 && op.Txn != nil):
			return ErrCompacted
		case p.op.Put != nil:
			if err := m.checkPut(p.op.Put); err != nil {
				return err
			}
		}
	}
	for _, p := range plan {
		switch {
		case p.op.Range != nil:
			p.result.Range = m.read(p.op.Range)
		case p.op.Delete != nil:
			p.result.Delete = m.delete(p.op.Delete)
		default:
			if err := m.checkPut(p.op.Put); err != nil {
				return err
			}
			p.result.Put = m.put(p.op.Put)
		}
	}
	return nil
}

// naiveWrites returns the keys that ops put and the ranges that they delete, and reports whether etcd
// accepts them together.
func naiveWrites(ops []Op) (puts []string, deletes []KeyRange, ok bool) {
	conflicts := func(key string) bool {
		return slices.Contains(puts, key) || slices.ContainsFunc(deletes, func(r KeyRange) bool {
			return string(r.End) != "\x00" && inRange(r, []byte(key))
		})
	}
	for _, op := range ops {
		if op.Delete != nil {
			deletes = append(deletes, op.Delete.KeyRange)
		}
	}
	for _, op := range ops {
		if op.Txn == nil {
			continue
		}
		thenPuts, thenDeletes, thenOK := naiveWrites(op.Txn.Success)
		elsePuts, elseDeletes, elseOK := naiveWrites(op.Txn.Failure)
		if !thenOK || !elseOK || slices.ContainsFunc(slices.Concat(thenPuts, elsePuts), conflicts) {
			return nil, nil, false
		}
		puts, deletes = slices.Concat(puts, thenPuts, elsePuts), slices.Concat(deletes, thenDeletes, elseDeletes)
	}
	for _, op := range ops {
		if op.Put == nil {
			continue
		}
		key := string(op.Put.Key)
		if op.Put.Sequential {
			key += "00000000000000000000"
		}
		if conflicts(key) {
			return nil, nil, false
		}
		puts = append(puts, key)
	}
	return puts, deletes, true
}

func (m *model) fails(c Compare) bool {
	kvs := selectKeys(m.keys, c.KeyRange)
	if len(kvs) == 0 {
		if c.Target == CompareValue {
			return true
		}
		kvs = []*KeyValue{{}}
	}
	return slices.ContainsFunc(kvs, func(kv *KeyValue) bool {
		order := cmp.Compare([]int64{kv.Version, kv.CreateRevision, kv.ModRevision, 0, kv.Lease}[c.Target], c.Number)
		if c.Target == CompareValue {
			order = bytes.Compare(kv.Value, c.Value)
		}
		return ![]bool{order == 0, order > 0, order < 0, order != 0}[c.Result]
	})
}

func (m *model) checkPut(put *Put) error {
	prev := m.keys[string(put.Key)]
	if put.Sequential {
		prev = nil
	}
	lease, exists := m.leases[put.Lease]
	switch {
	case put.Lease != 0 && (!exists || lease.Private && (prev == nil || prev.Lease != put.Lease)):
		return ErrLeaseNotFound
	case prev == nil && (put.IgnoreValue || put.IgnoreLease):
		return ErrKeyNotFound
	}
	return nil
}

func (m *model) put(put *Put) *PutResult {
	key, value, lease := put.Key, put.Value, put.Lease
	if put.Sequential {
		key = fmt.Appendf(nil, "%s%020d", key, m.revision+1)
	}
	prev := m.keys[string(key)]
	if put.IgnoreValue {
		value = prev.Value
	}
	if put.IgnoreLease {
		lease = prev.Lease
	}
	if put.TTL > 0 {
		lease = m.start(Lease{ID: int64(m.random()), TTL: put.TTL, Private: true}).ID
	}
	m.set(key, value, lease, put.Cause)
	if !put.PrevKV {
		prev = nil
	}
	return &PutResult{Revision: m.current(), Prev: prev}
}

func (m *model) delete(del *Delete) *DeleteResult {
	kvs := selectKeys(m.keys, del.KeyRange)
	for _, kv := range kvs {
		m.change(KeyValue{Key: kv.Key, Cause: del.Cause})
	}
	result := &DeleteResult{Revision: m.current(), Deleted: int64(len(kvs))}
	if del.PrevKV {
		result.Prev = kvs
	}
	return result
}

func (m *model) read(r *Range) *RangeResult {
	keys := m.keys
	if r.Revision > 0 {
		keys = m.states[r.Revision]
	}
	kvs := selectKeys(keys, r.KeyRange)
	result := &RangeResult{Revision: m.current(), Count: int64(len(kvs)), KeysOnly: r.KeysOnly}
	if r.CountOnly {
		return result
	}
	filters := [4]int64{r.MinModRevision, r.MaxModRevision, r.MinCreateRevision, r.MaxCreateRevision}
	limit := int(r.Limit)
	if r.SortOrder == Unsorted && filters == [4]int64{} && limit > 0 {
		kvs = kvs[:min(len(kvs), limit+1)]
	}
	kvs = slices.DeleteFunc(kvs, func(kv *KeyValue) bool {
		return filters[0] != 0 && kv.ModRevision < filters[0] || filters[1] != 0 && kv.ModRevision > filters[1] ||
			filters[2] != 0 && kv.CreateRevision < filters[2] || filters[3] != 0 && kv.CreateRevision > filters[3]
	})
	slices.SortStableFunc(kvs, func(a, b *KeyValue) int {
		if r.SortOrder == Descending {
			a, b = b, a
		}
		return []int{
			bytes.Compare(a.Key, b.Key), cmp.Compare(a.Version, b.Version), cmp.Compare(a.CreateRevision, b.CreateRevision),
			cmp.Compare(a.ModRevision, b.ModRevision), bytes.Compare(a.Value, b.Value),
		}[r.SortTarget]
	})
	if limit > 0 && len(kvs) > limit {
		kvs, result.More = kvs[:limit], true
	}
	result.KVs = kvs
	return result
}
