package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"pingd/kv/engine/mvcc"
)

// This file checks the clients of etcd's API. Every response carries a revision, so no search for a
// linearization is needed: the revisions claim an order, and the checks verify it.
//
// The nodes report the changes of each revision as they apply it. Every value is unique, so a
// revision names the request that caused it. The model, a plain map, runs that request and must
// arrive at the same changes. That gives the expected keys at each revision, with which all
// responses and watch events are compared. Finally the order of the revisions must agree with real
// time.

// etcdOpKind is the kind of an etcdOp.
type etcdOpKind string

const (
	etcdTxn              etcdOpKind = "txn"
	etcdLeasedPut        etcdOpKind = "put"
	etcdGrant            etcdOpKind = "grant"
	etcdRenew            etcdOpKind = "renew"
	etcdCompact          etcdOpKind = "compact"
	etcdLinearizableRead etcdOpKind = "linearizable read"
	etcdSerializableRead etcdOpKind = "serializable read"
	etcdWatchBatch       etcdOpKind = "watch"
)

// etcdOp is one request, or one message of a watch.
type etcdOp struct {
	kind       etcdOpKind
	key, value string // what a transaction or a put sets
	lease      int64
	from       int64 // the first revision that a watch has not received yet

	// A transaction succeeds if guard was last changed at guardRevision. It then also sets or
	// deletes second.
	guard, second string
	guardRevision int64
	deletesSecond bool

	node         *node
	call, end    int64     // logical times of call and return
	begun, ended time.Time // the same by the fake clock
	outcome      outcome
	etcdResult
}

// etcdResult is the response to an etcdOp.
type etcdResult struct {
	revision  int64
	succeeded bool            // the guard of a transaction held
	keys      []mvcc.KeyValue // all keys, or the events of a watch
	ttl       time.Duration   // of a granted or renewed lease; 0 if the lease is gone
}

func (o *etcdOp) String() string {
	text := fmt.Sprintf("%s: etcd %s", o.node.name, o.kind)
	if o.value != "" {
		text += fmt.Sprintf(" %s=%s", o.key, o.value)
	}
	if o.lease != 0 {
		text += fmt.Sprintf(" of lease %d", o.lease)
	}
	return text + [...]string{replied: fmt.Sprint(" = revision ", o.revision), unknown: " = ?", refused: " = refused"}[o.outcome]
}

// modelKey is a key in the model, or a change of it. A deletion has version 0.
type modelKey struct {
	key, value                        string
	created, modified, version, lease int64
}

func toModelKeys(list []mvcc.KeyValue) (keys []modelKey) {
	for _, kv := range list {
		keys = append(keys, modelKey{string(kv.Key), string(kv.Value), kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease})
	}
	return keys
}

// appliedRevision is a revision as the first node applied it.
type appliedRevision struct {
	changes []modelKey
	at      time.Time
	// termAge is the log time since the first entry of the term.
	termAge time.Duration
}

// etcdHistory records the operations of the clients, and the revisions that the nodes apply.
type etcdHistory struct {
	w *world

	mu         sync.Mutex
	ops        []*etcdOp
	revisions  map[int64]appliedRevision
	termStarts map[uint64]int64 // log time after the first entry of each term
}

func newEtcdHistory(w *world) *etcdHistory {
	return &etcdHistory{w: w, revisions: map[int64]appliedRevision{}, termStarts: map[uint64]int64{}}
}

func (h *etcdHistory) begin(o *etcdOp, n *node) {
	h.mu.Lock()
	defer h.mu.Unlock()
	o.node, o.call, o.begun, o.outcome = n, h.w.clock.Add(1), time.Now(), unknown
	h.ops = append(h.ops, o)
}

func (h *etcdHistory) end(o *etcdOp, out outcome, result etcdResult) {
	o.end, o.ended, o.outcome, o.etcdResult = h.w.clock.Add(1), time.Now(), out, result
	h.w.trace("%s", o)
}

// recordEntry records the revisions after before, which a process has just applied with an entry of
// the given term. All nodes must apply the same changes.
func (h *etcdHistory) recordEntry(p *process, term uint64, before int64) {
	view, now := p.replica.Engine().Etcd(), p.replica.Engine().Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, known := h.termStarts[term]; !known {
		h.termStarts[term] = now
	}
	if view.Revision() == before {
		return
	}
	changes := map[int64][]mvcc.KeyValue{}
	for kv := range view.Changes(before + 1) {
		changes[kv.ModRevision] = append(changes[kv.ModRevision], *kv)
	}
	for revision := before + 1; revision <= view.Revision(); revision++ {
		got := toModelKeys(changes[revision])
		first, known := h.revisions[revision]
		if !known {
			h.revisions[revision] = appliedRevision{got, time.Now(), time.Duration(now-h.termStarts[term]) * time.Millisecond}
		} else if !slices.Equal(first.changes, got) {
			h.w.fail("etcd revision %d is %v on %s, and was %v on another node", revision, got, p.node.name, first.changes)
		}
	}
}

// etcdModel holds the keys that exist.
type etcdModel map[string]modelKey

func (m etcdModel) put(key, value string, lease, revision int64) modelKey {
	old := m[key]
	m[key] = modelKey{key, value, cmp.Or(old.created, revision), revision, old.version + 1, lease}
	return m[key]
}

func (m etcdModel) delete(key string, revision int64) []modelKey {
	if _, exists := m[key]; !exists {
		return nil
	}
	delete(m, key)
	return []modelKey{{key: key, modified: revision}}
}

// run runs a transaction or a put, and returns its changes.
func (m etcdModel) run(o *etcdOp, revision int64) []modelKey {
	if o.kind == etcdLeasedPut {
		return []modelKey{m.put(o.key, o.value, o.lease, revision)}
	}
	if m[o.guard].modified != o.guardRevision {
		return nil
	}
	changes := []modelKey{m.put(o.key, o.value, 0, revision)}
	if o.deletesSecond {
		return append(changes, m.delete(o.second, revision)...)
	}
	return append(changes, m.put(o.second, o.value, 0, revision))
}

func (m etcdModel) sorted() []modelKey {
	return slices.SortedFunc(maps.Values(m), func(a, b modelKey) int { return strings.Compare(a.key, b.key) })
}

// check verifies everything that the clients saw.
func (h *etcdHistory) check() {
	states, written, ok := h.replay()
	if !ok {
		return
	}
	for _, o := range h.ops {
		if o.outcome == replied {
			h.checkResponse(o, states, written[o])
		}
	}
	h.checkRealTime(written)
}

// replay explains every revision by one request or by the expiry of a lease. It returns the keys
// after each revision, and the revision that each request has created.
func (h *etcdHistory) replay() (states map[int64]etcdModel, written map[*etcdOp]int64, ok bool) {
	byValue := map[string]*etcdOp{}
	for _, o := range h.ops {
		if o.value != "" {
			byValue[o.value] = o
		}
	}
	model := etcdModel{}
	states, written = map[int64]etcdModel{1: {}}, map[*etcdOp]int64{}
	for revision := int64(2); revision < int64(2+len(h.revisions)); revision++ {
		applied := h.revisions[revision]
		if len(applied.changes) == 0 {
			h.w.fail("etcd revision %d has no changes", revision)
			return nil, nil, false
		}
		var want []modelKey
		first := applied.changes[0]
		switch o := byValue[first.value]; {
		case o == nil && model[first.key].lease != 0:
			h.checkExpiry(model[first.key].lease, applied.at)
			if applied.termAge < leaseTTL*time.Second {
				h.w.fail("lease %d expired %s after the first entry of a new leader", model[first.key].lease, applied.termAge)
			}
			want = model.delete(first.key, revision)
		case o == nil: // nothing explains the revision
		case o.outcome == refused || written[o] != 0:
			h.w.fail("etcd revision %d is from a request that was refused or already applied: %s", revision, o)
			return nil, nil, false
		default:
			written[o], want = revision, model.run(o, revision)
		}
		if !slices.Equal(applied.changes, want) {
			h.w.fail("etcd revision %d is %v, want %v", revision, applied.changes, want)
			return nil, nil, false
		}
		states[revision] = maps.Clone(model)
	}
	return states, written, true
}

// checkExpiry verifies that a lease, which was gone at the given time, had not been granted or
// renewed within its TTL before.
func (h *etcdHistory) checkExpiry(lease int64, gone time.Time) {
	for _, o := range h.ops {
		if o.lease == lease && o.ttl > 0 && gone.Sub(o.begun) < o.ttl-h.w.maxSkew() {
			h.w.fail("lease %d was gone %s after %s", lease, gone.Sub(o.begun), o)
		}
	}
}

// checkResponse compares a response with the model. written is the revision that o has created, or 0.
func (h *etcdHistory) checkResponse(o *etcdOp, states map[int64]etcdModel, written int64) {
	state, exists := states[o.revision]
	if !exists {
		h.w.fail("no node has applied the revision of %s", o)
		return
	}
	want := state.sorted()
	switch o.kind {
	case etcdTxn, etcdLeasedPut:
		var wantWritten int64
		if o.succeeded || o.kind == etcdLeasedPut {
			wantWritten = o.revision
		} else if state[o.guard].modified == o.guardRevision {
			h.w.fail("%s failed although its guard held", o)
		}
		if written != wantWritten {
			h.w.fail("%s has created revision %d, want %d", o, written, wantWritten)
		}
		if o.kind == etcdLeasedPut {
			return
		}
	case etcdWatchBatch:
		want = nil
		for revision := o.from; revision <= o.revision; revision++ {
			want = append(want, h.revisions[revision].changes...)
		}
	case etcdRenew:
		if o.ttl == 0 {
			h.checkRenewalOfGoneLease(o)
		}
		return
	case etcdGrant, etcdCompact:
		return
	}
	if got := toModelKeys(o.keys); !slices.Equal(got, want) {
		h.w.fail("%s returns %v, want %v", o, got, want)
	}
}

// checkRenewalOfGoneLease verifies a renewal that has not found its lease. That says nothing if the
// grant may still have been on its way.
func (h *etcdHistory) checkRenewalOfGoneLease(renewal *etcdOp) {
	if slices.ContainsFunc(h.ops, func(o *etcdOp) bool { return o.kind == etcdGrant && o.lease == renewal.lease && o.outcome == replied }) {
		h.checkExpiry(renewal.lease, renewal.ended)
	}
}

// checkRealTime verifies that a request is not ordered before a response that any client had
// received when the request was sent. For serializable reads, only the responses of the same node
// count. A watch may start in the past, and reports old revisions.
func (h *etcdHistory) checkRealTime(written map[*etcdOp]int64) {
	responses := slices.DeleteFunc(slices.Clone(h.ops), func(o *etcdOp) bool { return o.outcome != replied })
	slices.SortFunc(responses, func(a, b *etcdOp) int { return cmp.Compare(a.end, b.end) })
	var newest *etcdOp
	newestOn := map[*node]*etcdOp{}
	for _, o := range h.ops { // in the order of their calls
		for ; len(responses) > 0 && responses[0].end < o.call; responses = responses[1:] {
			r := responses[0]
			if newest == nil || r.revision > newest.revision {
				newest = r
			}
			if old := newestOn[r.node]; old == nil || r.revision > old.revision {
				newestOn[r.node] = r
			}
		}
		earlier := newest
		if o.kind == etcdSerializableRead {
			earlier = newestOn[o.node]
		}
		if earlier == nil || o.kind == etcdWatchBatch {
			continue
		}
		writesInPast := written[o] != 0 && written[o] <= earlier.revision
		if writesInPast || (o.outcome == replied && o.revision < earlier.revision) {
			h.w.fail("%s was sent after %s", o, earlier)
		}
	}
}
