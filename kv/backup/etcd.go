package backup

import (
	"io"
	"slices"
	"strings"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/mvcc"
)

// etcdBatchItems is the number of keys and leases at which LoadEtcd sends a request, unless the keys
// reach partSize first.
const etcdBatchItems = 4096

// LoadEtcd reads a backup that Verify has found intact, and passes to send the requests that restore
// its etcd keyspace. They must be applied in order, and after the payloads of Load. Each request may be
// repeated. LoadEtcd holds the etcd keyspace in memory, and returns what the backup says about it.
//
// If replace is set, the first request removes the cluster's etcd keys and leases, even if the backup
// has none. Keys keep their revisions, and leases start again with their full TTL. The revision ends up
// above that of both the backup and the cluster, and all history is compacted, so that clients read the
// keys again instead of trusting their caches.
//
// A bridged key without a lease is left to Load, from whose Redis string the bridge creates it again.
// It may be the registration of a process, which must not come back without its Redis TTL.
//
// An error comes from Read or from send.
func LoadEtcd(r io.Reader, replace bool, send func(*mvcc.Request) error) (keyspace.EtcdSummary, error) {
	_, scanned, err := read(r, func(snapshot io.Reader) (keyspace.Scanned, error) {
		return keyspace.WalkWithEtcd(snapshot, func(keyspace.Stored) error { return nil })
	})
	switch {
	case err != nil:
	case scanned.EtcdKeys != nil:
		err = sendEtcd(scanned.EtcdKeys, replace, send)
	case replace:
		err = send(&mvcc.Request{Load: &mvcc.Load{Clear: true}})
	}
	return scanned.Etcd, err
}

// sendEtcd passes the requests that recreate a keyspace to send.
func sendEtcd(view *mvcc.View, replace bool, send func(*mvcc.Request) error) error {
	bridged := view.Settings().Bridged
	if len(bridged) > 0 {
		if err := send(&mvcc.Request{Configure: &mvcc.Settings{Bridged: bridged}}); err != nil {
			return err
		}
	}
	b := etcdBatch{send: send, load: &mvcc.Load{Clear: replace, Revision: view.Revision()}, hasLease: map[int64]bool{}}
	for kv := range view.Keys(mvcc.Prefix(nil), 0 /* current revision */) {
		key := string(kv.Key)
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(key, prefix) }
		if kv.Lease == 0 && slices.ContainsFunc(bridged, hasPrefix) && !hasPrefix(keyspace.StatePrefix) {
			continue
		}
		// Each batch carries the leases of its keys, because a short lease from an earlier batch may
		// have expired.
		if lease, ok := view.Lease(kv.Lease); ok {
			b.addLease(lease)
		}
		b.load.KVs = append(b.load.KVs, kv)
		b.size += len(kv.Key) + len(kv.Value)
		if err := b.flushIfFull(); err != nil {
			return err
		}
	}
	// All leases come last once more. That adds the leases without keys, and restarts the others.
	for lease := range view.Leases() {
		b.addLease(lease)
		if err := b.flushIfFull(); err != nil {
			return err
		}
	}
	return b.flush()
}

// etcdBatch collects the next request of LoadEtcd.
type etcdBatch struct {
	send     func(*mvcc.Request) error
	load     *mvcc.Load
	hasLease map[int64]bool // the IDs in load.Leases
	size     int            // the bytes of the keys and values in load
}

func (b *etcdBatch) addLease(lease mvcc.Lease) {
	if !b.hasLease[lease.ID] {
		b.hasLease[lease.ID] = true
		b.load.Leases = append(b.load.Leases, lease)
	}
}

func (b *etcdBatch) flushIfFull() error {
	if b.size < partSize && len(b.load.KVs)+len(b.load.Leases) < etcdBatchItems {
		return nil
	}
	return b.flush()
}

func (b *etcdBatch) flush() error {
	req := &mvcc.Request{Load: b.load}
	b.load, b.size = &mvcc.Load{}, 0
	clear(b.hasLease)
	return b.send(req)
}
