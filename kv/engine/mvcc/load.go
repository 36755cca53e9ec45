package mvcc

// load runs a valid Load within atomically.
func (w *writer) load(load *Load) error {
	w.meter.spend(int64(len(load.Leases))*leaseSteps, int64(len(load.Leases))*leaseBytes)
	// An up-to-date watcher waits for the writer's revision. The compacted revision must be higher
	// than that, or the watcher would continue without having seen the loaded keys.
	highest := max(w.revision, load.Revision)
	for _, kv := range load.KVs {
		w.meter.spendPut(kv.Key, kv.Value)
		highest = max(highest, kv.ModRevision)
	}
	if err := w.meter.settle(); err != nil {
		return err
	}

	w.edit()
	v := &w.state
	if load.Clear {
		*v = View{settings: v.settings}
	}
	v.revision, v.compacted, v.oldest = highest+1, highest+1, highest+1
	v.changes, v.anchors = tree[change]{}, tree[*KeyValue]{}
	v.released, v.historyBytes, v.recentPutBytes = 0, 0, 0

	for _, lease := range load.Leases {
		w.startLease(lease, w.env.Now)
	}
	for _, source := range load.KVs {
		pos, prev := v.findKey(source.Key)
		if _, lease := v.findLease(source.Lease); lease == nil && source.Lease != 0 {
			return ErrLeaseNotFound
		}
		if err := v.checkLeaseRoom(prev, source.Lease); err != nil {
			return err
		}
		w.setLive(pos, prev, source.clone())
		if prev != nil {
			w.removeIfOrphaned(prev.Lease)
		}
	}
	return nil
}
