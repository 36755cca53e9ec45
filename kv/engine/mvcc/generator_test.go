package mvcc

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// generator makes random requests that are likely to be interesting in the state of a model.
type generator struct {
	*rand.Rand
	model *model
}

func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g generator) key() []byte {
	if g.oneIn(5) {
		return []byte("ab") // a key with many versions
	}
	key := make([]byte, 1+g.IntN(3))
	for i := range key {
		key[i] = "ab\x00\xff"[g.IntN(2+2*min(i, 1))]
	}
	return key
}

func (g generator) value() []byte { return []byte("xxxyyy"[g.IntN(7):]) }

func (g generator) keyRange() KeyRange {
	switch g.IntN(8) {
	case 0:
		return KeyRange{Key: g.key(), End: []byte{0}}
	case 1:
		return KeyRange{Key: g.key(), End: g.key()}
	case 2, 3:
		return Prefix(g.key())
	}
	return KeyRange{Key: g.key()}
}

// revision returns a number around the readable revisions.
func (g generator) revision() int64 {
	m := g.model
	switch g.IntN(12) {
	case 0:
		return -g.Int64N(3)
	case 1, 2, 3:
		return m.revision + 1 - g.Int64N(4)
	}
	return m.compacted - 1 + g.Int64N(m.revision-m.compacted+2)
}

func (g generator) leaseID() int64 {
	if ids := slices.Sorted(maps.Keys(g.model.leases)); len(ids) > 0 && !g.oneIn(10) {
		return ids[g.IntN(len(ids))]
	}
	return g.Int64N(6) - 1
}

func (g generator) read() *Range {
	r := &Range{KeyRange: g.keyRange(), KeysOnly: g.oneIn(5), CountOnly: g.oneIn(6)}
	if g.oneIn(2) {
		r.KeyRange = Prefix(g.key()[:g.IntN(2)])
	}
	if g.oneIn(2) {
		r.Limit = g.Int64N(6) - 1
	}
	if g.oneIn(2) {
		r.SortOrder, r.SortTarget = SortOrder(g.IntN(3)), SortTarget(g.IntN(5))
	}
	if g.oneIn(2) {
		r.Revision = g.revision()
	}
	for _, filter := range []*int64{&r.MinModRevision, &r.MaxModRevision, &r.MinCreateRevision, &r.MaxCreateRevision} {
		if g.oneIn(12) {
			*filter = g.revision()
		}
	}
	return r
}

func (g generator) put() *Put {
	p := &Put{Key: g.key(), Value: g.value(), PrevKV: g.oneIn(2), Cause: Cause(g.IntN(int(lastCause) + 1))}
	switch g.IntN(16) {
	case 0, 1, 2:
		p.Lease = g.leaseID()
	case 3:
		p.IgnoreLease = true
	case 4, 5:
		p.TTL = 1 + g.Int64N(20)
	}
	if g.oneIn(12) {
		p.IgnoreValue, p.Value = true, nil
	}
	p.Sequential = !p.IgnoreValue && !p.IgnoreLease && g.oneIn(30)
	return p
}

func (g generator) op(depth int) Op {
	switch n := g.IntN(12); {
	case n < 5:
		return Op{Put: g.put()}
	case n < 6:
		return Op{Delete: &Delete{KeyRange: g.keyRange(), PrevKV: g.oneIn(2), Cause: Cause(g.IntN(2))}}
	case n < 9 || depth == 3:
		return Op{Range: g.read()}
	}
	txn := &Txn{}
	for range g.IntN(3) {
		txn.Compare = append(txn.Compare, Compare{
			KeyRange: g.keyRange(), Target: CompareTarget(g.IntN(5)), Result: CompareResult(g.IntN(4)),
			Number: []int64{0, 1, g.revision(), g.leaseID()}[g.IntN(4)], Value: g.value(),
		})
	}
	for _, branch := range []*[]Op{&txn.Success, &txn.Failure} {
		for range g.IntN(4) {
			*branch = append(*branch, g.op(depth+1))
		}
	}
	return Op{Txn: txn}
}

func (g generator) settings() *Settings {
	return &Settings{
		Quota:        []int64{0, 2000, DefaultQuota, DefaultQuota}[g.IntN(4)],
		HistoryAge:   []time.Duration{0, time.Second, 20 * time.Second, time.Hour}[g.IntN(4)],
		HistoryBytes: []int64{0, 1, 3000, 30000}[g.IntN(4)],
		Bridged:      []string{string(g.key())},
	}
}

func (g generator) load() *Load {
	load := &Load{Clear: g.oneIn(3), Revision: g.revision(), Leases: []Lease{{ID: 1 + g.Int64N(4), TTL: 9, Private: g.oneIn(3)}}}
	for range g.IntN(4) {
		load.KVs = append(load.KVs, &KeyValue{
			Key: g.key(), Value: g.value(), CreateRevision: 1, ModRevision: 1 + g.Int64N(g.model.revision+9),
			Version: 1 + g.Int64N(3), Lease: []int64{0, load.Leases[0].ID, g.leaseID()}[g.IntN(3)],
		})
	}
	return load
}

func (g generator) request() *Request {
	switch n := g.IntN(200); {
	case n < 10:
		return &Request{Grant: &Grant{ID: g.Int64N(6) - 1, TTL: g.Int64N(30) - 1}}
	case n < 14:
		return &Request{Revoke: &Revoke{ID: g.leaseID()}}
	case n < 22:
		return &Request{Renew: &Renew{IDs: []int64{g.leaseID(), g.leaseID()}}}
	case n < 27:
		return &Request{Compact: &Compact{Revision: g.revision()}}
	case n < 30:
		return &Request{Configure: g.settings()}
	case n < 31:
		return &Request{Load: g.load()}
	}
	return &Request{Op: g.op(0)}
}

// mirrored returns changes for Store.Mirror. They use few keys, so that one key often changes several
// times in the revision.
func (g generator) mirrored() (ops []Op) {
	for range g.IntN(6) {
		if key := string(g.key()[:1]); g.oneIn(3) {
			ops = append(ops, deleteOp(key, ""))
		} else {
			ops = append(ops, putOp(key, string(g.value())))
		}
	}
	return ops
}
