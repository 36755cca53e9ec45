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
	applied map[uint64]record
	digests map[uint64]uint64 // of the data, after some of the entries
	stamps  map[uint64]int64
	last    uint64
	level   uint8 // the highest of all entries
}

type record struct {
	term, sum uint64
	by        string
}

// digestEvery is how many entries lie between comparisons of the data.
const digestEvery = 32

func newWatcher(w *world) *watcher {
	return &watcher{w: w, applied: map[uint64]record{}, digests: map[uint64]uint64{}, stamps: map[uint64]int64{}}
}

func (v *watcher) observe(p *process) func(fsm.StateMachine) fsm.StateMachine {
	return func(m fsm.StateMachine) fsm.StateMachine { return &observed{StateMachine: m, v: v, p: p} }
}

// observed is the state machine of a node, with checks.
type observed struct {
	fsm.StateMachine
	v   *watcher
	p   *process
	dec fsm.Decoder
}

func (o *observed) Apply(l *raft.Log) any {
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
	o.v.saw(o.p, l, entry.Version)
	previous, _ := o.Applied()
	for index := previous + 1; index < l.Index; index++ { // no-ops, where no other node may apply a command
		o.v.saw(o.p, &raft.Log{Index: index}, 0)
	}
	before := o.p.r.Engine().Now()
	res := o.StateMachine.Apply(l)
	if now := o.p.r.Engine().Now(); now < before {
		o.v.w.fail("%s: log time goes back from %d to %d with entry %d", o.p.node.name, before, now, l.Index)
	}
	if l.Index%digestEvery == 0 {
		o.v.compare(o.p, l.Index)
	}
	return res
}

func (o *observed) Snapshot() (raft.FSMSnapshot, error) {
	if !o.p.isGone() {
		index, _ := o.Applied()
		o.v.compare(o.p, index)
	}
	return o.StateMachine.Snapshot()
}

func (o *observed) Restore(rc io.ReadCloser) error {
	err := o.StateMachine.Restore(rc)
	if err == nil && !o.p.isGone() {
		index, _ := o.Applied()
		o.v.compare(o.p, index)
	}
	return err
}

func (v *watcher) saw(p *process, l *raft.Log, level uint8) {
	r := record{term: l.Term, sum: xxhash.Sum64(l.Data), by: p.node.name}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.last, v.level = max(v.last, l.Index), max(v.level, level)
	was, ok := v.applied[l.Index]
	if !ok {
		v.applied[l.Index] = r
		return
	}
	if was.term != r.term || was.sum != r.sum {
		v.w.fail("entry %d is of term %d on %s, and another one of term %d on %s", l.Index, r.term, r.by, was.term, was.by)
	}
}

// compare compares the data of a node with that of another one after the same entry.
func (v *watcher) compare(p *process, index uint64) {
	digest := p.r.Engine().Digest()
	v.mu.Lock()
	defer v.mu.Unlock()
	was, ok := v.digests[index]
	if !ok {
		v.digests[index] = digest
		return
	}
	if was != digest {
		v.w.fail("%s holds other data than another node after entry %d", p.node.name, index)
	}
}
