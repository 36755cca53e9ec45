package mvcc

import (
	"bytes"
	"cmp"
	"slices"
)

// Env is what the log entry provides to a change.
type Env struct {
	Now    int64         // log time, unix ms
	Random func() uint64 // the same on every replica; for lease IDs

	// Afford is called with the cost of a request, possibly several times with increments. If it
	// returns false, the request fails with ErrTooMuchWork. It may also panic. In both cases the
	// request changes nothing. A nil Afford affords everything.
	Afford func(steps, bytes int64) bool
}

// Store is the mutable keyspace. One goroutine uses it.
type Store struct {
	state  View
	frozen *View  // a copy of state that View has returned, or nil if state has changed since
	owner  *owner // of the tree nodes that were created since the last copy

	maxMemory int64 // see SetMaxMemory; not part of the state
}

// New returns an empty store. It has revision 1, as in etcd.
func New() *Store {
	return &Store{owner: new(owner), state: View{
		revision:  1,
		compacted: neverCompacted,
		settings:  Settings{Quota: DefaultQuota, HistoryAge: DefaultHistoryAge, HistoryBytes: DefaultHistoryBytes},
	}}
}

// View returns the current state in constant time. It returns the same pointer until the store
// changes.
func (s *Store) View() *View {
	if s.frozen == nil {
		state := s.state
		s.frozen = &state
	}
	return s.frozen
}

// Peek returns the current state for the goroutine that uses the store. The result is valid only
// until the next change. Unlike View, Peek does not make the next change copy any tree nodes.
func (s *Store) Peek() *View { return &s.state }

// edit must precede every change of s.state. It returns the owner with which to change the trees.
func (s *Store) edit() *owner {
	if s.frozen != nil {
		s.frozen, s.owner = nil, new(owner)
	}
	return s.owner
}

// Apply validates and runs a request atomically. It does not retain req's memory. Errors are of type
// Error.
func (s *Store) Apply(env Env, req *Request) (*Response, error) {
	steps, err := req.validate()
	if err != nil {
		return nil, err
	}
	w := s.newWriter(env)
	w.meter.spend(steps, 0)
	resp := &Response{}
	switch {
	case req.Compact != nil:
		err = s.compact(req.Compact.Revision)
	case req.Grant != nil:
		resp.Leases, err = w.grant(req.Grant)
	case req.Revoke != nil:
		err = w.revoke(req.Revoke.ID)
	case req.Renew != nil:
		resp.Leases, err = w.renew(req.Renew.IDs)
	case req.Configure != nil:
		err = s.configure(req.Configure)
	case req.Load != nil:
		err = w.atomically(func() error { return w.load(req.Load) })
	default:
		err = w.runOp(&req.Op, &resp.Result)
	}
	if err != nil {
		return nil, err
	}
	w.finish()
	resp.Revision = s.state.revision
	return resp, nil
}

// Mirror records a change that came from Redis: all puts and deletes share one revision. It skips
// puts that do not change the value and deletes of absent keys, and ignores the quota. A put
// detaches the key from its lease. All options except Cause are ignored.
func (s *Store) Mirror(now int64, changes []Op) {
	w := s.newWriter(Env{Now: now})
	for _, op := range changes {
		switch {
		case op.Put != nil && len(op.Put.Key) > 0:
			pos, prev := s.state.findKey(op.Put.Key)
			if prev != nil && bytes.Equal(prev.Value, op.Put.Value) {
				continue
			}
			kv := newKeyValue(op.Put.Key, op.Put.Value)
			kv.Cause = op.Put.Cause
			w.writeKey(pos, prev, kv)
		case op.Delete != nil:
			from, to := s.state.liveSpan(op.Delete.KeyRange)
			w.deleteSpan(from, to, op.Delete.Cause)
		}
	}
	w.finish()
}

// Maintain expires a bounded number of leases, in one revision each, and does a bounded part of
// compaction.
func (s *Store) Maintain(now int64) {
	s.expireLeases(now)
	s.trimHistory(now, maintainTrims)
}

// NextDue returns the log time at which Maintain has work that should not wait for the next write.
// The time is in the past if Maintain has left work undone.
func (s *Store) NextDue() (ms int64, ok bool) {
	ms, ok = s.historyDue()
	if deadline, has := s.state.NextDeadline(); has && (!ok || deadline < ms) {
		return deadline, true
	}
	return ms, ok
}

// configure applies the fields of update that are not zero.
func (s *Store) configure(update *Settings) error {
	old := s.state.settings
	bridged := slices.Concat(old.Bridged, update.Bridged)
	slices.Sort(bridged)
	next := Settings{
		Quota:        cmp.Or(update.Quota, old.Quota),
		HistoryAge:   cmp.Or(update.HistoryAge, old.HistoryAge),
		HistoryBytes: cmp.Or(update.HistoryBytes, old.HistoryBytes),
		Bridged:      slices.Compact(bridged),
	}
	if len(next.Bridged) > maxBridged {
		return ErrRequestTooLarge
	}
	sameLimits := next.Quota == old.Quota && next.HistoryAge == old.HistoryAge && next.HistoryBytes == old.HistoryBytes
	if !sameLimits || len(next.Bridged) != len(old.Bridged) {
		s.edit()
		s.state.settings = next
	}
	return nil
}

// setLive replaces prev by kv in the current keys. prev is nil for a new key, and kv is nil or a
// deletion to remove the key. pos is the position of the key in live.
func (s *Store) setLive(pos int, prev, kv *KeyValue) {
	o, v := s.edit(), &s.state
	if kv != nil && kv.Deleted() {
		kv = nil
	}
	switch {
	case prev != nil && kv != nil:
		v.live.replace(o, pos, kv)
	case prev != nil:
		v.live.remove(o, pos)
	case kv != nil:
		v.live.insert(o, pos, kv)
	}
	v.keyBytes += kv.size() - prev.size()

	if prev != nil && prev.Lease != 0 {
		v.leasedKeys.remove(o, v.findLeasedKey(prev))
	}
	if kv != nil && kv.Lease != 0 {
		v.leasedKeys.insert(o, v.findLeasedKey(kv), kv)
	}
}
