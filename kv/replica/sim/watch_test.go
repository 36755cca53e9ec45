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
	world *world

	mu      sync.Mutex
	applied map[uint64]appliedEntry // by log index, the entry that was applied first
	digests map[uint64]uint64       // digests of the data, by log index
	last    uint64                  // the highest log index that any node has applied
	level   uint8                   // the highest log format version among the entries
}

// appliedEntry identifies an entry by its term and the hash of its data. by is the node that
// applied it.
type appliedEntry struct {
	term, sum uint64
	by        string
}

// digestEvery is the number of entries between two comparisons of the data.
const digestEvery = 32

func newWatcher(w *world) *watcher {
	return &watcher{world: w, applied: map[uint64]appliedEntry{}, digests: map[uint64]uint64{}}
}

// observe returns the function for replica.Config.Observe, which adds the checks to the state
// machine of p.
func (v *watcher) observe(p *process) func(fsm.StateMachine) fsm.StateMachine {
	return func(m fsm.StateMachine) fsm.StateMachine {
		return &observedFSM{StateMachine: m, watcher: v, process: p}
	}
}

// observedFSM is the state machine of a node, with checks.
type observedFSM struct {
	fsm.StateMachine
	watcher *watcher
	process *process
	dec     fsm.Decoder
}

func (o *observedFSM) Apply(l *raft.Log) any {
	if o.process.isGone() {
		return o.StateMachine.Apply(l)
	}
	entry, err := o.dec.Entry(l.Data)
	if err != nil {
		o.watcher.world.fail("%s: entry %d cannot be read: %v", o.process.node.name, l.Index, err)
	}
	if !o.process.node.disk.has(l.Index) && !o.process.isGone() {
		o.watcher.world.fail("%s applies entry %d, which is not on its disk", o.process.node.name, l.Index)
	}
	o.watcher.checkEntry(o.process, l, entry.Version)
	previous, _ := o.Applied()
	// The skipped indexes hold Raft's own entries. No node may apply a command at these indexes.
	for index := previous + 1; index < l.Index; index++ {
		o.watcher.checkEntry(o.process, &raft.Log{Index: index}, 0)
	}
	before := o.process.replica.Engine().Now()
	revision := o.process.replica.Engine().Etcd().Revision()
	res := o.StateMachine.Apply(l)
	o.watcher.world.etcd.recordEntry(o.process, l.Term, revision)
	if now := o.process.replica.Engine().Now(); now < before {
		o.watcher.world.fail("%s: log time goes back from %d to %d with entry %d", o.process.node.name, before, now, l.Index)
	}
	if l.Index%digestEvery == 0 {
		o.watcher.checkDigest(o.process, l.Index)
	}
	return res
}

func (o *observedFSM) Snapshot() (raft.FSMSnapshot, error) {
	if !o.process.isGone() {
		index, _ := o.Applied()
		o.watcher.checkDigest(o.process, index)
	}
	return o.StateMachine.Snapshot()
}

func (o *observedFSM) Restore(rc io.ReadCloser) error {
	err := o.StateMachine.Restore(rc)
	if err == nil && !o.process.isGone() {
		index, _ := o.Applied()
		o.watcher.checkDigest(o.process, index)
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
		v.world.fail("entry %d differs between nodes: term %d on %s, term %d on %s", l.Index, r.term, r.by, was.term, was.by)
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
		v.world.fail("%s has different data from another node after entry %d", p.node.name, index)
	}
}
