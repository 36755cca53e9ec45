package logstore

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// ErrFull means that an entry was not written because the disk is nearly full. It does not stop the
// node, and the same write may succeed later.
var ErrFull = errors.New("disk is full")

// Log is the Raft log. It wraps a raft.LogStore, verifies the entries and measures the duration of
// writes. It is safe for concurrent use if the wrapped store is.
type Log struct {
	raft.LogStore
	monitor *writeMonitor // times each write, and reports the first error
	ahead   *writeAhead   // holds the leader's entries that are not on disk yet

	// SyncInBackground reports whether StoreLogs may return before the entries are on disk. It must
	// return true only while this node creates the entries as the leader, and the caller has to
	// follow the rules described at writeAhead. It is called on the goroutine that appends entries.
	//
	// This and the next two functions may be nil, and must be set before the log is used.
	SyncInBackground func() bool

	// Full reports whether the disk has too little space to append entries.
	Full func() bool

	// OnEntry is called for each appended entry, and for each entry after the last snapshot when
	// Raft starts.
	OnEntry func(*raft.Log)

	// newestSnapshot returns the index and term of the newest snapshot, or zeros if there is none.
	newestSnapshot func() (index, term uint64)

	// replaced is the state after a snapshot from the leader has replaced the log. The old entries
	// are hidden at once, and removed from the disk before the next append (see replacedLog).
	replaced replacedLog

	truncated    atomic.Bool  // the end of the log was truncated, and nothing has been appended since
	started      atomic.Bool  // Raft has started
	grownBytes   atomic.Int64 // since the last snapshot, as is grownEntries
	grownEntries atomic.Int64
}

func newLog(store raft.LogStore, w *writeMonitor, newest func() (index, term uint64)) *Log {
	l := &Log{LogStore: store, monitor: w, newestSnapshot: newest}
	l.ahead = newWriteAhead(l.write)
	return l
}

// StoreLog appends one entry durably.
func (l *Log) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs appends entries durably. It stores nothing if it returns ErrFull, or if an entry was
// damaged in transit so that its checksum does not match. Entries that this node creates as the
// leader are durable only once OnDisk covers them.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	for _, e := range entries {
		if err := addOrVerifyChecksum(e); err != nil {
			err = fmt.Errorf("write log: %w", err)
			if l.truncated.Load() { // Raft's record of the last entry is wrong until it restarts
				l.monitor.fail(err)
			}
			return err
		}
	}
	// Two kinds of appends must not fail on a full disk. The first is an append after a truncation,
	// because Raft would assume that the old end is still there. The second is a configuration
	// change, because the leader would apply it even if it could not append it.
	if l.full() && !l.truncated.Load() && !changesMembers(entries) && !l.fitsLastSegment(entries) {
		return fmt.Errorf("write log: %w", ErrFull)
	}
	l.truncated.Store(false)
	if err := l.removeHidden(); err != nil {
		return err
	}
	l.replaced.end.Store(0)
	if l.OnEntry != nil {
		for _, e := range entries {
			l.OnEntry(e)
		}
	}
	if l.mayWriteAhead(entries) {
		return l.ahead.add(entries)
	}
	return l.ahead.writeNow(entries)
}

// mayWriteAhead reports whether StoreLogs may return before entries are on disk. A follower must
// not return early, because it acknowledges the entries as soon as StoreLogs returns. A
// configuration change must not be written ahead either, because Raft acts on it at once. If two
// changes were pending and this node lost both, two disjoint majorities could commit.
func (l *Log) mayWriteAhead(entries []*raft.Log) bool {
	return l.SyncInBackground != nil && l.SyncInBackground() && !changesMembers(entries)
}

// write appends entries, and returns once they are on the disk.
func (l *Log) write(entries []*raft.Log) error {
	err := l.monitor.track("write log", logWrite, func() error { return l.appendContiguous(entries) })
	if err == nil {
		for _, e := range entries {
			l.grownBytes.Add(int64(len(e.Data)))
		}
		l.grownEntries.Add(int64(len(entries)))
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
	if first := l.ahead.firstUnsynced.Load(); first != 0 {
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

// LastIndex returns the index of the last entry; 0 if there is none. It includes entries that are
// not on disk yet. The second result of writeAhead.find is the last of those, whatever index it is
// asked for.
func (l *Log) LastIndex() (uint64, error) {
	if _, last := l.ahead.find(0); last != nil {
		return last.Index, nil
	}
	if l.replaced.hidden.Load() {
		return 0, nil
	}
	return l.LogStore.LastIndex()
}

// bounds returns the first and the last index on disk, even if the log is hidden.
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
	// A pending write would otherwise land after the new end of the log.
	if err := l.ahead.waitAll(); err != nil {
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
	// The range includes the last entry. If it is the complete log and a snapshot reaches into it,
	// Raft has just installed that snapshot. Otherwise this is a truncation.
	if from <= first && l.newestSnapshot != nil {
		if index, term := l.newestSnapshot(); index >= first {
			return l.clearForSnapshot(first, last, index, term)
		}
	}
	if l.full() {
		return fmt.Errorf("shorten log: %w", ErrFull)
	}
	l.truncated.Store(true)
	return l.remove(from, to)
}

func (l *Log) remove(from, to uint64) error {
	return l.monitor.track("shorten log", logWrite, func() error { return l.LogStore.DeleteRange(from, to) })
}

// GetLog reads one entry. For some entries that are not in the log, it returns a substitute (see
// substituteEntry).
//
// A damaged entry stops the node. Once Raft has started, GetLog then ends the calling goroutine,
// because returning an error would make Raft panic and hide the message for the operator.
func (l *Log) GetLog(index uint64, e *raft.Log) error {
	if pending, _ := l.ahead.find(index); pending != nil {
		*e = *pending
		return nil
	}
	err := l.readEntry(index, e)
	if errors.Is(err, raft.ErrLogNotFound) && l.substituteEntry(index, e) {
		return nil
	}
	if err == nil {
		if bad := checkEntry(index, e); bad != nil {
			*e = raft.Log{}
			err = damageError(l.monitor.dir, "the log", bad)
			if l.started.Load() {
				l.monitor.fail(err)
				exitGoroutine()
			}
		}
	}
	if err == nil && !l.started.Load() {
		// Raft reads all entries after the last snapshot when it starts, so they are
		// counted here.
		l.grownBytes.Add(int64(len(e.Data)))
		l.grownEntries.Add(1)
		if l.OnEntry != nil {
			l.OnEntry(e)
		}
	}
	return err
}

// IsMonotonic returns true: the log refuses gaps. Raft therefore clears the log when it installs a
// snapshot, so that no entry remains that contradicts the snapshot.
func (l *Log) IsMonotonic() bool { return true }

// MarkStarted must be called once Raft has started. From then on, entries that are read no longer
// count as growth.
func (l *Log) MarkStarted() { l.started.Store(true) }

// Growth returns how many bytes and entries have been added to the log since the last snapshot.
func (l *Log) Growth() (bytes, entries int64) { return l.grownBytes.Load(), l.grownEntries.Load() }

// SubtractGrowth subtracts the bytes and entries that a new snapshot covers from Growth.
func (l *Log) SubtractGrowth(bytes, entries int64) {
	l.grownBytes.Add(-bytes)
	l.grownEntries.Add(-entries)
}
