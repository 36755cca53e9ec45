package engine

import (
	"slices"

	"pingd/kv/engine/mvcc"
)

// When memory or disk is full, the leader refuses the etcd requests that may grow the data, and admits
// all others. That alone would let a cache that fills the store demote a PostgreSQL primary: Patroni
// keeps its leader lock only while it can also rewrite a few small keys, and after a restart or a
// failover it needs a new lease and new keys under that lease. So these requests may use the reserve
// (see the type reserve):
//
//   - a small put on an existing key, which is free unless the value grows;
//   - a small put of a new key that is attached to a lease or is bridged;
//   - the grant of a lease.
//
// Other new keys are refused, so that an application that only stores data does not use up the
// reserve. The history that the puts leave is bounded by mvcc.Settings.HistoryBytes.
const (
	// EtcdReserve is the number of bytes by which etcd keys may grow a full store.
	EtcdReserve = 4 << 20
	// EtcdLeaseReserve is the number of leases that a full store may gain.
	EtcdLeaseReserve = 4096

	// maxReservedRequest is the size of the largest encoded request that may use the reserve.
	maxReservedRequest = 64 << 10
	// etcdValueUnit is the multiple to which the reserve rounds the length of a value, so that one more
	// digit rarely depends on free space.
	etcdValueUnit = 64
)

// decideEtcd returns the decision for PINGD.ETCD payload. If the request uses the reserve, decideEtcd
// charges it.
func (g *admissionCheck) decideEtcd(payload []byte) decision {
	req, err := mvcc.DecodeRequest(payload)
	diskLow := g.disk.Policy != AllWrites
	switch {
	case err == nil && !req.MayGrow():
		return admitted
	case err == nil && len(payload) <= maxReservedRequest && g.engine.chargeEtcdReserve(req, diskLow /* limitRate */):
		return admitted
	case diskLow:
		return lacksDisk
	}
	return lacksMemory
}

// chargeEtcdReserve reports whether a request may use the reserve and fits into it, and charges it if
// so. If limitRate is set, each key is also limited to maxRenewalsPerSecond.
func (e *Engine) chargeEtcdReserve(req *mvcc.Request, limitRate bool) bool {
	e.store.RLock()
	defer e.store.RUnlock()
	view, now := e.Etcd(), e.store.Now
	puts := appendPuts(nil, &req.Op)
	mayUseReserve := func(put *mvcc.Put) bool {
		if put.Sequential {
			return false // its key is not known yet, so a recount would refund it
		}
		return put.Lease != 0 || put.TTL > 0 || view.Get(put.Key) != nil || e.store.Etcd.Bridges(put.Key)
	}
	if slices.ContainsFunc(puts, func(put *mvcc.Put) bool { return !mayUseReserve(put) }) {
		return false
	}
	r := &e.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used.Store(true)
	if req.Grant != nil {
		// The pool treats all leases as one key, whose size is their number.
		leases := int(view.Stats().Leases)
		return r.etcdLeases.charge(now, func([]byte) int { return leases }, nil, leases+1, EtcdLeaseReserve)
	}
	stored := func(key []byte) int {
		if kv := view.Get(key); kv != nil {
			return etcdFootprint(key, kv.Value)
		}
		return 0
	}
	for _, put := range puts {
		if limitRate && !r.countRenewal(now, put.Key) {
			return false
		}
		if !r.etcdKeys.charge(now, stored, put.Key, etcdFootprint(put.Key, put.Value), EtcdReserve) {
			return false // a recount refunds the earlier keys
		}
	}
	return len(puts) > 0
}

// etcdFootprint returns the size at which the reserve counts an etcd key.
func etcdFootprint(key, val []byte) int {
	return keyOverhead + len(key) + (len(val)/etcdValueUnit+1)*etcdValueUnit
}

// appendPuts appends the puts in all branches of an operation.
func appendPuts(puts []*mvcc.Put, op *mvcc.Op) []*mvcc.Put {
	if op.Put != nil {
		puts = append(puts, op.Put)
	}
	if op.Txn != nil {
		for _, branch := range [][]mvcc.Op{op.Txn.Success, op.Txn.Failure} {
			for i := range branch {
				puts = appendPuts(puts, &branch[i])
			}
		}
	}
	return puts
}
