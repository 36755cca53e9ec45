package mvcc

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"iter"
)

// View is an immutable state of the keyspace, safe for concurrent use without locks.
type View struct {
	revision  int64
	compacted int64 // neverCompacted at first
	oldest    int64 // changes is complete from this revision on
	settings  Settings

	live    tree[*KeyValue] // the current keys, by key
	changes tree[change]    // the puts and deletions, in the order in which they happened
	anchors tree[*KeyValue] // the changes for which isAnchor is true, by key and then as in changes

	// released is the number of changes, from the first on, whose previous state is no longer kept.
	// They all have the same revision.
	released int

	leases     tree[*Lease]    // by ID
	deadlines  tree[*Lease]    // the same leases, by Deadline and ID
	leasedKeys tree[*KeyValue] // the current keys that have a lease, by lease and key
	extendedAt int64           // the log time of the last ExtendLeases

	keyBytes       int64 // the size of the keys in live
	historyBytes   int64 // the size of changes with their previous states, without the keys that are still in live
	recentPutBytes int64 // the size of the puts in changes that are not released
}

// neverCompacted is below 0 because etcd accepts one compaction at revision 0.
const neverCompacted = -1

// Revision returns the revision of the last change.
func (v *View) Revision() int64 { return v.revision }

// Compacted returns the oldest revision that can be read, or 0 if nothing has been compacted.
func (v *View) Compacted() int64 { return max(v.compacted, 0) }

// Oldest returns the revision from which Changes and History are complete, or 0 if nothing has been
// discarded. It is at most Compacted, and follows a Compact request within a few seconds. Only a
// watcher that began before the compaction should read below Compacted.
func (v *View) Oldest() int64 { return v.oldest }

// Settings returns the settings, with defaults filled in. The caller must not modify Bridged.
func (v *View) Settings() Settings { return v.settings }

// Stats returns the size of the keyspace.
func (v *View) Stats() Stats {
	quota := v.settings.Quota
	// The keyspace counts as full once a large request may be refused. With a small quota that would
	// always be the case, so the margin is at most a tenth of the quota.
	margin := min(MaxRequestBytes+MaxTxnOps*keyOverhead, quota/10)
	return Stats{
		Revision:     v.revision,
		Compacted:    v.Compacted(),
		Keys:         int64(v.live.len),
		Leases:       int64(v.leases.len),
		Bytes:        v.liveBytes(),
		HistoryBytes: v.historyBytes,
		Quota:        quota,
		Full:         v.liveBytes() >= quota-margin,
	}
}

// liveBytes returns the size of the data that counts toward the quota.
func (v *View) liveBytes() int64 { return v.keyBytes + int64(v.leases.len)*leaseBytes }

// Get returns the current state of a key, or nil if the key is absent.
func (v *View) Get(key []byte) *KeyValue {
	_, kv := v.findKey(key)
	return kv
}

// findKey returns the position that key has or would have in live, and its state if it exists.
func (v *View) findKey(key []byte) (int, *KeyValue) {
	pos, kv := v.live.search(func(kv *KeyValue) bool { return bytes.Compare(kv.Key, key) >= 0 })
	if kv == nil || !bytes.Equal(kv.Key, key) {
		return pos, nil
	}
	return pos, kv
}

// liveSpan returns the positions [from, to) that the keys of r have in live.
func (v *View) liveSpan(r KeyRange) (from, to int) {
	from, kv := v.findKey(r.Key)
	switch {
	case len(r.End) > 0:
		to, _ = v.live.search(func(kv *KeyValue) bool { return r.endsBefore(kv.Key) })
		return from, max(from, to)
	case kv != nil:
		return from, from + 1
	}
	return from, from
}

// Keys iterates over the keys of r at a revision (0: current) in key order. The caller has checked
// that the revision is neither compacted nor in the future.
func (v *View) Keys(r KeyRange, revision int64) iter.Seq[*KeyValue] {
	return func(yield func(*KeyValue) bool) {
		v.scan(&meter{}, r, revision, yield)
	}
}

// Count returns the number of current keys in r, without visiting them.
func (v *View) Count(r KeyRange) int {
	from, to := v.liveSpan(r)
	return to - from
}

// checkRevision returns an error unless revision can be read. 0 or less means the current revision.
func (v *View) checkRevision(revision int64) error {
	switch {
	case revision > v.revision:
		return ErrFutureRevision
	case revision > 0 && revision < v.compacted:
		return ErrCompacted
	}
	return nil
}

// Hash returns a checksum of all keys at a revision (0: current). It is equal on all replicas, but
// differs from the hash that etcd computes for the same data.
func (v *View) Hash(revision int64) (uint32, error) {
	if err := v.checkRevision(revision); err != nil {
		return 0, err
	}
	table := crc32.MakeTable(crc32.Castagnoli)
	var sum uint32
	var buf []byte
	for kv := range v.Keys(Prefix(nil), revision) {
		buf = appendKeyValue(buf[:0], kv, true)
		buf = binary.AppendUvarint(buf, uint64(len(kv.Value)))
		sum = crc32.Update(sum, table, buf)
		sum = crc32.Update(sum, table, kv.Value)
	}
	return sum, nil
}
