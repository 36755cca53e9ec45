package mvcc

import (
	"errors"
	"fmt"
	"slices"
)

// These bytes begin the records of a snapshot, which appear in this order. They are part of the
// snapshot format.
const (
	recordHeader byte = iota + 1
	recordLease
	recordKey
	recordChange
	recordEnd
)

// Records calls emit with each record of a snapshot, and returns the first error of emit. The slice
// is reused. Equal states give equal records.
//
// The records hold the keys as they were before the oldest change, and then the changes, which
// Loader replays. So every KeyValue is written once, although several trees refer to it.
func (v *View) Records(emit func(record []byte) error) error {
	var buf []byte
	var count int64
	var err error
	write := func(record []byte) bool {
		buf = record[:0]
		count++
		err = emit(record)
		return err == nil
	}

	header := appendInts([]byte{recordHeader}, v.revision, v.compacted, v.oldest, v.extendedAt, int64(v.released))
	if !write(appendSettings(header, &v.settings)) {
		return err
	}
	for lease := range v.leases.all() {
		if !write(appendLease(append(buf, recordLease), lease)) {
			return err
		}
	}
	inChanges := v.changeFilter()
	for kv := range v.live.all() {
		if !inChanges(kv) && !write(appendKeyValue(append(buf, recordKey), kv, false)) {
			return err
		}
	}
	for c := range v.changes.between(v.released, v.changes.len) {
		if c.prev != nil && !inChanges(c.prev) && !write(appendKeyValue(append(buf, recordKey), c.prev, false)) {
			return err
		}
	}
	var lastTime int64
	for c := range v.changes.all() {
		record := appendInts(append(buf, recordChange), c.time-lastTime)
		if !write(appendKeyValue(record, c.kv, false)) {
			return err
		}
		lastTime = c.time
	}
	return emit(appendInts(append(buf, recordEnd), count))
}

// changeFilter returns a function that reports whether the put that created a state is still in
// changes.
func (v *View) changeFilter() func(*KeyValue) bool {
	if v.changes.len == 0 {
		return func(*KeyValue) bool { return false }
	}
	// Only the first revision can have been dropped in part.
	first := v.changes.at(0).kv.ModRevision
	remaining := map[*KeyValue]bool{}
	for c := range v.changes.between(0, v.findChange(first+1)) {
		if !c.kv.Deleted() {
			remaining[c.kv] = true
		}
	}
	return func(kv *KeyValue) bool {
		return kv.ModRevision > first || kv.ModRevision == first && remaining[kv]
	}
}

// Loader rebuilds a Store from the records of View.Records. It rejects damaged input without a
// panic. The zero value is ready for use.
type Loader struct {
	store    *Store
	err      error // the first error, which all later calls return
	lastKind byte
	count    int64 // records so far
	released int64 // View.released according to the header

	lastTime     int64 // of the previous change
	lastRevision int64 // the highest ModRevision so far
}

// Add reads the next record. It does not retain the record's memory.
func (l *Loader) Add(record []byte) error {
	if l.err == nil && !l.addRecord(&decoder{rest: record}) {
		l.err = fmt.Errorf("record %d of the etcd keyspace is damaged", l.count+1)
	}
	l.count++
	return l.err
}

// addRecord reports whether the record is valid.
func (l *Loader) addRecord(d *decoder) bool {
	kind := d.byte()
	if kind < l.lastKind || l.lastKind == recordEnd || (kind == recordHeader) != (l.store == nil) {
		return false
	}
	l.lastKind = kind
	switch kind {
	case recordHeader:
		return l.addHeader(d)
	case recordLease:
		return l.addLease(d)
	case recordKey:
		return l.addKey(d)
	case recordChange:
		return l.addChange(d)
	case recordEnd:
		return d.int() == l.count && d.finish()
	}
	return false
}

func (l *Loader) addHeader(d *decoder) bool {
	l.store = New()
	v := &l.store.state
	v.revision, v.compacted, v.oldest, v.extendedAt = d.int(), d.int(), d.int(), d.int()
	l.released = d.int()
	v.settings = d.settings()
	validRevisions := v.revision >= 1 && v.revision <= 2*maxRevision &&
		v.compacted >= neverCompacted && v.compacted <= v.revision && v.oldest >= 0 && v.oldest <= v.Compacted()
	validSettings := v.settings.Quota > 0 && v.settings.HistoryAge > 0 && v.settings.HistoryBytes > 0 && slices.IsSorted(v.settings.Bridged)
	return d.finish() && validRevisions && validSettings
}

func (l *Loader) addLease(d *decoder) bool {
	lease := d.lease()
	if _, old := l.store.state.findLease(lease.ID); !d.finish() || !lease.valid() || old != nil {
		return false
	}
	l.store.setLease(&lease)
	return true
}

// readKeyValue reads the KeyValue that ends a record. It returns nil if the record is damaged.
func (l *Loader) readKeyValue(d *decoder) *KeyValue {
	kv := d.keyValue()
	if !d.finish() || !kv.valid() || kv.ModRevision > l.store.state.revision || kv.Version > 2*maxRevision {
		return nil
	}
	return kv.clone()
}

func (l *Loader) addKey(d *decoder) bool {
	kv := l.readKeyValue(d)
	if kv == nil || kv.Deleted() {
		return false
	}
	pos, prev := l.store.state.findKey(kv.Key)
	if prev != nil {
		return false
	}
	l.store.setLive(pos, nil, kv)
	l.lastRevision = max(l.lastRevision, kv.ModRevision)
	return true
}

func (l *Loader) addChange(d *decoder) bool {
	s, v := l.store, &l.store.state
	c := change{time: l.lastTime + d.int(), kv: l.readKeyValue(d)}
	if c.kv == nil || c.kv.ModRevision < l.lastRevision {
		return false
	}
	l.lastTime, l.lastRevision = c.time, c.kv.ModRevision
	pos, prev := v.findKey(c.kv.Key)
	released := int64(v.released) < l.released
	follows := prev == nil && c.kv.Version == 1 || prev != nil && (c.kv.Deleted() || c.kv.Version == prev.Version+1)
	if released && c.kv.ModRevision > v.oldest || !released && !follows {
		return false
	}
	s.setLive(pos, prev, c.kv)
	c.prev = prev
	s.recordChange(c)
	if released {
		s.releaseChange(c)
	}
	return true
}

// Finish returns the store, after the last record.
func (l *Loader) Finish() (*Store, error) {
	if l.err != nil {
		return nil, l.err
	}
	if l.lastKind != recordEnd || int64(l.store.state.released) != l.released {
		return nil, errors.New("the records of the etcd keyspace are incomplete")
	}
	v := &l.store.state
	for kv := range v.leasedKeys.all() {
		if _, lease := v.findLease(kv.Lease); lease == nil {
			return nil, fmt.Errorf("the etcd keyspace lacks the lease %x, which has keys", kv.Lease)
		}
	}
	return l.store, nil
}
