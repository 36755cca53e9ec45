package sim

import (
	"io"
	"sync"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"pingd/kv/replica/fsm"
)

// watcher sees every entry that a node applies. At each index all nodes must apply the
// same entry, and have the same data after it.
type watcher struct {
	w *world

	mu      sync.Mutex
	applied map[uint64]appliedEntry
	digests map[uint64]uint64 // digests of the data, by log index
	stamps  map[uint64]int64
	last    uint64
	level   uint8 // the highest log format version among the entries
}

type appliedEntry struct {
	term, sum uint64
	by        string
}

// digestEvery is the number of entries between two comparisons of the data.
const digestEvery = 32

func newWatcher(w *world) *watcher {
	return &watcher{w: w, applied: map[uint64]appliedEntry{}, digests: map[uint64]uint64{}, stamps: map[uint64]int64{}}
}

func (v *watcher) observe(p *process) func(fsm.StateMachine) fsm.StateMachine {
	return func(m fsm.StateMachine) fsm.StateMachine { return &observedFSM{StateMachine: m, v: v, p: p} }
}

// observedFSM is the state machine of a node, with checks.
type observedFSM struct {
	fsm.StateMachine
	v   *watcher
	p   *process
	dec fsm.Decoder
}

func (o *observedFSM) Apply(l *raft.Log) any {
	if o.p.isGone() {
		return o.StateMachine.Apply(l)
	}
	entry, err := o.dec.Entry(l.Data)
	if err != nil {
		o.v.w.fail("%s: entry %d cannot be read: %v", o.p.node.name, l.Index, err)
	}
	if !o.p.node.disk.has(l.Index) && !o.p.isGone() {
		o.v.w.fail("%s applies entry %d, which is not on its disk", o.p.node.name, l.Index)
	}
	o.v.checkEntry(o.p, l, entry.Version)
	previous, _ := o.Applied()
	// The skipped indexes hold Raft's own entries. No node may apply a command at these indexes.
	for index := previous + 1; index < l.Index; index++ {
		o.v.checkEntry(o.p, &raft.Log{Index: index}, 0)
	}
	before := o.p.replica.Engine().Now()
	res := o.StateMachine.Apply(l)
	if now := o.p.replica.Engine().Now(); now < before {
		o.v.w.fail("%s: log time goes back from %d to %d with entry %d", o.p.node.name, before, now, l.Index)
	}
	if l.Index%digestEvery == 0 {
		o.v.checkDigest(o.p, l.Index)
	}
	return res
}

func (o *observedFSM) Snapshot() (raft.FSMSnapshot, error) {
	if !o.p.isGone() {
		index, _ := o.Applied()
		o.v.checkDigest(o.p, index)
	}
	return o.StateMachine.Snapshot()
}

func (o *observedFSM) Restore(rc io.ReadCloser) error {
	err := o.StateMachine.Restore(rc)
	if err == nil && !o.p.isGone() {
		index, _ := o.Applied()
		o.v.checkDigest(o.p, index)
	}
	return err
}

// checkEntry compares an entry with the entry that other nodes applied at the same index.
func (v *watcher) checkEntry(p *process, l *raft.Log, level uint8) {
	r := appliedEntry{term: l.Term, sum: xxhash.Sum64(l.Data), by: p.node.name}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.last, v.level = max(v.last, l.Index), max(v.level, level)
	was, ok := v.applied[l.Index]
	if !ok {
		v.applied[l.Index] = r
		return
	}
	if was.term != r.term || was.sum != r.sum {
		v.w.fail("entry %d differs between nodes: term %d on %s, term %d on %s", l.Index, r.term, r.by, was.term, was.by)
	}
}

// checkDigest compares a node's data with the data that other nodes had after the same entry.
func (v *watcher) checkDigest(p *process, index uint64) {
	digest := p.replica.Engine().Digest()
	v.mu.Lock()
	defer v.mu.Unlock()
	was, ok := v.digests[index]
	if !ok {
		v.digests[index] = digest
		return
	}
	if was != digest {
		v.w.fail("%s has different data from another node after entry %d", p.node.name, index)
	}
}
