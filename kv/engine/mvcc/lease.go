package mvcc

import (
	"bytes"
	"iter"
	"math"
)

// maintainLeaseWork is how many leases and keys one call of Maintain handles. The call still
// completes the lease that it has begun.
const maintainLeaseWork = 4096

// Lease returns a lease.
func (v *View) Lease(id int64) (Lease, bool) {
	if _, lease := v.findLease(id); lease != nil {
		return v.extended(lease), true
	}
	return Lease{}, false
}

// Leases iterates over all leases by ID, including the private ones.
func (v *View) Leases() iter.Seq[Lease] {
	return func(yield func(Lease) bool) {
		for lease := range v.leases.all() {
			if !yield(v.extended(lease)) {
				return
			}
		}
	}
}

// LeaseKeys iterates over the keys of a lease in key order.
func (v *View) LeaseKeys(id int64) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for kv := range v.leasedKeys.between(v.leaseSpan(id)) {
			if !yield(kv.Key) {
				return
			}
		}
	}
}

// NextDeadline returns a log time before which no lease ends. ok is false if there are no leases.
func (v *View) NextDeadline() (ms int64, ok bool) {
	if v.deadlines.len == 0 {
		return 0, false
	}
	return v.deadlines.at(0).Deadline, true
}

// extended returns a stored lease with the deadline that it has after the last ExtendLeases.
func (v *View) extended(stored *Lease) Lease {
	lease := *stored
	lease.Deadline = max(lease.Deadline, v.extendedAt+lease.TTL*1000)
	return lease
}

// findLease returns the position that a lease has or would have in leases, and the lease if it
// exists.
func (v *View) findLease(id int64) (int, *Lease) {
	pos, lease := v.leases.search(func(l *Lease) bool { return l.ID >= id })
	if lease == nil || lease.ID != id {
		return pos, nil
	}
	return pos, lease
}

// findDeadline returns the position that a lease has or would have in deadlines.
func (v *View) findDeadline(lease *Lease) int {
	pos, _ := v.deadlines.search(func(l *Lease) bool {
		return l.Deadline > lease.Deadline || l.Deadline == lease.Deadline && l.ID >= lease.ID
	})
	return pos
}

// findLeasedKey returns the position that kv has or would have in leasedKeys.
func (v *View) findLeasedKey(kv *KeyValue) int {
	pos, _ := v.leasedKeys.search(func(other *KeyValue) bool {
		return other.Lease > kv.Lease || other.Lease == kv.Lease && bytes.Compare(other.Key, kv.Key) >= 0
	})
	return pos
}

// leaseSpan returns the positions [from, to) that the keys of a lease have in leasedKeys.
func (v *View) leaseSpan(id int64) (from, to int) {
	from, _ = v.leasedKeys.search(func(kv *KeyValue) bool { return kv.Lease >= id })
	to, _ = v.leasedKeys.search(func(kv *KeyValue) bool { return kv.Lease > id })
	return from, to
}

func (v *View) isPrivateLease(id int64) bool {
	if id == 0 {
		return false
	}
	_, lease := v.findLease(id)
	return lease != nil && lease.Private
}

// checkLeaseRoom returns an error if the key with the current state prev cannot be attached to a
// lease, because the lease has too many keys.
func (v *View) checkLeaseRoom(prev *KeyValue, id int64) error {
	if id == 0 || v.leasedKeys.len < MaxLeaseKeys || prev != nil && prev.Lease == id {
		return nil
	}
	if from, to := v.leaseSpan(id); to-from >= MaxLeaseKeys {
		return ErrTooManyLeaseKeys
	}
	return nil
}

// ExtendLeases gives every lease at least its full TTL from now, in constant time. It only records
// the time. expireLeases corrects the stored deadline of each lease when that deadline arrives.
func (s *Store) ExtendLeases(now int64) {
	if s.state.leases.len > 0 && now > s.state.extendedAt {
		s.edit()
		s.state.extendedAt = now
	}
}

// startLease stores a lease with its full TTL from now, and returns it.
func (s *Store) startLease(lease Lease, now int64) Lease {
	lease.Deadline = now + lease.TTL*1000
	s.setLease(&lease)
	return s.state.extended(&lease)
}

// setLease adds a lease, or replaces the lease with the same ID.
func (s *Store) setLease(lease *Lease) {
	o, v := s.edit(), &s.state
	if pos, old := v.findLease(lease.ID); old != nil {
		v.deadlines.remove(o, v.findDeadline(old))
		v.leases.replace(o, pos, lease)
	} else {
		v.leases.insert(o, pos, lease)
	}
	v.deadlines.insert(o, v.findDeadline(lease), lease)
}

// removeLease removes an existing lease, but not its keys.
func (s *Store) removeLease(id int64) {
	o, v := s.edit(), &s.state
	pos, lease := v.findLease(id)
	v.leases.remove(o, pos)
	v.deadlines.remove(o, v.findDeadline(lease))
}

// removeIfOrphaned removes a lease if it is private and has no key.
func (s *Store) removeIfOrphaned(id int64) {
	if !s.state.isPrivateLease(id) {
		return
	}
	if from, to := s.state.leaseSpan(id); from == to {
		s.removeLease(id)
	}
}

// expireLeases ends the leases that are due, the earliest first.
func (s *Store) expireLeases(now int64) {
	v := &s.state
	for work := 0; work < maintainLeaseWork && v.deadlines.len > 0; work++ {
		stored := v.deadlines.at(0)
		if stored.Deadline > now {
			return
		}
		if lease := v.extended(stored); lease.Deadline > now {
			s.setLease(&lease)
			continue
		}
		w := s.newWriter(Env{Now: now})
		work += w.endLease(stored.ID, Expired)
	}
}

// endLease removes an existing lease and deletes its keys in key order. It returns their number.
func (w *writer) endLease(id int64, cause Cause) int {
	w.removeLease(id)
	from, to := w.state.leaseSpan(id)
	for range to - from {
		pos, kv := w.state.findKey(w.state.leasedKeys.at(from).Key)
		w.deleteKey(pos, kv, cause)
	}
	return to - from
}

// unusedLeaseID returns a positive ID that no lease has.
func (w *writer) unusedLeaseID() int64 {
	var random uint64
	if w.env.Random != nil {
		random = w.env.Random()
	}
	for ; ; random++ {
		id := int64(random & math.MaxInt64)
		if _, lease := w.state.findLease(id); id != 0 && lease == nil {
			return id
		}
	}
}

func (w *writer) grant(grant *Grant) ([]Lease, error) {
	if _, lease := w.state.findLease(grant.ID); lease != nil {
		return nil, ErrLeaseExists
	}
	if err := w.state.checkQuota(leaseBytes); err != nil {
		return nil, err
	}
	w.meter.spend(leaseSteps, leaseBytes)
	if err := w.meter.settle(); err != nil {
		return nil, err
	}
	lease := Lease{ID: grant.ID, TTL: max(grant.TTL, MinLeaseTTL)}
	if lease.ID == 0 {
		lease.ID = w.unusedLeaseID()
	}
	return []Lease{w.startLease(lease, w.env.Now)}, nil
}

func (w *writer) revoke(id int64) error {
	if _, lease := w.state.findLease(id); lease == nil {
		return ErrLeaseNotFound
	}
	w.meter.spend(leaseSteps, 0)
	for kv := range w.state.leasedKeys.between(w.state.leaseSpan(id)) {
		if !w.meter.spendDelete(kv) {
			break
		}
	}
	if err := w.meter.settle(); err != nil {
		return err
	}
	w.endLease(id, Plain)
	return nil
}

// renew restarts leases. A lease that is due, but that Maintain has not reached yet, is renewed too:
// its keys are still visible, so no client can have seen it end.
func (w *writer) renew(ids []int64) ([]Lease, error) {
	count := int64(len(ids))
	w.meter.spend(count*leaseSteps, count*(leaseBytes+resultOverhead*responseCopies))
	if err := w.meter.settle(); err != nil {
		return nil, err
	}
	leases := make([]Lease, len(ids))
	for i, id := range ids {
		leases[i].ID = id
		if _, lease := w.state.findLease(id); lease != nil {
			leases[i] = w.startLease(*lease, w.env.Now)
		}
	}
	return leases, nil
}
