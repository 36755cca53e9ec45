package logstore

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// ErrFull: an entry was not written, because the disk is nearly full. It does not end
// the node: the same write may succeed later.
var ErrFull = errors.New("disk is full")

// Log is the Raft log. It verifies entries and times writes. It is safe for concurrent
// use if the store below it is.
type Log struct {
	raft.LogStore
	watch *watch
	ahead *writeAhead

	// Overlap reports, to the goroutine that appends entries, whether StoreLogs may return
	// before they are on the disk; nil: never. It may only if this node makes them as the
	// leader, and the callers have to allow for it: see writeAhead. Set it before the log is
	// used.
	Overlap func() bool

	// Full reports whether the disk has too little space to append entries; nil: never.
	// Set it before the log is used.
	Full func() bool

	// Note is called for each entry that is appended, and for those after the last snapshot
	// when Raft starts; nil: it is not. Set it before the log is used.
	Note func(*raft.Log)

	// newest returns index and term of the last entry of the newest snapshot; zero if
	// there is none.
	newest func() (index, term uint64)

	replaced replacedLog

	cut     atomic.Bool // the end was truncated: new entries have to follow
	started atomic.Bool
	bytes   atomic.Int64
	entries atomic.Int64
}

func newLog(below raft.LogStore, w *watch, newest func() (index, term uint64)) *Log {
	l := &Log{LogStore: below, watch: w, newest: newest}
	l.ahead = newWriteAhead(l.write)
	return l
}

// StoreLog appends one entry durably.
func (l *Log) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs appends entries durably, or returns ErrFull and does nothing. If the
// checksum of an entry does not match, it was damaged on its way, and StoreLogs stores
// none. What this node makes as the leader is on the disk once OnDisk says so.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	for _, e := range entries {
		if err := sumUp(e); err != nil {
			err = fmt.Errorf("write log: %w", err)
			if l.cut.Load() { // Raft's record of the last entry is wrong until it restarts
				l.watch.fail(err)
			}
			return err
		}
	}
	// Two kinds of appends must not fail. After Raft has truncated the log, it would
	// assume that the old end is still there. And the leader would apply a change of
	// members that it could not append.
	if l.full() && !l.cut.Load() && !changesMembers(entries) && !l.fitsLastSegment(entries) {
		return fmt.Errorf("write log: %w", ErrFull)
	}
	l.cut.Store(false)
	if err := l.removeHidden(); err != nil {
		return err
	}
	l.replaced.end.Store(0)
	if l.Note != nil {
		for _, e := range entries {
			l.Note(e)
		}
	}
	if l.mayWriteAhead(entries) {
		return l.ahead.add(entries)
	}
	return l.ahead.writeNow(entries)
}

// mayWriteAhead reports whether StoreLogs may return before entries are on the disk. To
// another leader they are confirmed as soon as it returns. And Raft acts on a change of
// members at once: were two under way, and this node lost both, two majorities without a
// common node could decide.
func (l *Log) mayWriteAhead(entries []*raft.Log) bool {
	return l.Overlap != nil && l.Overlap() && !changesMembers(entries)
}

// write appends entries, and returns once they are on the disk.
func (l *Log) write(entries []*raft.Log) error {
	err := l.watch.do("write log", logWrite, func() error { return l.appendContiguous(entries) })
	if err == nil {
		for _, e := range entries {
			l.bytes.Add(int64(len(e.Data)))
		}
		l.entries.Add(int64(len(entries)))
	}
	return err
}

// appendContiguous appends entries unless they would leave a gap, which bbolt itself would accept.
func (l *Log) appendContiguous(entries []*raft.Log) error {
	last, err := l.LogStore.LastIndex()
	if err != nil {
		return err
	}
	if last != 0 && len(entries) > 0 && entries[0].Index > last+1 {
		return fmt.Errorf("entry %d does not follow entry %d", entries[0].Index, last)
	}
	return l.LogStore.StoreLogs(entries)
}

func changesMembers(entries []*raft.Log) bool {
	return slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration })
}

func (l *Log) full() bool { return l.Full != nil && l.Full() }

// OnDisk returns how much of the log up to index is on this node's disk.
func (l *Log) OnDisk(index uint64) uint64 {
	if first := l.ahead.first.Load(); first != 0 {
		return min(index, first-1)
	}
	return index
}

// Await waits until the entry at index is on this node's disk. It returns an error if it
// never will be.
func (l *Log) Await(index uint64) error {
	if l.OnDisk(index) == index {
		return nil
	}
	l.ahead.mu.Lock()
	defer l.ahead.mu.Unlock()
	return l.ahead.waitFor(index)
}

// FirstIndex returns the index of the first entry; 0 if there is none.
func (l *Log) FirstIndex() (uint64, error) {
	if l.replaced.hidden.Load() {
		return 0, nil
	}
	return l.LogStore.FirstIndex()
}

// LastIndex returns the index of the last entry; 0 if there is none.
func (l *Log) LastIndex() (uint64, error) {
	if _, last := l.ahead.find(0); last != nil {
		return last.Index, nil
	}
	if l.replaced.hidden.Load() {
		return 0, nil
	}
	return l.LogStore.LastIndex()
}

// bounds returns the first and the last entry on the disk, also if they are hidden.
func (l *Log) bounds() (first, last uint64, err error) {
	first, err1 := l.LogStore.FirstIndex()
	last, err2 := l.LogStore.LastIndex()
	return first, last, errors.Join(err1, err2)
}

// Contains reports whether the log on the disk has an entry with that index and term.
func (l *Log) Contains(index, term uint64) bool {
	var e raft.Log
	return l.readEntry(index, &e) == nil && e.Term == term
}

func (l *Log) readEntry(index uint64, e *raft.Log) error {
	if l.replaced.hidden.Load() {
		return raft.ErrLogNotFound
	}
	return l.LogStore.GetLog(index, e)
}

// DeleteRange removes entries durably. Raft calls it to compact the log, to clear the log for a snapshot
// from the leader, and to truncate entries that conflict with the leader's. A truncation returns ErrFull
// if StoreLogs would.
func (l *Log) DeleteRange(from, to uint64) error {
	// What is under way would be written behind the new end.
	if err := l.ahead.wait(); err != nil {
		return fmt.Errorf("shorten log: %w", err)
	}
	first, err1 := l.FirstIndex()
	last, err2 := l.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return fmt.Errorf("shorten log: %w", err)
	}
	if to < last {
		return l.remove(from, to)
	}
	if last == 0 {
		return nil
	}
	if from <= first && l.newest != nil {
		if index, term := l.newest(); index >= first {
			return l.clearForSnapshot(first, last, index, term)
		}
	}
	if l.full() {
		return fmt.Errorf("shorten log: %w", ErrFull)
	}
	l.cut.Store(true)
	return l.remove(from, to)
}

func (l *Log) remove(from, to uint64) error {
	return l.watch.do("shorten log", logWrite, func() error { return l.LogStore.DeleteRange(from, to) })
}

// GetLog reads one entry. If it is damaged, the node has to end. For some entries that are not in the log,
// GetLog returns a substitute: see substituteEntry.
func (l *Log) GetLog(index uint64, e *raft.Log) error {
	if under, _ := l.ahead.find(index); under != nil {
		*e = *under
		return nil
	}
	err := l.readEntry(index, e)
	if errors.Is(err, raft.ErrLogNotFound) && l.substituteEntry(index, e) {
		return nil
	}
	if err == nil {
		if bad := checkEntry(index, e); bad != nil {
			*e = raft.Log{}
			err = damageError(l.watch.dir, "the log", bad)
			if l.started.Load() {
				l.watch.fail(err)
				exitGoroutine()
			}
		}
	}
	if err == nil && !l.started.Load() {
		// Raft reads all entries after the last snapshot when it starts, so they are
		// counted here.
		l.bytes.Add(int64(len(e.Data)))
		l.entries.Add(1)
		if l.Note != nil {
			l.Note(e)
		}
	}
	return err
}

// IsMonotonic returns true: the log refuses gaps. Raft therefore clears the log when it installs a
// snapshot, so that no entry remains that contradicts the snapshot.
func (l *Log) IsMonotonic() bool { return true }

// Started ends the counting of read entries. Call it once Raft has started.
func (l *Log) Started() { l.started.Store(true) }

// Grown returns how many bytes and entries the log has since the last snapshot.
func (l *Log) Grown() (bytes, entries int64) { return l.bytes.Load(), l.entries.Load() }

// Trimmed subtracts bytes and entries that a snapshot covers from Grown.
func (l *Log) Trimmed(bytes, entries int64) {
	l.bytes.Add(-bytes)
	l.entries.Add(-entries)
}
