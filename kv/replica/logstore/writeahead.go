package logstore

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// writeAhead lets the leader write its own entries to disk while it sends them to the followers,
// instead of before (Raft dissertation, section 10.2.1). A commit then waits for one sync instead
// of two in a row.
//
//	Raft ─▶ StoreLogs ─┬─▶ followers ─▶ their disks ─┐
//	                   └─▶ this node's disk ─────────┴─▶ applied and acknowledged
//
// Raft counts the leader toward the majority as soon as StoreLogs returns, which is now too early.
// Its commit index may include an entry that is on one disk too few. Until the entry is on this
// disk too, no other node may learn of that commit index, and this node must not act as if the
// entry were durable. The following rules ensure that:
//
//	Log.mayWriteAhead   only a leader's own entries are written ahead, and never a configuration
//	stableStore.write   a node changes its term or votes only with its complete log on disk
//	Log.DeleteRange     the log is truncated only after pending writes have finished
//	Log.OnDisk          no other node learns of a commit index beyond this disk
//	fsm.AfterSync       no entry is applied, read or snapshotted before it is on this disk
//	writeAhead.err      nothing is written after a write has failed
//	segmentFiler        a new process syncs the segment that an earlier one may have left unsynced
//	openBolt            and does the same for bbolt files
type writeAhead struct {
	write func([]*raft.Log) error // returns once the entries are on disk

	// firstUnsynced is the index of the first entry that is not on disk yet, or 0 if there is none.
	firstUnsynced atomic.Uint64

	mu      sync.Mutex
	written sync.Cond   // signaled after each write, whether it succeeded or not
	entries []*raft.Log // not on disk yet
	writing bool        // run is running
	err     error       // the first failed write, which has left the disk in an unknown state
}

func newWriteAhead(write func([]*raft.Log) error) *writeAhead {
	a := &writeAhead{write: write}
	a.written.L = &a.mu
	return a
}

// add queues entries for writing and returns at once.
func (a *writeAhead) add(entries []*raft.Log) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err != nil {
		return a.err
	}
	if len(a.entries) == 0 {
		a.firstUnsynced.Store(entries[0].Index)
	}
	a.entries = append(a.entries, entries...)
	if !a.writing {
		a.writing = true
		go a.run()
	}
	return nil
}

// run writes the queued entries until none is left or a write fails.
func (a *writeAhead) run() {
	runtime.Gosched() // let Raft send first, which is quicker and which the followers wait for
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.entries) > 0 && a.err == nil {
		batch := a.entries[:len(a.entries):len(a.entries)]
		a.mu.Unlock()
		err := a.write(batch)
		a.mu.Lock()
		if err != nil {
			a.err = err
		} else {
			a.entries = slices.Clone(a.entries[len(batch):])
			if len(a.entries) > 0 {
				a.firstUnsynced.Store(a.entries[0].Index)
			} else {
				a.firstUnsynced.Store(0)
			}
		}
		a.written.Broadcast()
	}
	a.writing = false
}

// writeNow waits for the queued entries, and then writes entries synchronously.
func (a *writeAhead) writeNow(entries []*raft.Log) error {
	if err := a.waitAll(); err != nil {
		return err
	}
	err := a.write(entries)
	if err != nil {
		a.mu.Lock()
		a.err = err
		a.mu.Unlock()
	}
	return err
}

// waitAll waits until every entry that was added before the call is on disk.
func (a *writeAhead) waitAll() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err != nil {
		return a.err
	}
	if n := len(a.entries); n > 0 {
		return a.waitFor(a.entries[n-1].Index)
	}
	return nil
}

// waitFor waits until the entry at index is on disk, and returns an error if it never will be. The
// caller holds a.mu.
func (a *writeAhead) waitFor(index uint64) error {
	for len(a.entries) > 0 && a.entries[0].Index <= index {
		if a.err != nil {
			return a.err
		}
		a.written.Wait()
	}
	return nil
}

// find returns the entry at index if it is not on disk yet. It also returns the last entry that is
// not on disk.
func (a *writeAhead) find(index uint64) (e, last *raft.Log) {
	if a.firstUnsynced.Load() == 0 {
		return nil, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	n := len(a.entries)
	if n == 0 {
		return nil, nil
	}
	last = a.entries[n-1]
	if first := a.entries[0].Index; index >= first && index <= last.Index {
		e = a.entries[index-first]
	}
	return e, last
}
