package mvcc

import (
	"bytes"
	"cmp"
	"math"
	"math/bits"
	"slices"
)

// readRange runs a Range whose revision has been checked.
func (v *View) readRange(m *meter, r *Range) (*RangeResult, error) {
	result := &RangeResult{Revision: v.revision, KeysOnly: r.KeysOnly}
	if r.CountOnly {
		result.Count = v.count(m, r.KeyRange, r.Revision)
		return result, m.settle()
	}
	limit := math.MaxInt32
	if r.Limit > 0 {
		limit = int(min(r.Limit, math.MaxInt32))
	}

	// Each case finds one key more than the limit, if there is one.
	var kvs []*KeyValue
	switch {
	case r.SortTarget == ByKey && r.SortOrder != Descending:
		kvs = v.firstKeys(m, r, limit)
	case r.SortTarget == ByKey && v.isCurrent(r.Revision):
		kvs = v.lastKeys(m, r, limit)
	case r.SortOrder == Unsorted && !r.hasFilter():
		// With a sort target but no order, etcd applies the limit first and sorts only these keys.
		kvs = v.firstKeys(m, r, limit)
		r.sort(m, kvs)
	default:
		kvs = v.bestKeys(m, r, limit)
	}
	result.Count = int64(len(kvs))
	result.More = len(kvs) > limit
	if result.More || r.hasFilter() {
		result.Count = v.count(m, r.KeyRange, r.Revision)
	}
	result.KVs = kvs[:min(len(kvs), limit)]
	for _, kv := range result.KVs {
		if !m.spendResult(kv, r.KeysOnly) {
			break
		}
	}
	return result, m.settle()
}

// pointerBytes is the memory of an element in a growing list of keys.
const pointerBytes = 16

// firstKeys returns the first limit+1 keys that pass the filters of r.
func (v *View) firstKeys(m *meter, r *Range, limit int) (kvs []*KeyValue) {
	v.scan(m, r.KeyRange, r.Revision, func(kv *KeyValue) bool {
		if r.accepts(kv) {
			m.spend(0, pointerBytes)
			kvs = append(kvs, kv)
		}
		return len(kvs) <= limit
	})
	return kvs
}

// lastKeys returns the last limit+1 current keys that pass the filters of r, in descending order.
func (v *View) lastKeys(m *meter, r *Range, limit int) (kvs []*KeyValue) {
	m.spendSeek(r.KeyRange)
	from, to := v.liveSpan(r.KeyRange)
	for pos := to - 1; pos >= from && len(kvs) <= limit && m.spend(2*scanSteps, 0); pos-- {
		if kv := v.live.at(pos); r.accepts(kv) {
			m.spend(0, pointerBytes)
			kvs = append(kvs, kv)
		}
	}
	return kvs
}

// bestKeys returns the first limit+1 keys in the sort order of r that pass its filters. It holds
// about twice as many keys at most, however large the range is.
func (v *View) bestKeys(m *meter, r *Range, limit int) (kvs []*KeyValue) {
	var cutoff *KeyValue // a key that sorts after it cannot be among the best
	v.scan(m, r.KeyRange, r.Revision, func(kv *KeyValue) bool {
		if !r.accepts(kv) {
			return true
		}
		if cutoff == nil {
			m.spend(0, pointerBytes)
		} else if m.spend(r.compareSteps(kv), 0) && r.compare(kv, cutoff) > 0 {
			return true
		}
		kvs = append(kvs, kv)
		if len(kvs)/2 > limit {
			r.sort(m, kvs)
			kvs, cutoff = kvs[:limit+1], kvs[limit]
		}
		return true
	})
	r.sort(m, kvs)
	if len(kvs) > limit {
		return kvs[:limit+1]
	}
	return kvs
}

func (r *Range) hasFilter() bool {
	return r.MinModRevision != 0 || r.MaxModRevision != 0 || r.MinCreateRevision != 0 || r.MaxCreateRevision != 0
}

// accepts reports whether kv passes the filters of r.
func (r *Range) accepts(kv *KeyValue) bool {
	return kv.ModRevision >= r.MinModRevision && kv.CreateRevision >= r.MinCreateRevision &&
		(r.MaxModRevision == 0 || kv.ModRevision <= r.MaxModRevision) &&
		(r.MaxCreateRevision == 0 || kv.CreateRevision <= r.MaxCreateRevision)
}

// sort sorts kvs as r asks, unless the meter cannot afford that. The cost is computed beforehand,
// because the real number of comparisons may change with the version of Go.
func (r *Range) sort(m *meter, kvs []*KeyValue) {
	var steps int64
	for _, kv := range kvs {
		steps += r.compareSteps(kv)
	}
	if m.spend(steps*int64(bits.Len(uint(len(kvs)))), 0) {
		slices.SortFunc(kvs, r.compare)
	}
}

// compareSteps returns the cost of comparing kv with another key.
func (r *Range) compareSteps(kv *KeyValue) int64 {
	size := len(kv.Key)
	if r.SortTarget == ByValue {
		size += len(kv.Value)
	}
	return 1 + int64(size)/bytesPerStep
}

// compare orders two keys as r asks. Ties are in ascending key order, for either sort order.
func (r *Range) compare(a, b *KeyValue) int {
	var order int
	switch r.SortTarget {
	case ByKey:
		order = bytes.Compare(a.Key, b.Key)
	case ByVersion:
		order = cmp.Compare(a.Version, b.Version)
	case ByCreateRevision:
		order = cmp.Compare(a.CreateRevision, b.CreateRevision)
	case ByModRevision:
		order = cmp.Compare(a.ModRevision, b.ModRevision)
	case ByValue:
		order = bytes.Compare(a.Value, b.Value)
	}
	switch {
	case order == 0:
		return bytes.Compare(a.Key, b.Key)
	case r.SortOrder == Descending:
		return -order
	}
	return order
}
