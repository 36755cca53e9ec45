package logstore

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// replacedLog describes a log that a snapshot from the leader has replaced.
//
// A follower installs a snapshot in two steps. It stores the snapshot, and then it removes its log,
// which ends before the snapshot or contradicts it. hashicorp/raft assumes that the second step
// always happens, but the node may crash between the steps, and a full disk has no space for the
// new segment that the removal creates. A log that stayed would refuse the entries after the
// snapshot, and might give uncommitted entries to other nodes. Log therefore hides a replaced log
// at once, also when it is opened, and removes it before the next append.
//
// Raft also forgets to reset its own record of the last log entry (hashicorp/raft#697). If the replaced log was
// longer than the snapshot, Raft compares the leader's next entries with entries that are gone, and refuses them
// forever. Until the next append, Log satisfies these lookups with entries of term 0. They match no real entry, so
// Raft truncates them and continues. They are never applied, because a follower commits only entries that match.
// They are never sent, because a node whose last entry contradicts a committed entry wins no election.
type replacedLog struct {
	hidden atomic.Bool   // the entries are still on the disk
	end    atomic.Uint64 // the last entry of the log as Raft remembers it; 0 after the next append
}

// hideReplacedLog hides the log if the node crashed while it was installing a snapshot.
func (l *Log) hideReplacedLog() error {
	first, last, err := l.bounds()
	if err != nil || last == 0 {
		return err
	}
	index, term := l.newestSnapshot()
	if index < first {
		return nil
	}
	if index > last {
		l.replaced.hidden.Store(true)
		return nil
	}
	// If this entry cannot be verified, the log must stay, because it may hold acknowledged
	// entries.
	var e raft.Log
	if err := l.LogStore.GetLog(index, &e); err != nil {
		return err
	}
	if err := checkEntry(index, &e); err != nil {
		return damageError(l.monitor.dir, "the log", err)
	}
	l.replaced.hidden.Store(e.Term != term)
	return nil
}

// clearForSnapshot handles Raft's request to remove the complete log, from first to last, after it
// has installed a snapshot that ends at index and term.
func (l *Log) clearForSnapshot(first, last, index, term uint64) error {
	if l.Contains(index, term) {
		// The later entries are valid, and the node may have acknowledged them (Raft, figure 13, rule 6).
		// If no entry would remain, the removal needs a new segment, for which a full disk has no
		// space.
		if index == last && l.full() {
			return nil
		}
		return l.remove(first, index)
	}
	l.replaced.end.Store(last)
	l.replaced.hidden.Store(true)
	if l.full() {
		return nil
	}
	return l.removeHidden()
}

// removeHidden removes a replaced log from the disk, if there is one.
func (l *Log) removeHidden() error {
	if !l.replaced.hidden.Load() {
		return nil
	}
	first, last, err := l.bounds()
	if err == nil {
		err = l.remove(first, last)
	}
	if err == nil {
		l.replaced.hidden.Store(false)
	}
	return err
}

// substituteEntry sets e for an index that is not in the log but whose term Raft needs.
//
// One case is described at replacedLog. The other case is the last entry of the newest snapshot. The leader sends
// the entries after a snapshot again if it got no response. To accept them, a follower needs the term of the
// previous entry, which Raft looks for only in the log. That substitute is never sent to another node: to send
// an entry, Raft needs the previous entry too, and the first entry has none.
func (l *Log) substituteEntry(index uint64, e *raft.Log) bool {
	if index <= 1 || l.newestSnapshot == nil || !l.started.Load() {
		return false
	}
	snapshotIndex, snapshotTerm := l.newestSnapshot()
	switch {
	case index == snapshotIndex:
		// If the log has earlier entries, Raft has stored the snapshot but failed to restore it.
		if first, err := l.FirstIndex(); err != nil || (first != 0 && first < index) {
			return false
		}
		*e = raft.Log{Index: index, Term: snapshotTerm, Type: raft.LogNoop}
	case index > snapshotIndex && index <= l.replaced.end.Load():
		*e = raft.Log{Index: index, Type: raft.LogNoop}
	default:
		return false
	}
	return true
}

// usableSnapshots lists only the newest snapshot while the log is hidden. If Raft cannot restore a snapshot at its
// start, it tries an older one, and without the log the node would then have forgotten acknowledged entries.
type usableSnapshots struct {
	raft.SnapshotStore
	log *Log
}

// List returns the snapshots, newest first.
func (s usableSnapshots) List() ([]*raft.SnapshotMeta, error) {
	list, err := s.SnapshotStore.List()
	if len(list) > 1 && s.log.replaced.hidden.Load() {
		list = list[:1]
	}
	return list, err
}
